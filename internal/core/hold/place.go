package hold

import (
	"time"

	"github.com/openclaw/clawd/crdt"
)

// Under a strict limit of concurrency, an open hold occupies a place of its opener. The invariant
// is that the place does not become free while the call may still run, even if the wall clock
// steps before or during a restart.
//
// Suppose that A has one place, opens a hold for 5 minutes at 12:00, and restarts a minute later
// with a clock that shows 13:00. If A took the hold for expired, it would open a second one while
// the first call runs. A cannot know how long it was down, so three rules apply:
//
//   - A start gives the hold its whole lifetime again, unless the own part says that it has ended
//     or expired; see resumePlace.
//   - The opener therefore records in its part that the hold has expired; see vacatePlace.
//   - A node forgets ended holds in the order of their expiry, and stores only the latest such
//     expiry. A start drops every hold that expires no later, because leftover parts of a forgotten
//     hold could look like an unsettled one. So the opener keeps the expiry of an open hold later
//     than that; see keepPlace.

// occupiesPlace reports whether a hold of this node counts for a strict limit of concurrency.
func (t *Table) occupiesPlace(h *Hold) bool {
	return h.Opener == t.Node && t.LimitsPlaces != nil && t.LimitsPlaces(h.Tenant, h.Agent)
}

// resumePlace sets the expiry of a hold that an earlier process of this node has opened. It acts
// only while the table is loaded from the disk, before t.loaded is set.
//
// h.due is the expiry on the monotonic clock. Late in the own part means that this node has seen
// the hold expire, or has ended it after its expiry. Only then does the wall clock alone decide. In
// the example, Late is not set, so the hold stays open until 13:05.
func (t *Table) resumePlace(now crdt.Instant, h *Hold) {
	if t.loaded || !t.occupiesPlace(h) {
		return
	}
	h.due = t.dueOf(now, h.expires())
	if own := h.part(t.Node); own != nil && !own.Late {
		lifetime := time.Duration(h.expires()-h.ID.Opened()) * time.Millisecond
		h.due = max(h.due, now.Mono+min(lifetime, MaxTTL).Nanoseconds())
	}
}

// vacatePlace records in the own part that a hold has expired, so that a restart does not give the
// hold a new lifetime.
func (t *Table) vacatePlace(h *Hold) {
	if own := h.part(t.Node); own != nil && !own.Late && t.occupiesPlace(h) {
		own.Late = true
		own.Version++
		t.markDirty(h)
	}
}

// keepPlace moves the expiry of an open hold past the expiry of all forgotten holds. Only a step
// of the clock makes this necessary.
//
// t.forgotten is the latest expiry, in unix ms, of the ended holds that this node has dropped. If
// that is 13:00, and an open hold with the expiry 12:05 has 4 minutes left on the monotonic clock,
// its expiry becomes 1 ms after 13:04.
func (t *Table) keepPlace(mono int64, h *Hold) {
	if own := h.part(t.Node); own != nil && own.Expires <= t.forgotten && t.occupiesPlace(h) {
		own.Expires = t.forgotten + max(time.Duration(h.due-mono).Milliseconds(), 0) + 1
		own.Version++
		t.markDirty(h)
	}
}

// KeepPlaces applies keepPlace to all open holds of this node. If there are strict limits, it must
// precede the flush that writes t.forgotten; see UnsavedForgotten. If that value reached the disk
// before the new expiries, a start after a crash would drop an open hold, and free its place.
func (t *Table) KeepPlaces(mono int64) {
	for h := range t.OpenedHere() {
		t.keepPlace(mono, h)
	}
}
