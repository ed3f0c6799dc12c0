package hold

import "math"

// Charge is a change of what a hold takes from the rights to strict limits.
//
// The rows of a node contain what it booked for a hold, and any node may settle it. Rights differ: they
// return only at the node that has the custody, once. If two nodes settled a hold without knowing of each other, and each
// returned the rest, others could spend it twice before the rows are corrected.
type Charge struct {
	Buckets, MoneyBuckets []string
	Diff                  Amount
	Since                 int64 // when the hold was opened, mono ns
}

// trackCharge notes by how much the target charge of a hold has changed, if this node has its custody.
func (t *Table) trackCharge(mono int64, h *Hold) {
	if !t.hasCustody(h) {
		return
	}
	charge := h.storedCharge()
	if t.loaded && !h.isBookedAsHeld() {
		charge = charge.atLeast(h.targetCharge(mono))
	}
	if diff := charge.minus(h.charged); h.tracked && t.loaded && diff != (Amount{}) {
		t.charges = append(t.charges, Charge{h.Buckets, h.MoneyBuckets, diff, h.since()})
	}
	h.charged, h.tracked = charge, true
}

// storedCharge is the target charge according to the parts, without a clock. The amount of an expired hold returns only
// when a part has booked that: after a restart with an earlier wall clock, the hold expires again.
func (h *Hold) storedCharge() Amount {
	if h.isBookedAsHeld() { // see Postpone
		return Amount{Tokens: h.Held.Tokens, Money: h.Held.Money}
	}
	unexpired := h.targetCharge(math.MinInt64)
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

// Return is an amount that a peer has returned to a bucket for a hold.
type Return struct {
	Bucket   string
	Amount   int64
	Since    int64 // when the hold was opened, mono ns
	OpenedMS int64 // the same by the clock of its opener, unix ms
}

// trackReturns notes what a part of a peer has returned. before is what the parts had booked without it.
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

// TakeReturns returns what peers have returned since the last call. The list is valid until the next segment is merged.
func (t *Table) TakeReturns() []Return {
	returns := t.returns
	t.returns = t.returns[:0]
	return returns
}
