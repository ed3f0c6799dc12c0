package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/service/statements"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

const (
	// sampleDays is the number of days, with today, whose usage stands for the usage to come.
	sampleDays = 30
	// MaxBillEffects is the number of models that get an effect of their own. The others share one.
	MaxBillEffects = 10
)

// priceComparison finds the effects of a change of prices: it rates the usage of a tenant under the prices before and after it.
type priceComparison struct {
	*billing.PriceDraft
	// past has all statements. They change by a correction, and by a price for usage that had none or an assumed one. An included price
	// also applies before its date, so the date of a version does not bound its effect.
	past billChanges
	// kept has the usage that stays at the version under which it was billed, although the caller may expect otherwise. That is the
	// usage since the beginning of a backdated price, and the usage of the versions in regretted.
	kept      map[keptVersion]rating.Nano
	regretted map[keptVersion]regret
	// coming has the usage from the day firstSampled on, as if it occurred at the instant. It is nil if no version is published.
	coming       billChanges
	firstSampled uint32
	instant      int64
	isBackdated  bool
}

// regret is how a new price takes back the version in force.
type regret int

const (
	lowered regret = iota + 1
	reverted
)

// keptVersion is a version of a price.
type keptVersion struct {
	pattern string
	from    rating.UnixMS
}

// billChanges has the amounts of usage before and after a change, by model.
type billChanges map[string]*billChange

type billChange struct{ before, after billedAmount }

type billedAmount struct {
	total    rating.Nano
	unpriced bool // the total lacks usage that has no price
}

// priceEffects returns the effects of the prices in a change.
func (s *Admin) priceEffects(ctx context.Context, tenant string, in *wire.Change) ([]wire.Effect, error) {
	end, err := s.statements.TakeTurn(ctx, tenant)
	if err != nil {
		return nil, err
	}
	defer end()
	now := s.node.Now()
	draft, err := s.replica.Billing.DraftPrices(now, tenant, in.Prices, in.CorrectedPrices)
	if err != nil {
		return nil, err
	}
	today := rating.DayOf(now.Wall)
	c := &priceComparison{
		PriceDraft: draft, past: billChanges{}, kept: make(map[keptVersion]rating.Nano),
		firstSampled: today + 1 - sampleDays, instant: max(now.Wall, draft.Latest),
	}
	if len(in.Prices) > 0 {
		c.coming = billChanges{}
		c.isBackdated = draft.Earliest < now.Wall
		c.regretted = s.regrettedVersions(tenant, in.Prices, now.Wall)
	}
	oldest := rating.DayOf(max(now.Wall-billing.UsageLife.Milliseconds(), 0))
	days := billing.StatementRange{
		From: rating.MonthStart(oldest), To: today, Breakdown: rating.Breakdown{Zone: time.UTC}, AllAgents: true,
	}
	var lines []rating.Line
	err = s.replica.Billing.EachAgent(now, tenant, func(agent string) error {
		lines = lines[:0]
		err := s.replica.Billing.EachLine(now, tenant, agent, days, func(r *rating.Rated) error {
			lines = append(lines, r.Line)
			return nil
		})
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		return c.addAgent(lines)
	})
	if err != nil {
		return nil, err
	}
	if !c.isBackdated && !c.coming.falls() { // A lower price can cost more, if it omits a discount.
		maps.DeleteFunc(c.kept, func(v keptVersion, _ rating.Nano) bool { return c.regretted[v] == lowered })
	}
	currency := draft.After.Currency()
	return slices.Concat(
		c.past.effects(currency, "Statements will show the past usage of %s at %s instead of %s."),
		c.keptEffects(currency),
		c.coming.effects(currency, fmt.Sprintf("At the new price, the last %d days of %%s would cost %%s instead of %%s.", sampleDays)),
	), nil
}

// regrettedVersions returns the versions in force that new prices lower or revert at once. Whoever
// does that may be repairing a mistake, and must not believe that the bills are repaired, too.
func (s *Admin) regrettedVersions(tenant string, prices []wire.Price, wall int64) map[keptVersion]regret {
	regretted := make(map[keptVersion]regret)
	isComing := func(p rating.Price) bool { return int64(p.EffectiveFrom) > wall }
	for _, p := range prices {
		if p.Included() || isComing(p) {
			continue
		}
		versions := slices.DeleteFunc(s.replica.Billing.Versions(tenant, p.Model), isComing)
		if len(versions) == 0 {
			continue
		}
		current := &versions[len(versions)-1]
		reverts := len(versions) > 1 && p.SameAmounts(&versions[len(versions)-2]) && !p.SameAmounts(current)
		if version := (keptVersion{current.Model, current.EffectiveFrom}); reverts {
			regretted[version] = reverted
		} else if isLower(&p, current) {
			regretted[version] = lowered
		}
	}
	return regretted
}

// isLower reports whether a price lowers one of the main amounts of another, and raises none.
func isLower(p, other *rating.Price) bool {
	differences := []rating.Nano{
		p.InputPerMillion - other.InputPerMillion, p.OutputPerMillion - other.OutputPerMillion, p.PerRequest - other.PerRequest,
	}
	return slices.Min(differences) < 0 && slices.Max(differences) <= 0
}

// addAgent rates the lines of an agent under both books. It overwrites the lines.
func (c *priceComparison) addAgent(lines []rating.Line) error {
	// A draft has no reported costs, which no price changes.
	lines = slices.DeleteFunc(lines, func(l rating.Line) bool { return rating.IsReported(l.Pattern) })
	if err := c.past.add(c.PriceDraft, lines, lines, 0); err != nil || c.coming == nil {
		return err
	}
	if err := c.findKept(lines); err != nil {
		return err
	}
	repriced := make([]rating.Line, len(lines))
	for i := range lines {
		repriced[i] = c.After.Repriced(lines[i], c.instant)
		lines[i] = c.Before.Repriced(lines[i], c.instant)
	}
	return c.coming.add(c.PriceDraft, lines, repriced, c.firstSampled)
}

