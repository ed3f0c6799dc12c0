package register

import (
	"time"

	"github.com/openclaw/clawd/crdt"
)

// Some keys sort by the time of their creation, as do the claims of settled reservations. In such a
// range, all garbage is at the beginning, and all new registers are at the end. The usual walk of
// collect.go cannot keep pace there, because it follows the new registers, and finds nothing to
// delete among them.
//
// Suppose that a node stores 500 claims a second, which is 5,000 in each round of ten seconds. If
// the walk examines those 5,000 and 1,000 more, it comes only 1,000 registers nearer to the end in
// each round. With two days of claims on the disk, it needs ten days to get there. No claim is
// deleted in that time, so the disk has to hold twelve days of claims instead of two.
//
// A space with Space.SortedByTime therefore has a second walk. It goes to the beginning of each
// such range, and deletes until a step finds nothing to delete. Then it skips the rest of that
// range. The invariant is that an expired register stays for about oldestRest at most, unless a
// whole batch of older ones has to stay, too.
//
// The usual walk remains. It finds the garbage behind such a batch and outside of these ranges, and
// shows every register to Space.Examine.
const (
	// oldestRest is the time between two passes of the second walk. Each pass has to step over the
	// keys that earlier passes have deleted, until the store has compacted them.
	oldestRest = 10 * time.Minute
	// walkPerSortedWrite is the number of registers that a write adds to the usual walk of such a
	// space. One of them only makes up for the new register. With the other two, the walk passes
	// over two days of claims in one day.
	walkPerSortedWrite = 3
)

// walkPerWrite returns the number of registers that each write adds to the usual walk of a space.
func (space *Space) walkPerWrite() int {
	if space.SortedByTime != nil {
		return walkPerSortedWrite
	}
	return 1
}

// readOldest examines the next registers of one range that sorts by time. If the next register is
// before such a range, it only moves the walk to the beginning of that range.
func (s *Store) readOldest(st *step) error {
	w := st.walk
	left := walkBatch
	st.ended = true
	return s.node.Store.Heads(string(w.space), w.from, func(key string, reg crdt.Register) bool {
		if st.rangeEnd == "" {
			begin, end := s.spaces[w.space].SortedByTime(key)
			if key < begin {
				w.from, st.ended = begin, false
				return false
			}
			st.rangeEnd, st.ended = end, false
		}
		if key >= st.rangeEnd {
			return false
		}
		s.examine(st, key, reg)
		left -= walkCost(&reg)
		return left > 0
	})
}

// endOldestStep decides where the second walk of a space goes on, after a step that has deleted
// some registers.
func (w *walk) endOldestStep(st *step, drops int) {
	w.seen = census{} // the usual walk counts the tombstones
	switch {
	case st.ended:
		w.from, w.owed = "", 0
		w.restsUntil = st.now.Mono + oldestRest.Nanoseconds()
	case drops == 0 && st.rangeEnd != "":
		w.from = st.rangeEnd
	}
}
