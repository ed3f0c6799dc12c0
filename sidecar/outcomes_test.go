package sidecar

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

func TestOutcomesCoverTheLastHour(t *testing.T) {
	var o outcomes
	start := time.Unix(1_800_000_000, 0)
	o.add(start, 200)
	o.add(start, noAnswer)
	o.add(start.Add(time.Minute), 529)
	o.add(start.Add(time.Hour), 200)
	for after, want := range map[time.Duration]wire.UpstreamPulse{
		time.Hour:        {Calls: 2, Errors: 1, LastErrorStatus: 529, LastErrorAtMS: 1_800_000_060_000},
		61 * time.Minute: {Calls: 1},
		2 * time.Hour:    {},
	} {
		if got := o.ofLastHour(start.Add(after)); got != want {
			t.Errorf("after %v: %+v, want %+v", after, got, want)
		}
	}
}
