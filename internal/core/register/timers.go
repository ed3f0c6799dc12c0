package register

import (
	"cmp"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// Each stored value with an expiry has a timer on the disk, so memory does not grow with the keys.
// A timer enters and leaves the disk in the same flush as the change of its register. A timer only
// causes a look at the register, so an outdated one does no harm.
//
// A timer fires when the store looks at its register, and stays on the disk until the next flush. A
// cursor for each queue keeps it from firing again meanwhile. The invariant is that no timer stays
// behind its cursor without firing. Suppose that the cursor is at 12:00:05, and a flush then stores
// a peer's value that expired at 12:00:03. include moves the cursor back to that timer, or the
// value would not be deleted.
//
// A cursor can be past a timer that has not fired in three ways, and include follows each of them:
//
//   - A flush or the backfill stores the timer. include is called after the commit, so either
//     takeDue finds the timer on the disk, or include finds the cursor beyond it.
//   - takeDue has returned the timer, but expiry pauses. expireBatch includes the first timer that
//     it has not handled.
//   - The timer was skipped. EndFlush includes the result of takeSkipped.
//
// Going back may fire other timers a second time, which only repeats the look at their registers.

// The queues of timers. Each follows its own time; see deadlines. The numbers are a disk format.
const (
	expiring  = iota // values before their expiry
	lingering        // expired values that a member may have extended
	unproven         // values that have expired by a clock that may be wrong
	queues
)

// timerChanges wait for a flush. The state lock guards them.
type timerChanges struct{ fired, set []storage.Timer }

// cursors say where each queue continues. A queue is ordered by time, and then by key. next is the
// first position that takeDue has yet to read.
type cursors struct {
	mu    sync.Mutex
	next  [queues]storage.Timer
	added int // timers since the last call of takeAdded
	// skipped has the time of the earliest skipped timer of each queue, or 0.
	skipped [queues]int64
}

// takeDue returns the next timers of a queue that are due at a time, at most expiryBatch of them.
// It moves the cursor past them before they fire, so the caller must pass the first one that it
// does not handle to include.
func (c *cursors) takeDue(disk *storage.Store, queue byte, at int64) (due []storage.Timer, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := &c.next[queue]
	next.Queue = queue
	err = disk.Timers(*next, at+1, func(t storage.Timer) bool {
		due = append(due, t)
		return len(due) < expiryBatch
	})
	// After a full batch, more timers may be due, so the cursor continues just after the last key:
	// with a zero byte appended, the key is the smallest greater one. Otherwise, the scan has seen
	// all timers up to and including the time at, and the cursor moves to the start of the next
	// millisecond. A clock that went back does not move it.
	if len(due) == expiryBatch {
		*next = due[len(due)-1]
		next.Key += "\x00"
	} else if at >= next.At {
		*next = storage.Timer{At: at + 1}
	}
	return due, err
}

// include moves the cursors back to stored timers that have yet to fire.
func (c *cursors) include(timers []storage.Timer) {
	if len(timers) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.added += len(timers)
	for _, t := range timers {
		next := &c.next[t.Queue]
		precedesInMillisecond := t.At == next.At && t.Key < next.Key
		if t.At < next.At || precedesInMillisecond {
			*next = t
		}
	}
}

// skip notes a due timer that must fire after the next flush. On a full disk, the store passes over
// small values, because only the large ones behind them can make room for that flush.
func (c *cursors) skip(t storage.Timer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped[t.Queue] = min(cmp.Or(c.skipped[t.Queue], t.At), t.At)
}

// takeSkipped returns the positions from which the queues must continue. Their keys are empty, so
// each precedes all timers of its millisecond.
func (c *cursors) takeSkipped() (from []storage.Timer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for queue, at := range c.skipped {
		if at != 0 {
			from = append(from, storage.Timer{Queue: byte(queue), At: at})
		}
	}
	clear(c.skipped[:])
	return from
}

// takeAdded returns how many timers were included since the last call. Expire may fire that many
// more, so that it keeps up with the writes.
func (c *cursors) takeAdded() (added int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	added, c.added = c.added, 0
	return added
}

func (s *Store) setTimer(_ commit.Tx, queue byte, at int64, key string) {
	s.timers.set = append(s.timers.set, storage.Timer{Queue: queue, At: at, Key: key})
}

func (s *Store) needsTimer(key string, reg *crdt.Register) bool {
	return reg.ExpiresAt != 0 && !reg.Deleted && s.spaceOf(key).Expire != nil
}

func expiryTimer(key string, at int64) storage.Timer {
	return storage.Timer{Queue: expiring, At: at, Key: key}
}

// backfill is the scan that gives timers to the values of a snapshot or of an earlier release.
type backfill struct {
	spaces []byte // that are left
	from   string
}

// backfillStep bounds one step of that scan, in the unit of walkCost.
const backfillStep = 20_000

// ResumeTimers continues the timers of the last run, or begins the backfill. b is the batch that
// makes the run of this process the current one.
//
// Each run of this node marks the store once all values have timers. If the mark does not name the
// last run, the store is a snapshot, or an earlier release has written it.
//
// Values that are written during the backfill get their timers from their flush. The mark is in the
// batch of the scan's last step, so a crash before that step makes the next run scan again.
func (s *Store) ResumeTimers(last crdt.Origin, b *storage.Batch) error {
	complete, err := s.node.Store.IsTimed(last)
	for _, space := range s.order {
		if complete || err != nil || space.Expire == nil {
			continue
		}
		// The callback runs once if the space has any register, so empty spaces are left out.
		err = s.node.Store.Heads(string(space.ID), "", func(string, crdt.Register) bool {
			s.backfill.spaces = append(s.backfill.spaces, space.ID)
			return false
		})
	}
	if len(s.backfill.spaces) == 0 {
		b.MarkTimed(s.node.Run)
	}
	return err
}

// continueBackfill takes one step. It also writes to a full disk, which expired values may fill.
func (s *Store) continueBackfill() error {
	scan := &s.backfill
	if len(scan.spaces) == 0 {
		return nil
	}
	var found []storage.Timer
	left := backfillStep
	err := s.node.Store.Heads(string(scan.spaces[0]), scan.from, func(key string, reg crdt.Register) bool {
		if s.needsTimer(key, &reg) {
			found = append(found, expiryTimer(key, reg.ExpiresAt))
		}
		scan.from = key
		left -= walkCost(&reg)
		return left > 0
	})
	if err != nil {
		return err
	}
	// The scan has stopped before its bound, so this space is finished.
	if left > 0 {
		*scan = backfill{spaces: scan.spaces[1:]}
	}
	var b storage.Batch
	for _, t := range found {
		b.PutTimer(t)
	}
	if len(scan.spaces) == 0 {
		b.MarkTimed(s.node.Run)
	}
	defer s.cursors.include(found)
	return s.node.Store.CommitSmaller(&b)
}
