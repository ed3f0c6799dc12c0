package hold

// When the budgets are divided again, each node reads the rows and takes its part of what they
// leave; see rights/counting.go. Suppose that A and B divide a budget, and a hold of 100 tokens
// ends with 60 after A has read the rows, and before B does. B would count half of the 40 into its
// part, and A would not, so the 40 could not return to the rights safely. The rows therefore stand
// still until all nodes have read them.

// Postpone keeps the rows unchanged when a hold ends that has taken from a bucket for which
// isAffected is true. It applies until an instant, in mono ns. The hold ends as usual, and Correct
// books the difference afterwards. The rights follow the rows, so the unused rest of the hold
// returns only then. A nil function ends the postponement.
func (t *Table) Postpone(until int64, isAffected func(bucket string) bool) {
	t.postponedUntil = until
	t.isPostponed = isAffected
}

// postpones reports whether this node may not book a change of a hold yet. To book is to write into
// the rows. Only the first change waits: once the rows differ from the amount with which the hold
// was opened, further changes are booked at once.
func (t *Table) postpones(mono int64, h *Hold) bool {
	return t.isPostponed != nil && mono < t.postponedUntil && h.isBookedAsHeld() && h.meets(t.isPostponed)
}

// isBookedAsHeld reports whether the rows have exactly the amount with which the hold was opened.
func (h *Hold) isBookedAsHeld() bool { return h.booked() == h.Held }
