package billing

import (
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/errkind"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/commit"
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
	ErrTooLate = errkind.New(errkind.Unprocessable, "the event is too old")
	// ErrFuture reports an event that is to occur more than MaxEventAhead from now.
	ErrFuture = errkind.New(errkind.Unprocessable, "the event is in the future")
	// ErrEventConflict reports that the ID belongs to an event with other contents.
	ErrEventConflict = errkind.New(errkind.Conflict, "an event with this id and other contents was billed")
)

// Outcome is the result of a usage event.
type Outcome struct {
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
	takes *ratelimit.Request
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
	if b.Book(tenant).HasTiers() {
		p.before, err = b.usedBefore(tenant, &p.event)
	}
	return p, err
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

// Record is RecordUsage for a caller that changes something else in the same flush. An event with classes of usage that have
// prices of their own is billed in parts. Each part counts once, so a repeated call completes what an error has interrupted.
func (b *Ledger) Record(tx commit.Tx, tenant string, e *rating.Event, p *Prepared) (out Outcome, wait commit.Wait, err error) {
	book := b.Book(tenant)
	if !book.HasClasses() && e.Classes == (rating.Classes{}) {
		return b.recordPart(tx, tenant, e, p)
	}
	parts := book.Split(&p.event)
	main, reported := *p, *e
	main.event = parts[0].Event
	reported.Model, reported.Usage = main.event.Model, main.event.Usage
	out, wait, err = b.recordPart(tx, tenant, &reported, &main)
	if errors.Is(err, ErrEventConflict) { // it may have been billed as a whole, before there were prices for its classes
		reported.Model, reported.Usage = e.Model, e.Usage
		reported.Classes = rating.Classes{}
		main.event = reported
		out, wait, err = b.recordPart(tx, tenant, &reported, &main)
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
		err = b.addPart(tx, tenant, part, e.OccurredAt == 0, &out)
	}
	return out, wait, err
}

// addPart bills a part of an event, and adds it to the outcome of the event.
func (b *Ledger) addPart(tx commit.Tx, tenant string, part *rating.Part, undated bool, out *Outcome) error {
	reported := part.Event
	if undated {
		reported.OccurredAt = 0
	}
	p := Prepared{event: part.Event, lookup: claim.Lookup{ID: claim.ForEvent(tenant, part.EventID)}}
	of, _, err := b.recordPart(tx, tenant, &reported, &p)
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
	out.parts = append(out.parts, billedPart{p.lookup.ID, requestOf(&part.Event, tenant, &of.Charge)})
	return nil
}

// recordPart bills an event whose usage has one price. After an error nothing has changed.
func (b *Ledger) recordPart(tx commit.Tx, tenant string, e *rating.Event, p *Prepared) (out Outcome, wait commit.Wait, err error) {
	id := p.lookup.ID
	var all []*claim.Event
	fresh := b.claims.Unclaimed(tx, &p.lookup)
	if !fresh {
		if all, fresh, err = claim.Find(tx, b.claims, id, claim.DecodeEvent); err != nil {
			return out, commit.Wait{}, err
		}
	}
	book := b.Book(tenant)
	if claims := claim.Unexpired(tx.Now.Wall, all); len(claims) > 0 {
		first := claim.Winner(claims, b.claims.Gone(tx))
		if !sameEvent(first.Event, e) {
			b.stats.conflicts.Add(1)
			return out, commit.Wait{}, fmt.Errorf("event %q: %w", e.EventID, ErrEventConflict)
		}
		b.stats.duplicates.Add(1)
		out, err = outcomeOf(book, first, p.before)
		out.Duplicate = true
		return out, b.node.WaitForNext(), err
	}
	c := claim.Event{Header: claim.Header{Node: b.node.ID, At: b.node.Clock.Now(tx.Now.Wall), Applied: true}, Event: p.event}
	c.Expires = c.At.WallMS() + b.eventLife(tenant).Milliseconds()
	if b.keepsDetails(tenant) {
		c.Detail = claim.Detail{Kept: true, Labels: rating.Labels{Session: e.Session, Tag: e.Tag}}
	}
	if price, ok := book.Of(p.event.Model, int64(p.event.OccurredAt)); ok {
		c.Price = claim.PriceRef{Pattern: price.Model, From: int64(price.EffectiveFrom)}
	}
	if out, err = outcomeOf(book, &c, p.before); err != nil {
		return out, commit.Wait{}, err
	}
	if p.event.Consume {
		q := requestOf(&p.event, tenant, &out.Charge)
		if at := int64(p.event.OccurredAt); at < tx.Now.Wall-MaxEventAge.Milliseconds() {
			q.Occurred = at // within a day, usage counts in the current period, as on nodes of version 0.1.0
		}
		if c.Effects, err = b.buckets.Charge(tx, q); err != nil {
			return out, commit.Wait{}, err
		}
	}
	if err := b.countEvent(tx, tenant, &c, true); err != nil {
		return out, commit.Wait{}, errors.Join(err, b.buckets.Revert(tx.Now, c.Effects))
	}
	if fresh {
		err = b.claims.WriteFirst(tx, &p.lookup, c.Encode(), c.Detail, c.ForgetAt())
	} else {
		err = b.claims.Write(tx, id, c.Encode(), c.Detail, c.ForgetAt())
	}
	if err != nil {
		return out, commit.Wait{}, err
	}
	b.stats.events.Add(1)
	if !out.Priced {
		b.unpriced.Store(true)
		if p.event.InputTokens+p.event.OutputTokens > 0 || rating.CountsUnits(p.event.Model) {
			b.stats.unpriced.Add(1)
		}
	}
	return out, b.node.WaitForNext(), nil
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
func requestOf(e *rating.Event, tenant string, c *rating.Charge) *ratelimit.Request {
	q := &ratelimit.Request{
		Tenant: tenant, Agent: e.Agent, Session: e.Session, ModelName: e.Model,
		Tokens: int64(e.InputTokens+e.OutputTokens) * ratelimit.Token, Calls: int64(e.Requests) * ratelimit.Token,
		Money: min(int64(c.Total), hold.MaxAmount), Classes: hold.ClassesOf(&e.Usage),
	}
	if rating.CountsUnits(e.Model) {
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
