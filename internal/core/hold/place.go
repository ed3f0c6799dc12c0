package hold

import (
	"time"

	"github.com/openclaw/clawd/crdt"
)

// A hold reserves an amount for a call whose cost is not known yet, and its settlement corrects
// that to the used amount. A part is what one node states about a hold.
//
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
//   - A start drops every hold that expires no later than a forgotten one. So the opener keeps the
//     expiry of an open hold later than that; see keepPlace.

// occupiesPlace reports whether a hold of this node counts for a strict limit of concurrency.
func (t *Table) occupiesPlace(h *Hold) bool {
	return h.Opener == t.Node && t.LimitsPlaces != nil && t.LimitsPlaces(h.Tenant, h.Agent)
}

// resumePlace sets the expiry of a hold that an earlier run of this node has opened.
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

// vacatePlace records that a hold has expired.
func (t *Table) vacatePlace(h *Hold) {
	if own := h.part(t.Node); own != nil && !own.Late && t.occupiesPlace(h) {
		own.Late = true
		own.Version++
		t.markDirty(h)
	}
}

// keepPlace moves the expiry of an open hold past the expiry of all forgotten holds. Only a step
// of the clock makes this necessary.
func (t *Table) keepPlace(mono int64, h *Hold) {
	if own := h.part(t.Node); own != nil && own.Expires <= t.forgotten && t.occupiesPlace(h) {
		own.Expires = t.forgotten + max(time.Duration(h.due-mono).Milliseconds(), 0) + 1
		own.Version++
		t.markDirty(h)
	}
}

// KeepPlaces must precede the flush that writes the value of UnsavedForgotten, if there are strict
// limits.
func (t *Table) KeepPlaces(mono int64) {
	for h := range t.OpenedHere() {
		t.keepPlace(mono, h)
	}
}
