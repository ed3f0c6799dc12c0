package billing

import (
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/ratelimit"
)

// A settlement first counts its usage, which gives it a price, and then takes that price from the
// budgets of its hold. A later correction must find those budgets. So the claim of the event is
// written last, and includes the charge, which lists what the settlement has taken.

// countedPart is a part of an event that is in the rows, and whose claim is yet to be written.
type countedPart struct {
	claim     claim.Event
	lookup    claim.Lookup
	isFresh   bool               // this node has no register for it
	isForeign bool               // another node has counted it, so this one writes no claim
	takes     *ratelimit.Request // from limits; nil for the first part, which takes the rest
}

// Remember writes the claims of what Count has counted. charge may be nil. Each part of the event
// gets its share of the charge, because its price may be corrected alone.
func (b *Ledger) Remember(tx commit.Tx, p *Prepared, charge *claim.Charge) error {
	counted := p.counted
	p.counted = nil
	if charge != nil && len(counted) > 0 {
		for i := 1; i < len(counted); i++ {
			counted[i].claim.Charge = charge.Cut(counted[i].takes)
		}
		counted[0].claim.Charge = charge
	}
	for i := range counted {
		if err := b.writeClaim(tx, &counted[i]); err != nil {
			b.node.Store.Fail(err) // The rows have changed, and a repetition would count again.
			return err
		}
	}
	return nil
}

func (b *Ledger) writeClaim(tx commit.Tx, part *countedPart) error {
	if part.isForeign {
		return nil
	}
	c := &part.claim
	if part.isFresh {
		return b.claims.WriteFirst(tx, &part.lookup, c.Encode(), c.Detail, c.ForgetAt())
	}
	return b.claims.Write(tx, part.lookup.ID, c.Encode(), c.Detail, c.ForgetAt())
}

// ChargeOf returns what the settlement of a hold has taken from budgets, or nil if its agent has
// none. more is what it has taken beside the buckets of the hold.
func ChargeOf(tx commit.Tx, s *hold.Settlement, h *hold.Hold, more []ratelimit.Effect) *claim.Charge {
	if s.Usage == nil || len(more) == 0 && len(h.Buckets) < 2 && len(h.MoneyBuckets) == 0 && len(h.Weighted) == 0 {
		return nil
	}
	v := h.View(tx.Now.Mono)
	c := &claim.Charge{Stated: s.MoneyGiven, Effects: append(h.WeightedCharges(tx.Now.Mono), more...)}
	for _, bucket := range h.Buckets {
		c.Effects = append(c.Effects, ratelimit.Effect{Bucket: bucket, Tokens: v.Charged})
	}
	for _, bucket := range h.MoneyBuckets {
		c.Effects = append(c.Effects, ratelimit.Effect{Bucket: bucket, Tokens: int64(v.Money.Charged), Unit: ratelimit.Money})
	}
	return c
}
