package flush

import (
	"runtime/debug"
	"time"

	"github.com/openclaw/clawd/storage"
)

// Only further commits drain the write buffers of the store. After a burst, an idle node would keep their memory, and would
// replay their journal after a crash.
const (
	idleTime = 30 * time.Second
	// A node is idle if its buffers have grown by less than idleBytes in idleTime.
	idleBytes = 16 << 10
	// leastDrain is the size from which the buffers are worth a drain.
	leastDrain = 1 << 20
)

// idleSchedule decides when a node drains its write buffers.
type idleSchedule struct {
	next     int64  // mono ns
	buffered uint64 // storage.Metrics.WriteBufferBytes at the last decision
}

func (s *idleSchedule) isDue(mono int64, metrics func() storage.Metrics) bool {
	if mono < s.next {
		return false
	}
	before := s.buffered
	s.next, s.buffered = mono+idleTime.Nanoseconds(), metrics().WriteBufferBytes
	return s.buffered >= max(before, leastDrain) && s.buffered-before < idleBytes
}

func (d *Disk) drainBuffers(store *storage.Store) {
	if err := store.DrainBuffers(); err != nil {
		d.Log.Warn("the store could not drain its write buffers", "error", err)
	}
	debug.FreeOSMemory() // An idle process collects its garbage only every two minutes, and returns it even later.
}