// findKept adds the lines of an agent to kept.
func (c *priceComparison) findKept(lines []rating.Line) error {
	if !c.isBackdated && len(c.regretted) == 0 {
		return nil
	}
	return c.After.EachRated(lines, func(r *rating.Rated) error {
		billed := keptVersion{rating.Stem(r.Price.Model), r.Price.EffectiveFrom}
		if r.Priced && (c.regretted[billed] != 0 || c.missesBackdated(r, billed)) {
			total := c.kept[billed]
			total.Add(r.Charge.Total)
			c.kept[billed] = total
		}
		return nil
	})
}

// missesBackdated reports whether usage would get a backdated price if it were billed again, and keeps another one.
func (c *priceComparison) missesBackdated(r *rating.Rated, billed keptVersion) bool {
	if !c.isBackdated {
		return false
	}
	again := c.After.Repriced(r.Line, min(rating.DayStart(r.Day+1)-1, c.instant))
	_, existed := c.Before.Version(again.Pattern, again.From)
	return again.Pattern != "" && !existed && billed != (keptVersion{rating.Stem(again.Pattern), rating.UnixMS(again.From)})
}

// keptEffects names the command that changes each version in kept.
func (c *priceComparison) keptEffects(currency string) (effects []wire.Effect) {
	versions := slices.SortedFunc(maps.Keys(c.kept), func(a, b keptVersion) int {
		return cmp.Or(cmp.Compare(c.kept[b], c.kept[a]), cmp.Compare(a.pattern, b.pattern), cmp.Compare(a.from, b.from))
	})
	for _, v := range versions[:min(len(versions), MaxBillEffects)] {
		text := fmt.Sprintf("The usage of %s that is already billed stays at %s. To change it, run %s with the new amounts.",
			v.pattern, ratelimit.Money.Text(int64(c.kept[v]), currency), correctionCommand(v.pattern, v.from))
		effects = append(effects, wire.Effect{Kind: wire.EffectBillStays, Owner: v.pattern, Amount: new(c.kept[v]), Text: text})
	}
	return effects
}

// correctionCommand returns the command that changes one version of a price, without its amounts.
func correctionCommand(pattern string, from rating.UnixMS) string {
	began := time.UnixMilli(int64(from)).UTC().Format(time.RFC3339Nano)
	return shell.Command("clawd price correct --from "+began+" --reason 'wrong price'", pattern)
}

// add adds the amounts from a day on: those of some lines under the earlier prices, and those of the same usage under the later prices.
func (b billChanges) add(d *billing.PriceDraft, before, after []rating.Line, from uint32) error {
	rate := func(book *rating.Book, lines []rating.Line, side func(*billChange) *billedAmount) error {
		return book.EachRated(lines, func(r *rating.Rated) error {
			if r.Day < from {
				return nil
			}
			model := rating.Stem(r.Model)
			if b[model] == nil {
				if len(b) >= statements.MaxItems {
					return statements.ErrTooManyItems
				}
				b[model] = new(billChange)
			}
			side(b[model]).add(billedAmount{r.Charge.Total, !r.Priced})
			return nil
		})
	}
	if err := rate(d.Before, before, func(c *billChange) *billedAmount { return &c.before }); err != nil {
		return err
	}
	return rate(d.After, after, func(c *billChange) *billedAmount { return &c.after })
}

// falls reports whether the usage of some model costs less afterwards.
func (b billChanges) falls() bool {
	for _, c := range b {
		if c.after.total < c.before.total {
			return true
		}
	}
	return false
}

func (a *billedAmount) add(other billedAmount) {
	a.total.Add(other.total)
	a.unpriced = a.unpriced || other.unpriced
}

func (a *billedAmount) text(currency string) string {
	amount := ratelimit.Money.Text(int64(a.total), currency)
	switch {
	case a.unpriced && a.total == 0:
		return "an unknown amount"
	case a.unpriced:
		return "at least " + amount
	}
	return amount
}

// effects returns an effect for each model whose amount changes, with the greatest rise first. format takes the model, the new amount
// and the old amount.
func (b billChanges) effects(currency, format string) (effects []wire.Effect) {
	maps.DeleteFunc(b, func(_ string, c *billChange) bool { return c.before.total == c.after.total })
	rise := func(model string) rating.Nano { return b[model].after.total - b[model].before.total }
	models := slices.SortedFunc(maps.Keys(b), func(x, y string) int { return cmp.Or(cmp.Compare(rise(y), rise(x)), cmp.Compare(x, y)) })
	shown := len(models)
	if shown > MaxBillEffects+1 {
		shown = MaxBillEffects
	}
	for _, model := range models[:shown] {
		e := b[model].effect(currency, format, model)
		e.Owner = model
		effects = append(effects, e)
	}
	if shown == len(models) {
		return effects
	}
	var others billChange
	for _, model := range models[shown:] {
		others.before.add(b[model].before)
		others.after.add(b[model].after)
	}
	return append(effects, others.effect(currency, format, fmt.Sprintf("%d other models", len(models)-shown)))
}

func (c *billChange) effect(currency, format, subject string) wire.Effect {
	e := wire.Effect{
		Kind: wire.EffectBillFalls, Amount: new(c.after.total), Text: fmt.Sprintf(format, subject, c.after.text(currency), c.before.text(currency)),
		Lifts: c.after == billedAmount{}, // no budget of money stops a free model
	}
	if c.after.total > c.before.total {
		e.Kind = wire.EffectBillRises
	}
	return e
}
