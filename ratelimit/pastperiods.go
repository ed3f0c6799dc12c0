package ratelimit

import "time"

// PastPeriod is a period that ended before an agent changed its policy. It has the terms at its end,
// and no balance: a balance would miss late usage, and no two agents could share their assignment.
type PastPeriod struct {
	Start    int64    `json:"start,omitempty"` // unix ms
	End      int64    `json:"end,omitempty"`
	Capacity Quantity `json:"capacity,omitempty"`
	Rollover Quantity `json:"rollover,omitempty"`
}

// PastPeriods are the periods that may still carry something over, the latest first.
type PastPeriods [MaxCarry]PastPeriod

// at returns the period of an instant, or nil. The receiver may be nil.
func (past *PastPeriods) at(wallMS int64) *PastPeriod {
	for i := 0; past != nil && i < len(past); i++ {
		if p := &past[i]; p.Start <= wallMS && wallMS < p.End {
			return p
		}
	}
	return nil
}

// pastAt returns the periods of a budget that carry something over to the one that begins at start.
// A new billing day can set that start within the period that runs now.
func (s *LimitSpec) pastAt(start int64, now time.Time) (past PastPeriods) {
	b := newBudget(s)
	running, _ := b.bounds(now.UnixMilli())
	if start < running {
		return past
	}
	for i := range past {
		p := PastPeriod{End: start, Capacity: s.Capacity, Rollover: s.Rollover}
		var carries bool
		p.Start, carries = b.periodBefore(start)
		if known := s.Past.at(p.Start); known != nil {
			p = *known
		}
		if !carries || p.Rollover == 0 {
			break
		}
		past[i] = p
		start = p.Start
	}
	return past
}

// continueRollover lets a limit carry over what its earlier form would have, and no more. A limit
// without rollover passes those periods on, because the agent may return. earlier may be nil.
func (s *LimitSpec) continueRollover(earlier *LimitSpec, now time.Time) {
	if s.Window == nil {
		return
	}
	start, _ := newBudget(s).bounds(now.UnixMilli())
	var past PastPeriods
	if earlier != nil && s.hasPeriodOf(earlier) {
		past = earlier.pastAt(start, now)
		// Release 0.8.0 has parked only the date.
		if earlier.Rollover == 0 && earlier.Past == nil && !earlier.Since.IsZero() && s.Rollover > 0 {
			s.Since = earlier.Since
			return
		}
	}
	if past != s.pastAt(start, now) {
		s.setPast(past, start)
	}
}

// setPast makes some periods the only ones that carry over to the period that begins at start.
func (s *LimitSpec) setPast(past PastPeriods, start int64) {
	s.Past = nil
	for _, p := range past {
		if p.End != 0 {
			s.Past = &past
			start = p.Start
		}
	}
	s.Since = time.Time{}
	if s.Rollover > 0 {
		s.Since = time.UnixMilli(start)
	}
}
