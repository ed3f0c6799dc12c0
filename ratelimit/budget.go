package ratelimit

import (
	"math"
	"sync/atomic"
	"time"
)

// MaxCarry is the number of earlier periods whose unused amounts add up.
const MaxCarry = 3

// Budget is a limit per calendar period. Each period has a consumption sum under a key of its own, so that a new period starts at zero
// and late rows count in their own period. A prepaid balance is a budget with one period, which never ends.
//
// All instants are unix milliseconds of the wall clock.
type Budget struct {
	calendar  Calendar
	prepaid   bool
	perRun    bool
	continued Continued
	rollover  int64 // µ
	since     int64 // periods before it carry nothing over
	past      *PastPeriods
	unit      Unit       // of the amounts in past
	shortened *LimitSpec // nil unless the limit has Shortened
	now       atomic.Pointer[Period]
	lookedUp  atomic.Pointer[Period] // the last result of PeriodAt
}

// Period is one period of a budget.
type Period struct {
	Start, End int64 // unix ms: Start ≤ t < End
	// Before are the beginnings of the earlier periods that may carry something over, the latest first.
	Before [MaxCarry]int64
	Carry  int // how many of Before there are
	// Ended are the earlier periods whose top-ups may outlast them, the oldest first; see Shortened.
	Ended []EndedPeriod

	isOfRun bool // Before has the previous day, which counts, too
}

// The period of prepaid balances, in unix ms. Its sum has the key of a month that begins in the first second of 1970.
const (
	prepaidStart = 1000
	prepaidEnd   = 1 << 52
)

// prepaidPause is the time after which a call that a prepaid balance has denied may ask again: a top-up can come at any time.
const prepaidPause = 30 * time.Second

// Endless reports whether the period is that of a prepaid balance.
func (p *Period) Endless() bool { return p.End == prepaidEnd }

// Wait is the time after which an exhausted budget may allow a call again.
func (p *Period) Wait(wallMS int64) time.Duration {
	if p.Endless() {
		return prepaidPause
	}
	if p.isOfRun {
		return runPause
	}
	return time.Duration(max(p.End-wallMS, 1)) * time.Millisecond
}

// newBudget compiles a limit that has a window or is prepaid.
func newBudget(s *LimitSpec) *Budget {
	if s.Prepaid {
		return &Budget{calendar: Window{Unit: Monthly}.Calendar(time.UTC), prepaid: true}
	}
	zone, err := s.Window.Location()
	if err != nil {
		zone = time.UTC // the node that stored the policy knew the zone; if this machine does not, UTC is better than no limit
	}
	b := &Budget{calendar: s.Window.Calendar(zone), continued: s.Continued, rollover: s.Unit.Amount(s.Rollover)}
	b.past, b.unit, b.perRun = s.Past, s.Unit, s.PerRun
	if s.Shortened != nil {
		b.shortened = new(*s)
	}
	if !s.Since.IsZero() {
		b.since = s.Since.UnixMilli()
	}
	return b
}

// Prepaid reports whether the budget is a balance without periods.
func (b *Budget) Prepaid() bool { return b.prepaid }

// WasShortened reports whether a period of the budget may have Ended.
func (b *Budget) WasShortened() bool { return b.shortened != nil }

// Every is the unit of the window. It has no meaning for a prepaid balance.
func (b *Budget) Every() CalendarUnit { return b.calendar.window.Unit }

// Unit is the letter of the window's unit in keys.
func (b *Budget) Unit() byte { return b.calendar.window.Unit[0] }

// UnitAt is the letter in the key of the sum that begins at an instant. A sum that an edited window continues keeps its own.
func (b *Budget) UnitAt(startMS int64) byte {
	if c := &b.continued; c.Start <= startMS && startMS < c.End {
		return c.Unit[0]
	}
	return b.Unit()
}

// Has reports whether the sum with a unit and a start in its key belongs to the budget.
func (b *Budget) Has(unit byte, startMS int64) bool {
	return unit == b.UnitAt(startMS) && b.prepaid == (startMS == prepaidStart)
}

// Rollover returns the largest amount that one period carries over to the next.
func (b *Budget) Rollover() int64 { return b.rollover }

// Rolls reports whether unused amounts carry over to the next period.
func (b *Budget) Rolls() bool { return b.rollover > 0 }

// periodSlack is how long before its start, in ms, an instant still belongs to a period that has
// begun. Concurrent calls read the clock in any order, and time servers make small steps.
const periodSlack = 10 * 60 * 1000

// Period returns the period of the present instant. A period that has begun goes on if the clock
// goes back a little. After a larger correction, the earlier period returns with its sum.
func (b *Budget) Period(wallMS int64) *Period {
	p := b.now.Load()
	if p != nil && wallMS < p.End && wallMS >= p.Start-periodSlack {
		return p
	}
	next := b.PeriodAt(wallMS)
	for p == nil || p.Start < next.Start || wallMS < p.Start-periodSlack {
		if b.now.CompareAndSwap(p, next) {
			return next
		}
		p = b.now.Load()
	}
	return p
}

