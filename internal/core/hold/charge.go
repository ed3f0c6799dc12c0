package hold

import "math"

// Any node may settle a hold and refund its unused rest in its rows, because a double refund is
// corrected later. Under a strict limit, later is too late: a node spends its rights at once.
//
// The invariant is that the rest of a hold returns to the rights of only one node. That node is
// said to have the custody of the hold. It is the opener, unless the opener has handed the hold
// over; see custody.go. Suppose that A reserves 100 tokens, and both B and C receive the
// settlement with 60. Only A regains 40, when the first of their parts arrives. If B and C each
// regained 40, the limit could be exceeded by 40.

// Charge is a change of what a hold takes from this node's rights to strict limits.
type Charge struct {
	Buckets, MoneyBuckets []string
	Diff                  Amount
	Since                 int64 // when the hold was opened, mono ns
}

// trackCharge notes by how much the target charge of a hold has changed, if this node has its
// custody.
//
// Each node that acts on a hold writes a part, which says what that node has booked.
func (t *Table) trackCharge(mono int64, h *Hold) {
	if !t.hasCustody(h) {
		return
	}
	charge := h.storedCharge()
	// The amount of an expired hold returns only when a part has booked that return, and the hold
	// has also expired by this node's clock. So the rights pay the greater of the two charges.
	// Suppose that B's clock is ahead, and B has booked the return of all 100 tokens while the hold
	// is still open here. storedCharge is 0, but the target charge is 100, and nothing returns yet.
	//
	// The clock does not count while the table is loaded from the disk. Nor does it count while the
	// parts have booked exactly the held amount, because the rights then pay just that amount.
	if t.loaded && !h.isBookedAsHeld() {
		charge = charge.atLeast(h.targetCharge(mono))
	}
	// The rights pay only the change: 60 − 100 = −40 in the example at the top, and 0 when the
	// second settlement arrives.
	//
	// The first charge of a hold, and all charges while the table is loaded from the disk, only set
	// the starting point. The rights have paid those amounts when the hold opened, or before the
	// restart: each flush applies TakeCharges to the rights, and stores them with the parts.
	if diff := charge.minus(h.charged); h.tracked && t.loaded && diff != (Amount{}) {
		t.charges = append(t.charges, Charge{h.Buckets, h.MoneyBuckets, diff, h.since()})
	}
	h.charged, h.tracked = charge, true
}

// storedCharge returns the target charge according to the parts alone, without a clock. The amount
// of an expired hold thus returns only when a part has booked that. Otherwise, a restart with an
// earlier wall clock would let the hold expire again, and return its amount twice.
//
// The parts have booked exactly the held amount when a hold has just been opened, and also while
// Postpone delays the booking of its end. The rights then keep paying the held amount, whatever the
// state of the hold.
func (h *Hold) storedCharge() Amount {
	if h.isBookedAsHeld() {
		return Amount{Tokens: h.Held.Tokens, Money: h.Held.Money}
	}
	// At the earliest possible time, no hold has expired.
	unexpired := h.targetCharge(math.MinInt64)
	// Cancels means that an expiry returns the held amount. A lower booked sum shows that some node
	// has booked that return. If a hold of 100 expires with a reported usage of 30, that node books
	// −70, and the charge is 30. If two nodes have each booked −70, the sum is −40, and atLeast
	// keeps the charge at 30. below is true if the tokens or the money are lower.
	if booked := h.booked().atLeast(h.Used()); h.Cancels && booked.below(unexpired) {
		return booked
	}
	return unexpired
}

// TakeCharges returns the changes since the last call, or drops them if there are no strict limits.
func (t *Table) TakeCharges(strict bool) []Charge {
	charges := t.charges
	t.charges = t.charges[:0]
	if !strict {
		return nil
	}
	t.charges = nil
	return charges
}

// Return is an amount that a peer has returned to a bucket for a hold. It concerns the limits that
// are not strict. The peer's row adds the whole amount to the level of the bucket, although the
// refill may have replaced some of it since the hold was opened. If 60 return and the refill has
// replaced 50 of them, the caller corrects the level so that it gains only 10; see
// bucket/deficits.go.
type Return struct {
	Bucket   string
	Amount   int64
	Since    int64 // when the hold was opened, mono ns
	OpenedMS int64 // the same by the clock of its opener, unix ms
}

// trackReturns notes what a part of a peer has returned. before is what the parts had booked
// without it. It ignores the parts that a start loads from the disk, and holds whose opener's part
// is missing.
func (t *Table) trackReturns(h *Hold, before Amount) {
	if !t.loaded || h.part(h.Opener) == nil {
		return
	}
	h.eachBucket(h.booked().minus(before), func(key string, n int64) {
		if n < 0 {
			t.returns = append(t.returns, Return{key, -n, h.since(), h.ID.Opened()})
		}
	})
}

// TakeReturns returns what peers have returned since the last call. The list is valid until the
// next segment is merged.
func (t *Table) TakeReturns() []Return {
	returns := t.returns
	t.returns = t.returns[:0]
	return returns
}
