package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/billing"
	nodeclaim "github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/rating"
)

// payer is the agent whose usage is billed.
const payer = "payer"

func eventName(i int) string { return fmt.Sprintf("event%d", i) }
func modelName(i int) string { return fmt.Sprintf("model%d", i) }

// opUsage reports an event. It repeats the same events on different nodes, sometimes with different contents.
func (w *world) opUsage(m *machine, _ *Op, c *chance) {
	p := m.proc
	i := c.below(w.plan.Events)
	e := rating.Event{
		EventID: eventName(i), Agent: payer, Model: modelName(i % 2),
		Usage: rating.Usage{InputTokens: uint64(100 + i), Requests: 1}, Consume: i%2 == 1,
	}
	if c.permille(50) {
		e.Usage.InputTokens += 1000
		e.Tag = "other"
	}
	if len(w.ledger.keys)+5 > maxClientKeys {
		return
	}
	b := w.billOf(crdt.SpaceClaim, e.EventID)
	first := w.winner(p, b, &p.regs, p.m.wall(w.now))
	out, wait, err := p.rep.Billing.RecordUsage(w.instant(p), tenant, &e)
	p.request(wait)
	conflict := errors.Is(err, billing.ErrEventConflict)
	if !conflict && w.failed(p, "usage", err) {
		return
	}
	w.logf("%s: %s is reported: again %v, as something else %v", w.ledger.runs[p.run].name, e.EventID, out.Duplicate, conflict)
	switch known := first != nil; {
	case known != (out.Duplicate || conflict):
		w.fail("X4", "%s is told of %s: expected known %v, by the claims it was told of, got %v", m.name, e.EventID, known, out.Duplicate || conflict)
	case known && conflict != (first.what != usageText(&e)):
		w.fail("X4", "%s is told of %s, billed as %s, again as %s: expected conflict %v, got %v", m.name, e.EventID, first.what, usageText(&e), !conflict, conflict)
	case known:
		w.coverage.hit(covEventAgain)
	default:
		w.coverage.hit(covEvent)
		w.claimed(p, b, nodeclaim.ForEvent(tenant, b.id).Key(p.node), wait)
	}
}

// usageText distinguishes the reports of one event.
func usageText(e *rating.Event) string { return fmt.Sprintf("%+v", e.Usage) }

// checkStatements checks that all nodes report the same usage and cost.
func (w *world) checkStatements() {
	var first string
	for i, m := range w.members() {
		if w.broken != nil {
			return
		}
		lines, err := m.proc.rep.Billing.Statement(tenant, payer, 0, 1<<31)
		if w.failed(m.proc, "statement", err) {
			return
		}
		w.checkDetails(m)
		if says := fmt.Sprintf("%+v", lines); i == 0 {
			first = says
			w.checkTiers(lines)
		} else if says != first {
			w.fail("X7", "all is quiet; the bill at %s: expected %s, as at %s, got %s", m.name, first, w.members()[0].name, says)
		}
	}
}

// checkDetails checks that the detail rows have all usage of the days for which they are kept.
func (w *world) checkDetails(m *machine) {
	now := w.instant(m.proc)
	today := rating.DayOf(now.Wall)
	in := billing.StatementRange{From: today - billing.MaxDetailDays + 1, To: today + 1, Breakdown: rating.Breakdown{Zone: time.UTC, Tags: true}}
	w.failed(m.proc, "details", m.proc.rep.Billing.EachLine(now, tenant, payer, in, func(l *rating.Rated) error {
		if l.Approximate && !w.lostDurable { // of a lost node, only some rows may have arrived
			w.fail("X7", "all is quiet; the bill at %s: expected details of all usage, got none of %+v", m.name, l.Line)
		}
		return nil
	}))
}

// checkTiers checks that the costs of the days add up to that of the month: each token has the price of its tier, in
// whatever order the usage arrived.
func (w *world) checkTiers(lines []rating.Rated) {
	type account struct {
		month int64
		model string
		from  rating.UnixMS
		match string
	}
	used, cost, prices := make(map[account]uint64), make(map[account]rating.Nano), make(map[account]rating.Price)
	for i := range lines {
		l := &lines[i]
		if !l.Priced || l.Price.Tiers.IsZero() {
			continue
		}
		a := account{int64(rating.MonthStart(l.Day)), l.Model, l.Price.EffectiveFrom, l.Price.Model}
		used[a] += l.Usage.InputTokens
		cost[a] += l.Charge.Total
		cost[a] -= rating.Nano(l.Usage.Requests) * l.Price.PerRequest
		prices[a] = l.Price
	}
	for a, tokens := range used {
		p := prices[a]
		low, high := p.Tiers.Input[0], p.Tiers.Input[1]
		below := min(tokens, low.UpTo)
		if want := rating.Nano(below)*low.Price/1_000_000 + rating.Nano(tokens-below)*high.Price/1_000_000; cost[a] != want {
			w.fail("X7", "all is quiet; the bill of %d tokens of %s: expected %v, by its tiers, got %v", tokens, a.model, want, cost[a])
			return
		}
		if tokens > below {
			w.coverage.hit(covTierReached)
		}
	}
}

// opPrice publishes a price that applies from now or slightly later.
func (w *world) opPrice(m *machine, _ *Op, c *chance) {
	p := m.proc
	now := w.instant(p)
	price := rating.Price{
		Model: []string{"model*", modelName(0)}[c.below(2)], Currency: "USD",
		InputPerMillion: rating.Nano(1+c.below(9)) * rating.Unit, PerRequest: rating.Nano(c.below(3)) * rating.Unit / 1000,
		EffectiveFrom: rating.UnixMS(now.Wall + int64(c.below(3))*5000),
	}
	if c.permille(500) { // whole nano per token, so that nothing is rounded
		price.Tiers.Input = []rating.Tier{{UpTo: 250, Price: price.InputPerMillion}, {Price: rating.Unit / 1000}}
	}
	if w.prices++; w.prices > 2 {
		return // each has its own usage rows
	}
	stored, _, wait, err := p.rep.Billing.PutPrice(now, tenant, price)
	if w.refused(p, "price", err, billing.ErrPriceFrozen) {
		return
	}
	w.logf("%s: a price for %s from %d on", w.ledger.runs[p.run].name, price.Model, price.EffectiveFrom)
	w.coverage.hit(covPrice)
	w.wrote(p, crdt.RegisterKey{Space: crdt.SpacePrice, Tenant: tenant, Name: fmt.Sprintf("%s/%d", stored.Model, stored.EffectiveFrom)}, wait)
}