// PeriodAt returns the period of any instant, also of a past one. It has no effect on Period.
func (b *Budget) PeriodAt(wallMS int64) *Period {
	p := b.lookedUp.Load()
	if p == nil || wallMS < p.Start || wallMS >= p.End {
		p = b.newPeriod(wallMS)
		b.lookedUp.Store(p)
	}
	return p
}

func (b *Budget) newPeriod(wallMS int64) *Period {
	p := new(Period)
	p.Start, p.End = b.bounds(wallMS)
	if b.shortened != nil {
		p.Ended = b.shortened.endedBefore(p.Start)
	}
	if b.perRun {
		p.Before[0], _ = b.bounds(p.Start - 1)
		p.Carry, p.isOfRun = 1, true
	}
	if !b.Rolls() {
		return p
	}
	for at := p.Start; p.Carry < MaxCarry; p.Carry++ {
		before, carries := b.periodBefore(at)
		if !carries {
			break
		}
		p.Before[p.Carry], at = before, before
	}
	return p
}

// periodBefore returns the start of the period before an instant, and whether it may carry anything over.
func (b *Budget) periodBefore(wallMS int64) (start int64, carries bool) {
	start, _ = b.bounds(wallMS - 1)
	// The sums of an earlier window have other keys. Under the keys of this one they would look unused.
	hasKnownKey := b.past.at(start) != nil || start >= max(b.continued.Start, 0)
	return start, hasKnownKey && wallMS > b.since && b.UnitAt(start) == b.Unit()
}

// bounds returns the start and the end of the period of an instant. A continued sum shortens the periods next to it.
func (b *Budget) bounds(wallMS int64) (start, end int64) {
	c := &b.continued
	switch {
	case b.prepaid:
		return prepaidStart, prepaidEnd
	case c.Start <= wallMS && wallMS < c.End:
		return c.Start, c.End
	}
	if p := b.past.at(wallMS); p != nil {
		return p.Start, p.End
	}
	if p := b.shortenedAt(wallMS); p != nil {
		return p.Start, p.End
	}
	from, to := b.calendar.Period(time.UnixMilli(wallMS))
	start, end = from.UnixMilli(), to.UnixMilli()
	switch {
	case c.End == 0:
	case wallMS < c.Start:
		end = min(end, c.Start)
	default:
		start = max(start, c.End)
	}
	return start, end
}

// Left is the remainder of the limit after spent was consumed in the period, and before[i] in the period that began at Before[i]. Each
// of those carries its remainder over to the next, up to the rollover. A run instead lacks what it has spent on the previous day.
func (b *Budget) Left(limit int64, p *Period, spent int64, before *[MaxCarry]int64) int64 {
	if b.perRun {
		return limit - before[0] - spent
	}
	return limit + b.carry(limit, p, before) - spent
}

func (b *Budget) carry(limit int64, p *Period, before *[MaxCarry]int64) (carry int64) {
	for i := p.Carry - 1; i >= 0; i-- {
		size, most := limit, b.rollover
		if was := b.past.at(p.Before[i]); was != nil { // never more, because strict rights follow the present size
			size = min(size, b.unit.Amount(was.Capacity))
			most = min(most, b.unit.Amount(was.Rollover))
		}
		carry = min(max(size+carry-before[i], 0), most)
	}
	return carry
}

// Most is the largest amount that a call can ever take of a limit. A top-up can raise a prepaid balance to any amount.
func (b *Budget) Most(limit int64) int64 {
	if b.prepaid {
		return math.MaxInt64
	}
	return limit + b.rollover
}

// Closed reports whether the sum of the period that began at an instant can be deleted: the period carries nothing over any more, and
// no late row can arrive.
func (b *Budget) Closed(startMS, wallMS int64) bool {
	at := startMS
	for range MaxCarry + 1 {
		_, at = b.bounds(at)
	}
	return wallMS >= max(at+dayMS*2, startMS+keepPeriods(b.Unit()))
}

const dayMS = 24 * 60 * 60 * 1000

// keepPeriods is the minimum time for which the periods of a unit are kept, from their beginning.
func keepPeriods(unit byte) int64 {
	switch unit {
	case 'h':
		return 3 * dayMS
	case 'd', 'w':
		return 42 * dayMS
	}
	return 165 * dayMS
}

// ClosedUnit is Closed for a period whose limit is not known any more. A prepaid balance stays, since its limit may return.
func ClosedUnit(unit byte, startMS, wallMS int64) bool {
	return startMS != prepaidStart && wallMS >= startMS+keepPeriods(unit)
}

// Spent is consumed less refunded, saturating.
func Spent(consumedHi, consumed, refundedHi, refunded uint64) int64 {
	switch {
	case consumedHi < refundedHi, consumedHi == refundedHi && consumed <= refunded:
		return 0 // what is given back may arrive before what was taken
	case consumedHi > refundedHi && consumed >= refunded, consumedHi > refundedHi+1:
		return math.MaxInt64
	}
	return int64(min(consumed-refunded, math.MaxInt64))
}

// Zone is the time zone of the periods.
func (b *Budget) Zone() *time.Location { return b.calendar.zone }
