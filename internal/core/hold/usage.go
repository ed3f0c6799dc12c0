package hold

// Metrics count tokens as used, not as held. The rows cannot tell what was used: they contain a
// hold in full as soon as it is opened. So the table sums, by agent, the difference between the
// usage and the change of this node's rows, and each flush adds that sum.
//
// Suppose that A opens a hold of 100 tokens, and B settles it with 60. A's rows change by 100 and
// its sum is −100, so A counts nothing. B's rows change by −40 and its sum is 100, so B counts 60.
//
// The node that receives a report of usage counts it. If a hold expires and its held amount counts
// as used, the opener counts the rest of that amount, and subtracts it again when a late
// settlement arrives. Two nodes that settle one hold without knowing of each other both count it.

// unreported is what an expired hold counts as used beyond the reported usage, in µtok. It is 0 for
// a hold with Cancels, whose expiry returns the held amount. The state at h.due, the instant of the
// expiry, is Expired unless some node has settled or cancelled the hold.
func (h *Hold) unreported() int64 {
	if !h.ended || h.Cancels || h.State(h.due) != Expired {
		return 0
	}
	return max(0, h.Held.Tokens-h.Used().Tokens)
}

// estimate is the part of unreported that this node counts: all of it at the opener. It is 0 until
// the table has loaded the holds on disk, because earlier processes have counted those.
func (t *Table) estimate(h *Hold) int64 {
	if !t.loaded || h.Opener != t.Node {
		return 0
	}
	return h.unreported()
}

// addUsage notes that an agent used n µtok more than the rows of this node say. It deletes a sum of
// zero. A hold that this node has both opened and settled thus leaves no entry, which keeps the map
// small while no flush succeeds.
func (t *Table) addUsage(h *Hold, n int64) {
	if n == 0 {
		return
	}
	owner := h.owner()
	if n += t.usage[owner]; n == 0 {
		delete(t.usage, owner)
		return
	}
	if t.usage == nil {
		t.usage = make(map[string]int64)
	}
	t.usage[owner] = n
}

// TakeUsage returns the sums since the last call, by [Owner].
func (t *Table) TakeUsage() map[string]int64 {
	usage := t.usage
	t.usage = nil
	return usage
}
