package hold

// Postpone keeps the rows unchanged when a hold ends that has taken from certain buckets, until an
// instant in mono ns. The hold ends as usual, and Correct books the difference afterwards. The rights
// follow the rows, so the rest of the hold returns only then. A nil function ends the postponement.
func (t *Table) Postpone(until int64, isAffected func(bucket string) bool) {
	t.postponedUntil = until
	t.isPostponed = isAffected
}

// postpones reports whether this node may not book a change of a hold yet.
func (t *Table) postpones(mono int64, h *Hold) bool {
	return t.isPostponed != nil && mono < t.postponedUntil && h.isBookedAsHeld() && h.meets(t.isPostponed)
}

// isBookedAsHeld reports whether the rows have exactly the amount with which the hold was opened.
func (h *Hold) isBookedAsHeld() bool { return h.booked() == h.Held }
