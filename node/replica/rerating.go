package replica

import (
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Statements follow a corrected or late price by themselves, since usage rows have quantities only. What events took from
// budgets of money is in buckets and claims: each node walks over its own claims and books the difference. A claim and
// the rows change in one flush, and a claim that is in line is left alone. So a walk may begin again at any time, as it
// does after a restart.

// rerating is the state of that walk. The merge lock guards it.
type rerating struct {
	due   bool
	after string // the last key that was looked at
	flush uint64 // that has all claims made under the former price
}

const (
	rerateBatch      = 200    // claims per acquisition of the merge lock
	maxRatedsPerTick = 40_000 // claims that one tick reads
)

// beginRerating starts the walk again. Called with the merge lock held.
func (b *billing) beginRerating() {
	b.rerating = rerating{due: true}
	if b.opened {
		b.rerating.flush = b.buckets.nextFlush.Load()
	}
}

// Rerating reports whether budgets do not follow a corrected price yet.
func (b *billing) Rerating() bool {
	b.merge.Lock()
	defer b.merge.Unlock()
	return b.rerating.due
}

// rerate continues the walk, if one is due.
func (b *billing) rerate(now Instant) {
	for n := 0; n < maxRatedsPerTick; n += rerateBatch {
		if !b.rerateBatch(now) {
			return
		}
	}
}

func (b *billing) rerateBatch(now Instant) (more bool) {
	b.merge.Lock()
	walk := b.rerating
	b.merge.Unlock()
	if !walk.due || b.buckets.Durable() < walk.flush {
		return false
	}
	var own []claim.ID
	looked, last := 0, ""
	err := b.store.PeekRegisters(string(crdt.SpaceClaim), walk.after, func(key string, reg crdt.Register) bool {
		looked, last = looked+1, key+"\x00"
		if id, node, ok := parseClaim(key); ok && node == b.self && b.isRerated(id.Tenant, &reg) {
			own = append(own, id)
		}
		return looked < rerateBatch
	})
	b.merge.Lock()
	defer b.merge.Unlock()
	for _, id := range own {
		if err == nil {
			err = b.rerateEvent(now, id)
		}
	}
	if err != nil {
		b.store.Fail(err)
		return false
	}
	if b.rerating != walk {
		return true // another price was corrected since
	}
	b.rerating.after = last
	if looked < rerateBatch {
		b.rerating = rerating{}
	}
	return b.rerating.due
}

// isRerated reports whether a claim names a corrected price, or has got its price late.
func (b *billing) isRerated(tenant string, reg *crdt.Register) bool {
	c, ok := claim.DecodeEvent(b.self, reg)
	if !ok {
		return false
	}
	if _, ok = b.newPrice(tenant, c); !ok && c.Price.Pattern == "" {
		b.unpriced.Store(true)
	}
	return ok
}

// newPrice returns the price of an event if budgets may not follow it yet. An event without a price gets that of its statement.
func (b *billing) newPrice(tenant string, c *claim.Event) (rating.Price, bool) {
	if c.Price.Pattern != "" {
		return b.correctedPrice(tenant, c.Price)
	}
	rated, err := b.pricesOf(tenant).Statement([]rating.Line{{Day: rating.DayOf(int64(c.Event.OccurredAt)), Model: c.Event.Model}})
	if err != nil {
		return rating.Price{}, false
	}
	return rated[0].Price, rated[0].Priced
}

// priceArrived starts the walk if a new price may apply to events without one.
func (b *billing) priceArrived(now Instant, published crdt.HLC) {
	if now.Wall-published.WallMS() < claim.CorrectionLife.Milliseconds() && (b.unpriced.Swap(false) || b.rerating.due) {
		b.beginRerating()
	}
}

// correctedPrice returns a version that was corrected. What an event costs under tiers depends on all usage of the month, so
// budgets keep what they were charged then.
func (b *billing) correctedPrice(tenant string, ref claim.PriceRef) (rating.Price, bool) {
	p, ok := b.pricesOf(tenant).Version(ref.Pattern, ref.From)
	if !ok || !p.Tiers.IsZero() {
		return p, false
	}
	original, corrected := p.Original()
	return p, corrected && original.Tiers.IsZero()
}

// rerateEvent brings what an event of this node took from budgets of money in line with its price. Called with the merge lock
// held.
func (b *billing) rerateEvent(now Instant, id claim.ID) error {
	reg, found, err := b.register(id.Key(b.self).Encode())
	if err != nil || !found {
		return err
	}
	c, ok := claim.DecodeEvent(b.self, &reg)
	if !ok || !reg.Visible(now.Wall) {
		return nil
	}
	price, ok := b.newPrice(id.Tenant, c)
	if !ok {
		return nil
	}
	rated, err := price.Rate(c.Event.Usage, rating.Usage{})
	if err != nil {
		return nil // more than any budget; its statement reports the error
	}
	cost := min(int64(rated.Total), hold.MaxAmount)
	claimed, err := b.reprice(now, c.Effects, cost, c.Applied, func(e *Effect) bool {
		unit, ok := b.buckets.policies.Load().Unit(e.Bucket)
		return ok && unit == ratelimit.Money
	})
	if err != nil {
		return err
	}
	if claimed {
		if err := b.writeClaim(now, id, c.Encode(), c.Detail, c.ForgetAt()); err != nil {
			return err
		}
	}
	settled, err := b.repriceCharge(now, id, cost, c)
	if err != nil {
		return err
	}
	if claimed || settled {
		b.counters.usageCorrected.Add(1)
		b.resolveOwnCorrection(now, id)
	}
	return nil
}

// reprice sets the effects on money to a cost, and books the difference if the effects are in the rows of this node.
func (b *billing) reprice(now Instant, effects []Effect, cost int64, applied bool, isMoney func(*Effect) bool) (changed bool, err error) {
	for i := range effects {
		e := &effects[i]
		if e.Tokens == cost || !isMoney(e) {
			continue
		}
		if applied {
			if err := b.buckets.applyAll(now, []Effect{{Bucket: e.Bucket, Tokens: cost - e.Tokens}}, true); err != nil {
				return changed, err
			}
		}
		e.Tokens, changed = cost, true
	}
	return changed, nil
}

// repriceCharge is reprice for what the settlement of a hold took.
func (b *billing) repriceCharge(now Instant, id claim.ID, cost int64, event *claim.Event) (changed bool, err error) {
	c, found, err := b.chargeOf(id, b.self)
	if err != nil || !found || c.Stated || !event.Applied {
		return false, err
	}
	changed, err = b.reprice(now, c.Effects, cost, true, func(e *Effect) bool { return e.Unit == ratelimit.Money })
	if err != nil || !changed {
		return changed, err
	}
	return true, b.writeCharge(now, id, &c, event.ForgetAt())
}

// keepCharge remembers what the settlement of a hold took from budgets, if its agent has any. Called with the merge lock held,
// in the flush of the settlement.
func (b *billing) keepCharge(now Instant, s *hold.Settlement, h *hold.Hold, eventID string, out *UsageOutcome) error {
	if s.Usage == nil || out.Duplicate || len(h.Buckets) < 2 && len(h.MoneyBuckets) == 0 && len(h.Weighted) == 0 {
		return nil
	}
	v := h.View(now.Mono)
	c := claim.Charge{Stated: s.MoneyGiven, Effects: h.WeightedCharges(now.Mono)}
	for _, bucket := range h.Buckets {
		c.Effects = append(c.Effects, Effect{Bucket: bucket, Tokens: v.Charged})
	}
	for _, bucket := range h.MoneyBuckets {
		c.Effects = append(c.Effects, Effect{Bucket: bucket, Tokens: int64(v.Money.Charged), Unit: ratelimit.Money})
	}
	expires := now.Wall + b.eventLife(s.Tenant).Milliseconds()
	for _, part := range out.parts { // each has its own price, which may be corrected alone
		if err := b.writeCharge(now, part.id, c.Cut(part.takes), expires); err != nil {
			return err
		}
	}
	return b.writeCharge(now, claim.ForEvent(s.Tenant, eventID), &c, expires)
}

func (b *billing) writeCharge(now Instant, id claim.ID, c *claim.Charge, expires int64) error {
	key := id.ChargeKey(b.self).Encode()
	have, found, err := b.register(key)
	if err != nil {
		return err
	}
	b.stageWrite(now, &registerWrite{key: key, own: true, changed: true, fresh: !found, reg: crdt.Register{
		Value: c.Encode(), ExpiresAt: expires, Version: b.clock.NowAfter(now.Wall, have.Version), Writer: b.self, Origin: b.run,
	}})
	return nil
}

// resumeRerating starts the walk of an earlier process again, which may have ended in the middle: a price was corrected while
// claims that are still remembered existed.
func (b *billing) resumeRerating(now Instant, p *rating.Price) {
	if last := p.Corrections[len(p.Corrections)-1]; now.Wall-int64(last.At) < claim.CorrectionLife.Milliseconds() {
		b.beginRerating()
	}
}

// isCharge reports whether the name of a register in the space of claims is that of a charge, and returns the name of the claim.
func isCharge(name string) (of string, ok bool) { return strings.CutSuffix(name, claim.ChargeMark) }
