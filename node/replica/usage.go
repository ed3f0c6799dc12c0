package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// The accepted age of usage events. A late duplicate meets either the claim of the first report, or the refusal because of
// its age, but it is never billed again.
const (
	MaxEventAge   = 24 * time.Hour  // older events are refused, unless the tenant has a longer closing period
	MaxEventAhead = 5 * time.Minute // and so are events further in the future
)

// Errors of usage events.
var (
	// ErrTooLate reports an event that occurred before the closing period.
	ErrTooLate = errors.New("the event is too old")
	// ErrFuture reports an event that is to occur more than MaxEventAhead from now.
	ErrFuture = errors.New("the event is in the future")
	// ErrEventConflict reports that the ID belongs to an event with other contents.
	ErrEventConflict = errors.New("an event with this id and other contents was billed")
)

// billing rates usage events and counts each once, in rows that add up to statements.
type billing struct {
	*claimBook
	prices      atomic.Pointer[map[string]*tenantPrices] // by tenant
	closing     atomic.Pointer[map[string]closingRecord] // by tenant
	corrections correctionState
	rerating    rerating
	unpriced    atomic.Bool // own claims may lack a price; the walk of rerating finds out
}

func (b *billing) init(claims *claimBook) {
	b.claimBook = claims
	b.unpriced.Store(true)
	b.prices.Store(&map[string]*tenantPrices{})
	b.closing.Store(&map[string]closingRecord{})
}

// UsageOutcome is the result of a usage event.
type UsageOutcome struct {
	Charge      rating.Charge
	Price       rating.Price
	Priced      bool // false: there is no price for the model; the quantities are kept
	Duplicate   bool // billed before; Charge is that of the first report
	DedupeUntil int64
	parts       []billedPart // beside the first one, that were billed as events of their own
}

// billedPart is a part of an event, and what it takes from limits.
type billedPart struct {
	id    claim.ID
	takes *Request
}

// RecordUsage bills an event once, however often and at however many nodes it is reported. The answer may leave once wait
// is durable; a caller that waits for it calls RequestFlush after its last event.
func (b *billing) RecordUsage(now Instant, tenant string, e *rating.Event) (out UsageOutcome, wait uint64, err error) {
	p, err := b.prepareEvent(now, tenant, e)
	if err != nil {
		return out, 0, err
	}
	if err := b.mayChange(now, tenant); err != nil {
		return out, 0, err
	}
	b.merge.Lock()
	defer b.merge.Unlock()
	return b.recordUsageLocked(now, tenant, e, &p)
}

// preparedEvent is a usage event with what was read for it before the merge lock is taken.
type preparedEvent struct {
	event  rating.Event // with the time at which it occurred
	before rating.Usage // of the month: the position of the event in the tiers of its price
	lookup negativeLookup
}

func (b *billing) prepareEvent(now Instant, tenant string, e *rating.Event) (p preparedEvent, err error) {
	p.event, p.lookup = *e, b.lookUpClaim(claim.ForEvent(tenant, e.EventID))
	if p.event.OccurredAt == 0 {
		p.event.OccurredAt = rating.UnixMS(now.Wall)
	}
	if err := b.closingOf(tenant).checkAge(now, int64(p.event.OccurredAt)); err != nil {
		return p, err
	}
	if b.pricesOf(tenant).HasTiers() {
		p.before, err = b.usedBefore(tenant, &p.event)
	}
	return p, err
}

