package billing

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// The accepted age of usage events. A late duplicate meets either the claim of the first report, or the refusal because of
// its age, but it is never billed again.
const (
	MaxEventAge   = 24 * time.Hour  // older events are refused, unless the tenant has a longer closing period
	MaxEventAhead = rating.MaxAhead // and so are events further in the future
)

// BatchLife is how long the estimate of a batch can be corrected at least. Anthropic keeps the results for 29 days.
const BatchLife = 30 * 24 * time.Hour

// Errors of usage events.
var (
	// ErrTooLate reports an event that occurred before the closing period.
	ErrTooLate = rating.ErrTooOld
	// ErrFuture reports an event that is to occur more than MaxEventAhead from now.
	ErrFuture = rating.ErrFuture
	// ErrEventConflict reports that the ID belongs to an event with other contents.
	ErrEventConflict = errkind.New(errkind.Conflict, "an event with this id and other contents was billed")
)

// Outcome is the result of a usage event.
type Outcome struct {
	Charge      rating.Charge
	Price       rating.Price
	Priced      bool // false: there is no price for the model; the quantities are kept
	Reported    bool // the total is the cost that the event states, and there are no items
	Duplicate   bool // billed before; Charge is that of the first report
	DedupeUntil int64
}

// RecordUsage bills an event once, however often and at however many nodes it is reported. The answer may leave once wait
// is over; a caller that waits for it requests the flush after its last event.
func (b *Ledger) RecordUsage(now crdt.Instant, tenant string, e *rating.Event) (out Outcome, wait commit.Wait, err error) {
	p, err := b.Prepare(now, tenant, e)
	if err != nil {
		return out, commit.Wait{}, err
	}
	if err := b.regs.Admit(now, tenant); err != nil {
		return out, commit.Wait{}, err
	}
	tx := b.node.Begin(now)
	defer tx.End()
	return b.Record(tx, tenant, e, &p)
}

// Prepared is a usage event with what was read for it before the state lock is taken.
type Prepared struct {
	event  rating.Event // with the time at which it occurred
	before rating.Usage // of the month: the position of the event in the tiers of its price
	lookup claim.Lookup
	life   time.Duration // of its claims

	counted []countedPart // by Count; the first part comes first

	// Restated is set by a caller for whom Restates was true.
	Restated bool
}

// Prepare reads what Record needs of an event, and checks its age.
func (b *Ledger) Prepare(now crdt.Instant, tenant string, e *rating.Event) (p Prepared, err error) {
	p.event, p.lookup = *e, b.claims.LookUp(claim.ForEvent(tenant, e.EventID))
	if p.event.OccurredAt == 0 {
		p.event.OccurredAt = rating.UnixMS(now.Wall)
	}
	if err := b.closingOf(tenant).checkAge(now, int64(p.event.OccurredAt)); err != nil {
		return p, err
	}
	p.life = b.eventLife(tenant)
	if _, _, estimated := rating.ParseEstimate(e.Model); estimated && strings.HasPrefix(e.ServiceTier, "batch") {
		p.life = max(p.life, BatchLife)
	}
	if e.Cost != (rating.Cost{}) {
		if err := b.admitCost(now, tenant, &p.event); err != nil {
			return p, err
		}
	}
	if b.Book(tenant).HasTiers() {
		p.before, err = b.usedBefore(tenant, &p.event)
	}
	return p, err
}

// PrepareOfHold is Prepare for the usage of a hold. An event without an ID gets the ID of the hold.
// An agent can bill its own usage under the ID of a hold that a node does not know yet. That bill
// must not displace the bill of the real hold, so duplicates are found within each agent.
func (b *Ledger) PrepareOfHold(now crdt.Instant, tenant string, id hold.ID, e *rating.Event) (Prepared, error) {
	if e.EventID != "" {
		return b.Prepare(now, tenant, e)
	}
	e.EventID = id.String()
	p, err := b.Prepare(now, tenant, e)
	if err != nil || !b.belongsToAnother(&p.lookup, e.Agent) {
		return p, err
	}
	e.EventID += "#" + claim.ForEvent(tenant, e.Agent).Hash
	return b.Prepare(now, tenant, e)
}

