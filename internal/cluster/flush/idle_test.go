package flush

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/storage"
)

func TestOnlyAnIdleNodeDrainsItsBuffers(t *testing.T) {
	var s idleSchedule
	for _, step := range []struct {
		at       time.Duration
		buffered uint64
		want     bool
	}{
		{0, 0, false},
		{idleTime, 5 << 20, false},
		{idleTime + time.Second, 5 << 20, false},
		{2 * idleTime, 2 << 20, false}, // a busy node has begun another buffer
		{3 * idleTime, 2<<20 + 500, true},
		{4 * idleTime, 500, false},
		{5 * idleTime, 500, false},
	} {
		metrics := func() storage.Metrics { return storage.Metrics{WriteBufferBytes: step.buffered} }
		if got := s.isDue(step.at.Nanoseconds(), metrics); got != step.want {
			t.Errorf("with %d bytes after %v: isDue = %v", step.buffered, step.at, got)
		}
	}
}
