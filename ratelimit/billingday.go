package ratelimit

import (
	"slices"
	"time"
)

// A sum does not know when its usage happened, so a change of the billing day can only choose the
// end of the running sum. An earlier end grants the next budget earlier, so it needs a reason:
//
//   - The assignment states the date on which the paid period began. Nothing is guessed then.
//   - Without a date, a new billing day counts from yesterday on, since a webhook may be a day late.
//   - A customer who returns renews no later than without its new day. Suppose that its month ends
//     on 10 March, and that it returns on the 7th with the day 5. It would otherwise wait until April.

// periodAfterChange returns how the running sum of the earlier limit goes on under an assignment.
// plain is s without the billing day.
func (a *Assignment) periodAfterChange(s *LimitSpec, plain LimitSpec, earlier *LimitSpec, ch *Change) Continued {
	usual := continuePeriod(s, earlier, ch.Now)
	if a.MonthStart == ch.Replaced.MonthStart || !hasOwnMonth(*s) {
		return usual
	}
	c := runningSum(earlier, ch.Now)
	next := newBudget(s)
	hasDate := !ch.PeriodStart.IsZero()
	switch {
	case hasDate && hasOwnMonth(*earlier): // Only endPeriodOn moves the end.
	case hasDate:
		var start int64
		if start, c.End = next.bounds(ch.Now.UnixMilli()); c.Unit != Monthly && start <= c.Start {
			return Continued{} // No month has counted under the key of this one.
		}
	case a.MonthStart != 0:
		year, month, day := ch.Now.In(next.Zone()).Date()
		yesterday := time.Date(year, month, day-1, 0, 0, 0, 0, next.Zone()).UnixMilli()
		if _, end := next.bounds(yesterday - 1); c.Unit != Monthly && end <= c.Start {
			return Continued{} // as above
		}
		_, c.End = next.bounds(max(yesterday-1, c.Start))
		if ch.Replaced.Ended {
			c.End = min(c.End, renewalWithoutDay(plain, earlier, ch.Now))
		}
	case !hasOwnMonth(*earlier):
		return usual
	}
	return s.withEnd(c)
}

// renewalWithoutDay returns when a monthly limit would renew if the agent had no new billing day.
func renewalWithoutDay(plain LimitSpec, earlier *LimitSpec, now time.Time) int64 {
	if hasOwnMonth(*earlier) {
		return runningSum(earlier, now).End
	}
	plain.Continued = continuePeriod(&plain, earlier, now)
	return runningSum(&plain, now).End
}

// withEnd returns what a monthly limit must store so that its running sum has the bounds of c.
func (s *LimitSpec) withEnd(c Continued) Continued {
	c.Due = c.End
	calendar := newBudget(s).calendar
	start, end := calendar.Period(time.UnixMilli(c.Start))
	if c.Unit == Monthly && c.Start == start.UnixMilli() && c.End == end.UnixMilli() {
		return Continued{}
	}
	return c
}

// endPeriodOn ends the running sum of a monthly limit on a date, if the sum began earlier. It reports
// whether it has changed the limit. The date is in the limit's zone, and may be zero.
func (s *LimitSpec) endPeriodOn(date, now time.Time) bool {
	if date.IsZero() || !hasOwnMonth(*s) {
		return false
	}
	window, calendar := *s.Window, newBudget(s).calendar
	window.Anchor.Day = date.Day()
	evening := time.Date(date.Year(), date.Month(), date.Day(), 23, 59, 59, 0, calendar.zone)
	began, _ := window.Calendar(calendar.zone).Period(evening)
	c, key := runningSum(s, now), s.Continued.Key
	if began.UnixMilli() <= c.Start || began.UnixMilli() >= c.End {
		return false
	}
	// If the billing day has come since the date, the days between them would be an unused period,
	// which could carry a whole allowance over.
	billingDay, _ := calendar.Period(now)
	c.End = max(began.UnixMilli(), billingDay.UnixMilli())
	s.Continued = s.withEnd(c)
	s.Continued.Key = key
	return true
}

// EndsPeriod reports whether PeriodStart ends a running period of Before.
func (ch *Change) EndsPeriod() bool {
	return slices.ContainsFunc(ch.Before.allLimits(), func(s LimitSpec) bool { return s.endPeriodOn(ch.PeriodStart, ch.Now) })
}

// endOfMonths returns the latest end of the running monthly budgets among some limits, or 0.
func endOfMonths(limits []LimitSpec, now time.Time) (end int64) {
	for i := range limits {
		if hasOwnMonth(limits[i]) {
			end = max(end, runningSum(&limits[i], now).End)
		}
	}
	return end
}

// runningSum returns the bounds of the sum in which a budget counts now, and the unit in its key.
func runningSum(s *LimitSpec, now time.Time) Continued {
	c := Continued{Unit: s.Window.Unit}
	c.Start, c.End = newBudget(s).bounds(now.UnixMilli())
	if c.Start == s.Continued.Start {
		c.Unit = s.Continued.Unit
	}
	return c
}