// belongsToAnother reports whether another agent was billed under an ID. Record reports a failed read.
func (b *Ledger) belongsToAnother(lookup *claim.Lookup, agent string) bool {
	tx := b.node.Read()
	defer tx.End()
	if b.claims.Unclaimed(tx, lookup) {
		return false
	}
	first, _, _ := b.countedClaim(tx, lookup.ID)
	return first != nil && first.Event.Agent != agent
}

// usedBefore returns what the agent used in the month under the price of an event, if that price has tiers.
func (b *Ledger) usedBefore(tenant string, e *rating.Event) (sum rating.Usage, err error) {
	p, ok := b.Book(tenant).Of(e.Model, int64(e.OccurredAt))
	if !ok || p.Tiers.IsZero() {
		return sum, nil
	}
	day := rating.DayOf(int64(e.OccurredAt))
	lines, err := b.Usage(tenant, e.Agent, rating.MonthStart(day), day)
	for _, l := range lines {
		if l.Model == e.Model && l.Pattern == p.Model && l.From == int64(p.EffectiveFrom) {
			sum = sum.Plus(l.Usage)
		}
	}
	return sum, err
}

// admitCost publishes the prices that bill the reported cost of an event, or removes a cost that gives way to the tenant's prices.
func (b *Ledger) admitCost(now crdt.Instant, tenant string, e *rating.Event) error {
	book := b.Book(tenant)
	if err := book.AdmitCost(e); err != nil || e.Cost == (rating.Cost{}) {
		return err
	}
	for _, p := range e.Cost.Prices() {
		if _, published := book.Version(p.Model, int64(p.EffectiveFrom)); !published {
			if err := b.PublishPrice(now, tenant, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// partClasses are the classes of all parts that an event can have beside its first.
var partClasses = append(slices.Clone(rating.PartClasses), rating.CostClass)

// Record is RecordUsage for a caller that changes something else in the same flush.
func (b *Ledger) Record(tx commit.Tx, tenant string, e *rating.Event, p *Prepared) (out Outcome, wait commit.Wait, err error) {
	if out, wait, err = b.Count(tx, tenant, e, p); err != nil {
		return out, wait, err
	}
	return out, wait, b.Remember(tx, p, nil)
}

// Count is the first half of Record: it changes the rows. Unless it fails, the caller must call
// Remember in the same transaction.
//
// An event with classes of usage that have prices of their own is billed in parts, each with a
// claim. It is new, repeated or in conflict as a whole.
func (b *Ledger) Count(tx commit.Tx, tenant string, e *rating.Event, p *Prepared) (out Outcome, wait commit.Wait, err error) {
	book, parts := b.Book(tenant), []rating.Part{{Event: p.event}}
	if book.HasClasses() || e.Classes != (rating.Classes{}) || p.event.Cost != (rating.Cost{}) {
		parts = book.Split(&p.event)
	}
	var first *claim.Event
	fresh := b.claims.Unclaimed(tx, &p.lookup)
	if !fresh {
		first, fresh, err = b.countedClaim(tx, p.lookup.ID)
	}
	switch {
	case err != nil:
	case first != nil:
		out, err = b.repeat(tx, tenant, e, p, first, parts)
	case len(parts) == 1:
		out, err = b.bill(tx, tenant, p, &parts[0], &p.lookup, fresh, &p.before)
	default:
		out, err = b.billParts(tx, tenant, p, parts, fresh)
	}
	if errors.Is(err, ErrEventConflict) {
		b.stats.conflicts.Add(1)
		err = fmt.Errorf("event %q: %w", e.EventID, err)
	}
	if err != nil {
		return Outcome{}, commit.Wait{}, errors.Join(err, b.Remember(tx, p, nil)) // of the parts that have counted
	}
	if out.Reported = rating.IsReported(out.Price.Model); out.Reported {
		out.Charge.Items = out.Charge.Items[:0]
	}
	if out.Priced && !out.Duplicate {
		b.noteCharge(out.Charge.Currency, out.Charge.Total)
	}
	return out, b.node.WaitForNext(), nil
}

// countedClaim returns the claim that counts for an ID, or nil. none reports that this node has no register for the ID.
func (b *Ledger) countedClaim(tx commit.Tx, id claim.ID) (c *claim.Event, none bool, err error) {
	all, none, err := claim.Find(tx, b.claims, id, claim.DecodeEvent)
	if all = claim.Unexpired(tx.Now.Wall, all); len(all) > 0 {
		c = claim.Winner(all, b.claims.Gone(tx))
	}
	return c, none, err
}

// claimedPart is a part of an event, beside the first, as it was billed.
type claimedPart struct {
	class string
	*claim.Event
}

func (b *Ledger) claimedParts(tx commit.Tx, tenant, eventID string) (parts []claimedPart, err error) {
	for _, class := range partClasses {
		c, _, err := b.countedClaim(tx, claim.ForEvent(tenant, eventID+class))
		if err != nil {
			return nil, err
		}
		if c != nil {
			parts = append(parts, claimedPart{class, c})
		}
	}
	return parts, nil
}

// repeat answers an event whose ID has a claim. It changes nothing.
func (b *Ledger) repeat(
	tx commit.Tx, tenant string, e *rating.Event, p *Prepared, first *claim.Event, parts []rating.Part,
) (out Outcome, err error) {
	claimed, err := b.claimedParts(tx, tenant, e.EventID)
	if err != nil {
		return out, err
	}
	same := func(parts []rating.Part) bool {
		return p.Restated || sameParts(first, claimed, parts, e.OccurredAt != 0)
	}
	// It may have been billed before there were prices for its classes, or for its model.
	if !same(parts) && !same(noPrices.Split(&p.event)) && !same(b.splitOtherwise(tenant, e, p)) {
		return out, ErrEventConflict
	}
	b.stats.duplicates.Add(1)
	book := b.Book(tenant)
	if out, err = outcomeOf(book, first, p.before); err != nil {
		return out, err
	}
	for _, part := range claimed {
		of, err := outcomeOf(book, part.Event, rating.Usage{})
		if err != nil {
			return out, err
		}
		out.add(&rating.Part{Class: part.class}, &of)
	}
	out.Duplicate = true
	return out, nil
}

// splitOtherwise divides an event whose cost gives way to prices as if the opposite had applied to it.
func (b *Ledger) splitOtherwise(tenant string, e *rating.Event, p *Prepared) []rating.Part {
	other := p.event
	if e.Cost.UnlessPriced && other.Cost == e.Cost {
		other.Cost = rating.Cost{}
	} else {
		other.Cost = e.Cost
	}
	return b.Book(tenant).Split(&other)
}

// sameParts reports whether the claims of an ID are about the event with these parts. Without dated, its time does not matter.
func sameParts(first *claim.Event, claimed []claimedPart, parts []rating.Part, dated bool) bool {
	was, is := &first.Event, &parts[0]
	return was.Agent == is.Agent && was.Model == is.Model && was.Usage == is.Usage && was.Consume == is.Consume &&
		(!dated || was.OccurredAt == is.OccurredAt) && rating.IsReported(first.Price.Pattern) == (is.Price != nil) &&
		slices.EqualFunc(claimed, parts[1:], func(c claimedPart, p rating.Part) bool {
			return c.class == p.Class && c.Event.Event.Usage == p.Usage
		})
}

// billParts bills a new event with several parts. It first finds what would reject one of them, so that all count or none.
func (b *Ledger) billParts(tx commit.Tx, tenant string, p *Prepared, parts []rating.Part, fresh bool) (out Outcome, err error) {
	type state struct {
		lookup  claim.Lookup
		fresh   bool
		counted *claim.Event // it has arrived from another node before the claim of the first part
	}
	book, states := b.Book(tenant), make([]state, len(parts))
	for i := 1; i < len(parts); i++ {
		part, s := &parts[i], &states[i]
		s.lookup.ID = claim.ForEvent(tenant, part.EventID)
		if s.counted, s.fresh, err = b.countedClaim(tx, s.lookup.ID); err != nil {
			return out, err
		}
		if s.counted != nil && (s.counted.Event.Agent != part.Agent || s.counted.Event.Usage != part.Usage) {
			return out, ErrEventConflict
		}
		if _, err = outcomeOf(book, &claim.Event{Event: part.Event, Price: priceOf(book, part)}, rating.Usage{}); err != nil {
			return out, err
		}
	}
	out, err = b.bill(tx, tenant, p, &parts[0], &p.lookup, fresh, &p.before)
	for i := 1; err == nil && i < len(parts); i++ {
		var of Outcome
		part, s := &parts[i], &states[i]
		if s.counted != nil {
			of, err = outcomeOf(book, s.counted, rating.Usage{})
			p.counted = append(p.counted, countedPart{isForeign: true})
		} else {
			of, err = b.bill(tx, tenant, p, part, &s.lookup, s.fresh, &rating.Usage{})
		}
		if err == nil {
			out.add(part, &of)
			p.counted[i].takes = requestOf(&part.Event, tenant, of.Price.Model, &of.Charge)
		}
	}
	return out, err
}

// add adds the outcome of a part to that of its event.
func (o *Outcome) add(part *rating.Part, of *Outcome) {
	if of.Priced && !o.Priced { // a model that has prices of units only
		o.Priced = true
		o.Price = of.Price
		o.Charge.Currency = of.Charge.Currency
	}
	o.Charge.Total += of.Charge.Total
	for _, item := range of.Charge.Items {
		item.Meter = part.Meter(item.Meter)
		o.Charge.Items = append(o.Charge.Items, item)
	}
}

// priceOf returns the version that prices a part, or the zero value.
func priceOf(book *rating.Book, part *rating.Part) claim.PriceRef {
	if p := part.Price; p != nil {
		return claim.PriceRef{Pattern: p.Model, From: int64(p.EffectiveFrom)}
	}
	if p, ok := book.Of(part.Model, int64(part.OccurredAt)); ok {
		return claim.PriceRef{Pattern: p.Model, From: int64(p.EffectiveFrom)}
	}
	return claim.PriceRef{}
}

// bill counts a part that has no claim, and adds it to p.counted. fresh reports that this node has
// no register for it. After an error nothing has changed.
func (b *Ledger) bill(
	tx commit.Tx, tenant string, p *Prepared, e *rating.Part, lookup *claim.Lookup, fresh bool, before *rating.Usage,
) (out Outcome, err error) {
	book := b.Book(tenant)
	c := claim.Event{Header: claim.Header{Node: b.node.ID, At: b.node.Clock.Now(tx.Now.Wall), Applied: true}, Event: e.Event}
	c.Event.Delay, c.Event.InputTokensPerCall, c.Event.ConsumesOnlyMoney = 0, 0, false // The claim does not store them.
	c.Expires = c.At.WallMS() + p.life.Milliseconds()
	if b.keepsDetails(tenant) {
		c.Detail = claim.Detail{Kept: true, Labels: rating.Labels{Session: e.Session, Tag: e.Tag}}
	}
	moved, endedStint := b.findStint(tenant, &e.Event)
	c.Detail.Moved = moved
	c.Price = priceOf(book, e)
	if out, err = outcomeOf(book, &c, *before); err != nil {
		return out, err
	}
	// The caller of such an event has a limit of its own, which may replace the policy with the budgets.
	isReplaced := e.ConsumesOnlyMoney && b.buckets.Policies().Table(tenant).InlineMode(e.Agent) == ratelimit.InlineRequest
	if e.Consume && !isReplaced {
		q := requestOf(&e.Event, tenant, c.Price.Pattern, &out.Charge)
		if e.ConsumesOnlyMoney {
			q.Tokens, q.Calls, q.Classes = 0, 0, ratelimit.Classes{}
		}
		if at := int64(e.OccurredAt); at < tx.Now.Wall-MaxEventAge.Milliseconds() {
			q.Occurred = at // No rate takes it. The age of younger usage selects the periods of its budgets.
		}
		q.Age = ageOf(&e.Event, tx.Now.Wall)
		q.IsReport = e.Delay > longestUsualDelay
		if endedStint != nil {
			c.Effects, err = b.buckets.ChargeInTeams(tx, q, endedStint.Teams)
		} else {
			c.Effects, err = b.buckets.Charge(tx, q)
		}
		if err != nil {
			return out, err
		}
	}
	if err := b.countEvent(tx, tenant, &c, true); err != nil {
		return out, errors.Join(err, b.buckets.Revert(tx.Now, c.Effects))
	}
	p.counted = append(p.counted, countedPart{claim: c, lookup: *lookup, isFresh: fresh})
	b.stats.events.Add(1)
	if rating.HasAssumedPrice(e.Model) {
		b.unpriced.Store(true) // the real price replaces the assumed one
	}
	if !out.Priced {
		b.unpriced.Store(true)
		if e.InputTokens+e.OutputTokens > 0 || rating.CountsUnits(e.Model) {
			b.stats.unpriced.Add(1)
		}
	}
	return out, nil
}

// longestUsualDelay is how long an event may wait in a client that reaches its node. An event that
// has waited longer belongs to the report of an outage.
const longestUsualDelay = 3 * time.Second

// ageOf returns how long ago the call of an event has happened. now is in unix ms.
func ageOf(e *rating.Event, now int64) ratelimit.Age {
	age := max(time.Duration(now-int64(e.OccurredAt))*time.Millisecond, e.Delay)
	return ratelimit.Age{First: age, Last: age}
}

// requestOf is the request for what a usage event takes from the limits of its agent, under the price with a pattern.
func requestOf(e *rating.Event, tenant, pattern string, c *rating.Charge) *ratelimit.Request {
	q := &ratelimit.Request{
		Tenant: tenant, Agent: e.Agent, Session: e.Session, ModelName: e.Model,
		Tokens: int64(e.InputTokens+e.OutputTokens) * ratelimit.Token, Calls: int64(e.Requests) * ratelimit.Token,
		Money: min(int64(c.Total), hold.MaxAmount), Classes: hold.ClassesOf(&e.Usage),
	}
	if rating.CountsUnits(e.Model) || rating.CountsCost(pattern) {
		q.Calls = 0
	}
	return q
}

// outcomeOf returns the answer to an event under the price that its claim names. before is the usage that counts for tiers.
func outcomeOf(book *rating.Book, c *claim.Event, before rating.Usage) (out Outcome, err error) {
	out.DedupeUntil = c.ForgetAt()
	out.Price, out.Priced = book.Version(c.Price.Pattern, c.Price.From)
	if out.Priced {
		out.Charge, err = out.Price.Rate(c.Event.Usage, before)
	}
	return out, err
}

// resolveEvent counts the own usage event or subtracts it, according to whether its claim wins.
func (b *Ledger) resolveEvent(tx commit.Tx, id claim.ID) error {
	claims, _, err := claim.Find(tx, b.claims, id, claim.DecodeEvent)
	if err != nil {
		return err
	}
	own, wins := claim.Own(b.node.ID, tx.Now.Wall, claims, b.claims.Gone(tx))
	if own == nil || own.Applied == wins {
		return nil
	}
	own.Applied = wins
	apply := b.buckets.Revert
	if wins {
		apply = b.buckets.Apply
	}
	if err := b.countEvent(tx, id.Tenant, own, wins); err != nil {
		return err
	}
	if err := apply(tx.Now, own.Effects); err != nil {
		return err
	}
	b.stats.corrected.Add(1)
	if err := b.claims.Write(tx, id, own.Encode(), own.Detail, own.ForgetAt()); err != nil || !wins {
		return err
	}
	return b.rerateEvent(tx, id) // its price may have been corrected while it did not count
}
