package flush

import (
	"time"

	"github.com/openclaw/clawd/storage"
)

// Pebble rewrites a table only when new writes call for it. On a quiet node, a deleted value would stay
// readable in the files for months. So such a node scrubs its store once a day. A busy node is spared that
// load, because its writes cause compactions all the time.
const (
	// firstScrub is short, or a node that restarts every day would never scrub.
	firstScrub = time.Hour
	scrubPause = 24 * time.Hour
	// quietBytes is the most that a quiet node writes to its log between two scrubs.
	quietBytes = 256 << 20
)

// scrubSchedule decides when a node scrubs its store.
type scrubSchedule struct {
	next    int64  // mono ns
	written uint64 // storage.Metrics.WALWritten at the last decision
}

func (s *scrubSchedule) isDue(mono int64, metrics func() storage.Metrics) bool {
	if mono < s.next {
		return false
	}
	before := s.written
	s.next, s.written = mono+scrubPause.Nanoseconds(), metrics().WALWritten
	return s.written-before <= quietBytes
}