// usedBefore returns what the agent used in the month under the price of an event, if that price has tiers.
func (b *billing) usedBefore(tenant string, e *rating.Event) (sum rating.Usage, err error) {
	p, ok := b.pricesOf(tenant).Of(e.Model, int64(e.OccurredAt))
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

// recordUsageLocked is RecordUsage with the merge lock held. An event with classes of usage that have prices of their own is
// billed in parts. Each part counts once, so a repeated call completes what an error has interrupted.
func (b *billing) recordUsageLocked(now Instant, tenant string, e *rating.Event, p *preparedEvent) (out UsageOutcome, wait uint64, err error) {
	book := b.pricesOf(tenant)
	if !book.HasClasses() && e.Classes == (rating.Classes{}) {
		return b.recordPart(now, tenant, e, p)
	}
	parts := book.Split(&p.event)
	main, reported := *p, *e
	main.event = parts[0].Event
	reported.Model, reported.Usage = main.event.Model, main.event.Usage
	out, wait, err = b.recordPart(now, tenant, &reported, &main)
	if errors.Is(err, ErrEventConflict) { // it may have been billed as a whole, before there were prices for its classes
		reported.Model, reported.Usage = e.Model, e.Usage
		reported.Classes = rating.Classes{}
		main.event = reported
		out, wait, err = b.recordPart(now, tenant, &reported, &main)
		parts = parts[:1]
	}
	for i := range parts[1:] {
		if err != nil {
			break
		}
		part := &parts[i+1]
		if e.OccurredAt == 0 {
			part.OccurredAt = p.event.OccurredAt
		}
		err = b.addPart(now, tenant, part, e.OccurredAt == 0, &out)
	}
	return out, wait, err
}

// addPart bills a part of an event, and adds it to the outcome of the event.
func (b *billing) addPart(now Instant, tenant string, part *rating.Part, undated bool, out *UsageOutcome) error {
	reported := part.Event
	if undated {
		reported.OccurredAt = 0
	}
	p := preparedEvent{event: part.Event, lookup: b.noLookup(claim.ForEvent(tenant, part.EventID))}
	of, _, err := b.recordPart(now, tenant, &reported, &p)
	if err != nil {
		return err
	}
	if of.Priced && !out.Priced { // a model that has prices of units only
		out.Priced, out.Price, out.Charge.Currency = true, of.Price, of.Charge.Currency
	}
	out.Charge.Total += of.Charge.Total
	for _, item := range of.Charge.Items {
		item.Meter = part.Meter(item.Meter)
		out.Charge.Items = append(out.Charge.Items, item)
	}
	out.parts = append(out.parts, billedPart{p.lookup.id, requestOf(&part.Event, tenant, &of.Charge)})
	return nil
}

// recordPart bills an event whose usage has one price. After an error nothing has changed.
func (b *billing) recordPart(now Instant, tenant string, e *rating.Event, p *preparedEvent) (out UsageOutcome, wait uint64, err error) {
	id := p.lookup.id
	var all []*claim.Event
	fresh := p.lookup.valid(b.claimBook)
	if !fresh {
		if all, fresh, err = claimsOf(b.claimBook, id, claim.DecodeEvent); err != nil {
			return out, 0, err
		}
	}
	book := b.pricesOf(tenant)
	if claims := claim.Unexpired(now.Wall, all); len(claims) > 0 {
		first := claim.Winner(claims, b.members.former.has)
		if !sameEvent(first.Event, e) {
			b.counters.usageConflicts.Add(1)
			return out, 0, fmt.Errorf("event %q: %w", e.EventID, ErrEventConflict)
		}
		b.counters.usageDuplicates.Add(1)
		out, err = outcomeOf(book, first, p.before)
		out.Duplicate = true
		return out, b.flushes.nextFlush.Load(), err
	}
	c := claim.Event{Header: claim.Header{Node: b.self, At: b.clock.Now(now.Wall), Applied: true}, Event: p.event}
	c.Expires = c.At.WallMS() + b.eventLife(tenant).Milliseconds()
	if b.keepsDetails(tenant) {
		c.Detail = claim.Detail{Kept: true, Labels: rating.Labels{Session: e.Session, Tag: e.Tag}}
	}
	if price, ok := book.Of(p.event.Model, int64(p.event.OccurredAt)); ok {
		c.Price = claim.PriceRef{Pattern: price.Model, From: int64(price.EffectiveFrom)}
	}
	if out, err = outcomeOf(book, &c, p.before); err != nil {
		return out, 0, err
	}
	if p.event.Consume {
		q := requestOf(&p.event, tenant, &out.Charge)
		if at := int64(p.event.OccurredAt); at < now.Wall-MaxEventAge.Milliseconds() {
			q.Occurred = at // within a day, usage counts in the current period, as on nodes of version 0.1.0
		}
		if c.Effects, err = b.buckets.charge(now, q); err != nil {
			return out, 0, err
		}
	}
	if err := b.countEvent(now, tenant, &c, true); err != nil {
		return out, 0, errors.Join(err, b.buckets.applyAll(now, c.Effects, false))
	}
	if fresh {
		b.stageClaim(now, p.lookup.keys[0], c.Encode(), c.Detail, c.ForgetAt(), 0, true)
	} else if err := b.writeClaim(now, id, c.Encode(), c.Detail, c.ForgetAt()); err != nil {
		return out, 0, err
	}
	b.counters.usageEvents.Add(1)
	if !out.Priced {
		b.unpriced.Store(true)
		if p.event.InputTokens+p.event.OutputTokens > 0 || rating.CountsUnits(p.event.Model) {
			b.counters.usageUnpriced.Add(1)
		}
	}
	return out, b.flushes.nextFlush.Load(), nil
}

// sameEvent reports whether a claimed event is the one that is reported again. The caller found the claim by its ID.
func sameEvent(claimed rating.Event, e *rating.Event) bool {
	claimed.EventID, claimed.Session, claimed.Tag = e.EventID, e.Session, e.Tag
	if e.OccurredAt == 0 {
		claimed.OccurredAt = 0
	}
	return claimed == *e
}

// requestOf is the request for what a usage event takes from the limits of its agent.
func requestOf(e *rating.Event, tenant string, c *rating.Charge) *Request {
	q := &Request{
		Tenant: tenant, Agent: e.Agent, Session: e.Session,
		Tokens: int64(e.InputTokens+e.OutputTokens) * ratelimit.Token, Calls: int64(e.Requests) * ratelimit.Token,
		Money: min(int64(c.Total), hold.MaxAmount), Classes: hold.ClassesOf(&e.Usage),
	}
	if rating.CountsUnits(e.Model) {
		q.Calls = 0
	}
	return q
}

// outcomeOf returns the answer to an event under the price that its claim names. before is the usage that counts for tiers.
func outcomeOf(book *rating.Book, c *claim.Event, before rating.Usage) (out UsageOutcome, err error) {
	out.DedupeUntil = c.ForgetAt()
	out.Price, out.Priced = book.Version(c.Price.Pattern, c.Price.From)
	if out.Priced {
		out.Charge, err = out.Price.Rate(c.Event.Usage, before)
	}
	return out, err
}

// resolveEvent counts the own usage event or subtracts it, according to whether its claim wins.
func (b *billing) resolveEvent(now Instant, id claim.ID) error {
	claims, _, err := claimsOf(b.claimBook, id, claim.DecodeEvent)
	if err != nil {
		return err
	}
	own, wins := claim.Own(b.self, now.Wall, claims, b.members.former.has)
	if own == nil || own.Applied == wins {
		return nil
	}
	own.Applied = wins
	if err := b.countEvent(now, id.Tenant, own, wins); err != nil {
		return err
	}
	if err := b.buckets.applyAll(now, own.Effects, wins); err != nil {
		return err
	}
	b.counters.usageCorrected.Add(1)
	if err := b.writeClaim(now, id, own.Encode(), own.Detail, own.ForgetAt()); err != nil || !wins {
		return err
	}
	return b.rerateEvent(now, id) // its price may have been corrected while it did not count
}
