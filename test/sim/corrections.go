package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/billing"
	nodeclaim "github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/rating"
)

// opCorrect voids or amends an event. It corrects the same events repeatedly, on different nodes, and sometimes with
// different values.
func (w *world) opCorrect(m *machine, _ *Op, c *chance) {
	p := m.proc
	ch := billing.UsageChange{EventID: eventName(c.below(w.plan.Events)), Reason: "sim"}
	if c.permille(500) {
		ch.Usage = rating.Usage{InputTokens: 7, Requests: 2}
	}
	b := w.billOf(crdt.SpaceCorrection, ch.EventID)
	event := w.winner(p, w.billOf(crdt.SpaceClaim, ch.EventID), &p.regs, p.m.wall(w.now))
	first, _ := w.best(p, b, &p.regs, func(*regValue) bool { return true })
	_, repeated, wait, err := p.rep.Billing.CorrectUsage(w.instant(p), tenant, &ch)
	unknown, conflict := errors.Is(err, billing.ErrUnknownEvent), errors.Is(err, billing.ErrCorrected)
	if !unknown && !conflict && w.failed(p, "correction", err) {
		return
	}
	w.logf("%s: %s is corrected to %s: unknown %v, again %v, in another way %v", w.ledger.runs[p.run].name, ch.EventID, usageText(&rating.Event{Usage: ch.Usage}), unknown, repeated, conflict)
	switch known := first != nil; {
	case unknown != (event == nil):
		w.fail("X11", "%s corrects %s: expected the event to be known %v, by the claims it was told of, got %v", m.name, ch.EventID, event != nil, !unknown)
	case unknown:
	case known != (repeated || conflict):
		w.fail("X11", "%s corrects %s: expected it to be corrected before %v, by the claims it was told of, got %v", m.name, ch.EventID, known, repeated || conflict)
	case known && conflict != (first.what != usageText(&rating.Event{Usage: ch.Usage})):
		w.fail("X11", "%s corrects %s, which is corrected to %s: expected conflict %v, got %v", m.name, ch.EventID, first.what, !conflict, conflict)
	case known:
		w.coverage.hit(covCorrectedAgain)
	default:
		w.coverage.hit(covCorrected)
		w.claimed(p, b, nodeclaim.ForEvent(tenant, b.id).Corrections().Key(p.node), wait)
	}
}

// readCorrection is readClaim for the correction of an event.
func readCorrection(name crdt.RegisterKey, reg *crdt.Register) (*claim, bool) {
	id, node, ok := nodeclaim.ParseCorrectionKey(name)
	if !ok {
		return nil, false
	}
	correction, ok := nodeclaim.DecodeCorrection(node, reg)
	c := &claim{at: correction.At, billed: correction.Applied, what: usageText(&rating.Event{Usage: correction.Usage}), about: aboutEvent(&correction.Base.Event, correction.Base.Price), base: nodeclaim.Header{Node: correction.Base.Node, At: correction.Base.At}}
	for _, row := range correction.Base.RowKeys(id.Tenant) {
		c.lines = append(c.lines, claimLine{row, correction.Difference()})
	}
	for _, e := range correction.Effects {
		c.rows = append(c.rows, claimRow{e.Bucket, e.Tokens})
	}
	return c, ok
}

// aboutEvent returns the claim that a correction must offset.
func aboutEvent(e *rating.Event, price nodeclaim.PriceRef) string {
	return fmt.Sprintf("%s of %s on %d at %v", usageText(e), e.Model, rating.DayOf(int64(e.OccurredAt)), price)
}

// retargeted reports whether a correction now offsets a different claim.
func (b *bill) retargeted(before, now *claim) bool {
	isSame := before.base == now.base && slices.Equal(before.rows, now.rows) && slices.Equal(before.lines, now.lines)
	return b.space == crdt.SpaceCorrection && before.billed && now.billed && !isSame
}

// checkCorrected checks, after convergence, that the correction of an event offsets exactly the claim that bills the
// event. The corrected amount then counts, whichever node made the correction.
func (w *world) checkCorrected(regs regKnowledge) {
	for _, b := range w.bills {
		if b.space != crdt.SpaceCorrection || w.broken != nil {
			continue
		}
		correction, event := w.billing(b, regs), w.billing(w.billOf(crdt.SpaceClaim, b.id), regs)
		if correction == nil || event == nil {
			continue
		}
		if correction.about != event.about {
			w.fail("X11", "all is quiet; the correction of %s: expected it to make up for %s, which is billed, got %s", b.id, event.about, correction.about)
		}
		w.coverage.hit(covCorrectionFits)
	}
}

// billing returns the claim that is billed. It returns nil if there is none, or if claims of former members are billed
// too.
func (w *world) billing(b *bill, regs regKnowledge) (found *claim) {
	for _, at := range b.claims {
		v := w.ledger.regs.value(regs, at.key)
		if v == nil || w.forgotten(at.node) {
			continue
		}
		if c := v.claim(at.name); c != nil && c.billed {
			found = c
		}
	}
	if slices.ContainsFunc(b.claims, func(at billClaim) bool { return w.forgotten(at.node) }) {
		return nil
	}
	return found
}

// opReprice corrects the price in force.
func (w *world) opReprice(m *machine, _ *Op, c *chance) {
	p := m.proc
	price := rating.Price{Model: []string{"model*", modelName(0)}[c.below(2)], InputPerMillion: rating.Nano(1+c.below(9)) * rating.Unit}
	stored, wait, err := p.rep.Billing.CorrectPrice(w.instant(p), tenant, price, rating.PriceCorrection{Reason: "sim"})
	if w.refused(p, "correction of a price", err, errkind.NotFound, billing.ErrNoChange) {
		return
	}
	w.logf("%s: the price for %s from %d on is corrected", w.ledger.runs[p.run].name, stored.Model, stored.EffectiveFrom)
	w.coverage.hit(covPriceCorrected)
	w.wrote(p, crdt.RegisterKey{Space: crdt.SpacePrice, Tenant: tenant, Name: fmt.Sprintf("%s/%d", stored.Model, stored.EffectiveFrom)}, wait)
}
