package hold

import (
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// A caller can use both holds of a pair; see duplicates.go. Suppose that B has replaced the duplicate,
// and that the caller settles it there with $1, which settles the original. The answer is lost, and the
// caller repeats the settlement at C, which has not heard of the replacement, and settles the duplicate.
//
// The invariant is still that one call costs one hold. The original takes over the usage of the
// duplicate, and the caller of this package refunds what the duplicate takes. The parts of the duplicate
// stay as they are, so that all nodes go on deriving the same target charge.

// isContested reports whether one node has cancelled a hold as idle, while another has recorded usage.
func (h *Hold) isContested() bool {
	isCancelledAsIdle := func(p Part) bool { return p.Cancelled && p.Used == Amount{} }
	return len(h.Parts) > 1 && slices.ContainsFunc(h.Parts, isCancelledAsIdle) && h.isUsed()
}

// HasContested reports whether ResolveContested has anything to look at.
func (t *Table) HasContested() bool { return len(t.contested) > 0 }

// ResolveContested calls resolve with each contested hold that this node has to correct, until resolve
// reports that it is done with it. A further part lists the hold again. The other arguments are as for
// Correct.
func (t *Table) ResolveContested(members []crdt.NodeID, present func(crdt.NodeID) bool, resolve func(*Hold) (isDone bool)) {
	for _, id := range slices.SortedFunc(maps.Keys(t.contested), ID.compare) {
		h := t.find(id)
		isDue := h != nil && h.part(h.Opener) != nil && h.corrector(members, present) == t.Node
		if h == nil || isDue && resolve(h) {
			delete(t.contested, id)
		}
	}
}

// TakeOver gives an original the usage and the settlement of its duplicate, and returns what the
// duplicate takes from each of its buckets. It reports false while the original is unused, because the
// duplicate then pays for the call.
func (t *Table) TakeOver(now crdt.Instant, rows Rows, original, duplicate *Hold) (taken []ratelimit.Effect, isTaken bool, err error) {
	if !original.isUsed() {
		return nil, false, nil
	}
	used, isFinal := duplicate.Used(), duplicate.State(now.Mono) == Settled
	if original.State(now.Mono) != Settled && (isFinal || original.Used().below(used)) {
		used = used.atLeast(original.Used())
		s := Settlement{Used: used.Tokens, Classes: duplicate.usedClasses(), Money: used.Money, MoneyGiven: true, Final: isFinal}
		if err := t.Settle(now, rows, original, &s, 0, false); err != nil {
			return nil, false, err
		}
	}
	duplicate.eachBucket(duplicate.targetCharge(now.Mono), func(key string, n int64) {
		taken = append(taken, ratelimit.Effect{Bucket: key, Tokens: n})
	})
	return taken, true, nil
}
