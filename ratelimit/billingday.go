package ratelimit

import "time"

// A sum does not know when its usage happened, so a change of the billing day can only choose the
// end of the running sum.

// periodAfterChange returns how the running sum of the earlier limit goes on under an assignment.
// formerDay is the MonthStart of the assignment that it replaces.
func (a *Assignment) periodAfterChange(s, earlier *LimitSpec, formerDay int, now time.Time) Continued {
	usual := continuePeriod(s, earlier, now)
	if a.MonthStart == formerDay || !hasOwnMonth(*s) {
		return usual
	}
	c := runningSum(earlier, now)
	next := newBudget(s)
	switch {
	case a.MonthStart != 0:
		// A webhook may arrive on the day after the payment.
		year, month, day := now.In(next.Zone()).Date()
		yesterday := time.Date(year, month, day-1, 0, 0, 0, 0, next.Zone()).UnixMilli()
		_, c.End = next.bounds(yesterday - 1)
		if c.Unit != Monthly && c.End <= c.Start {
			return Continued{} // No month has counted under the key of this one.
		}
		_, c.End = next.bounds(max(yesterday-1, c.Start))
	case !hasOwnMonth(*earlier):
		return usual
	}
	c.Due = c.End
	if start, end := next.bounds(c.Start); c.Unit == Monthly && c.Start == start && c.End == end {
		return Continued{}
	}
	return c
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
