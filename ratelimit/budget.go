package ratelimit

import (
	"math"
	"sync/atomic"
	"time"
)

// MaxCarry is the number of earlier periods whose unused amounts add up.
const MaxCarry = 3

// Budget is a limit per calendar period. Each period has a consumption sum under a key of its own, so that a new period starts at zero
// and late rows count in their own period.
//
// All instants are unix milliseconds of the wall clock.
type Budget struct {
	calendar Calendar
	rollover int64 // µ
	since    int64 // periods before it carry nothing over
	now      atomic.Pointer[Period]
}

// Period is one period of a budget.
type Period struct {
	Start, End int64 // unix ms: Start ≤ t < End
	// Before are the beginnings of the earlier periods that may carry something over, the latest first.
	Before [MaxCarry]int64
	Carry  int // how many of Before there are
}

// newBudget compiles the terms of a limit that has a window.
func newBudget(t *Terms, unit Unit) (*Budget, error) {
	zone, err := t.Window.Location()
	if err != nil {
		return nil, err
	}
	b := &Budget{calendar: t.Window.Calendar(zone), rollover: unit.Amount(t.Rollover)}
	if !t.Since.IsZero() {
		b.since = t.Since.UnixMilli()
	}
	return b, nil
}

// Unit is the letter of the window's unit in keys.
func (b *Budget) Unit() byte { return b.calendar.window.Unit[0] }

// Rolls reports whether unused amounts carry over to the next period.
func (b *Budget) Rolls() bool { return b.rollover > 0 }

// Period returns the period of an instant. It never goes back: when the clock
// does, the period that began last goes on.
func (b *Budget) Period(wallMS int64) *Period {
	p := b.now.Load()
	if p != nil && wallMS < p.End {
		return p
	}
	next := b.PeriodAt(wallMS)
	for p == nil || p.Start < next.Start {
		if b.now.CompareAndSwap(p, next) {
			return next
		}
		p = b.now.Load()
	}
	return p
}

// PeriodAt returns the period of any instant, also of a past one.
func (b *Budget) PeriodAt(wallMS int64) *Period {
	start, end := b.calendar.Period(time.UnixMilli(wallMS))
	p := &Period{Start: start.UnixMilli(), End: end.UnixMilli()}
	if !b.Rolls() {
		return p
	}
	for at := start; p.Carry < MaxCarry; p.Carry++ {
		before, until := b.calendar.Period(at.Add(-time.Millisecond))
		if until.UnixMilli() <= b.since || before.Unix() < 0 {
			break
		}
		p.Before[p.Carry] = before.UnixMilli()
		at = before
	}
	return p
}

// Left is the remainder of the limit after spent was consumed in the period, and before[i] in the period that began at Before[i]. Each
// of those carries its remainder over to the next, up to the rollover.
func (b *Budget) Left(limit int64, p *Period, spent int64, before *[MaxCarry]int64) int64 {
	return limit + b.carry(limit, p, before) - spent
}

func (b *Budget) carry(limit int64, p *Period, before *[MaxCarry]int64) (carry int64) {
	for i := p.Carry - 1; i >= 0; i-- {
		carry = min(max(limit+carry-before[i], 0), b.rollover)
	}
	return carry
}

// Most is the largest amount that a call can ever take of a limit.
func (b *Budget) Most(limit int64) int64 { return limit + b.rollover }

// Closed reports whether the sum of the period that began at an instant can be deleted: the period carries nothing over any more, and
// no late row can arrive.
func (b *Budget) Closed(startMS, wallMS int64) bool {
	at := time.UnixMilli(startMS)
	for range MaxCarry + 1 {
		_, at = b.calendar.Period(at)
	}
	return wallMS >= max(at.UnixMilli()+dayMS*2, startMS+keepPeriods(b.Unit()))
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

// ClosedUnit is Closed for a period whose limit is not known any more.
func ClosedUnit(unit byte, startMS, wallMS int64) bool {
	return wallMS >= startMS+keepPeriods(unit)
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
