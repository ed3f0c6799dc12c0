package flush

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/storage"
)

func TestOnlyAQuietNodeScrubsAndOnlyOnceADay(t *testing.T) {
	s := scrubSchedule{next: firstScrub.Nanoseconds()}
	for _, step := range []struct {
		hour       time.Duration
		writtenMiB uint64
		want       bool
	}{{0, 0, false}, {1, 10, true}, {24, 20, false}, {25, 266, true}, {49, 523, false}, {50, 523, false}, {73, 524, true}} {
		metrics := func() storage.Metrics { return storage.Metrics{WALWritten: step.writtenMiB << 20} }
		if got := s.isDue((step.hour * time.Hour).Nanoseconds(), metrics); got != step.want {
			t.Errorf("after %d hours and %d MiB, a scrub is due: %v", step.hour, step.writtenMiB, got)
		}
	}
}
