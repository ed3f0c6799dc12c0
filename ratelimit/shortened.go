package ratelimit

import (
	"slices"
	"time"
)

// A top-up belongs to the sum of one period, so an assignment that ends the period early would end
// the top-up, too. Instead, its unspent part counts in each later period that begins before the
// top-up's original end. The allowance counts as spent first.
//
// Suppose that March has an allowance of 1,000 and a top-up of 5,000, and that 3,000 are spent when a
// new billing day ends the period on 10 March. The period from 10 March gets 3,000 more.
//
// The assignment stores no amount: a top-up may arrive after it, calls may be settled later, and the
// new end may still be ahead. It only lists the periods, and each decision computes the amount.

// Shortened lists the periods since the first one that an assignment has shortened. It is immutable.
type Shortened struct {
	// Ended are the periods that had ended at the last assignment, the oldest first.
	Ended []EndedPeriod `json:"ended,omitempty"`
	// From is the start of the period after them, and Until the latest original end, in unix ms.
	From  int64 `json:"from"`
	Until int64 `json:"until"`
}

// EndedPeriod is a period with the terms at its end.
type EndedPeriod struct {
	Unit CalendarUnit `json:"unit"` // in the key of its sum
	// Start is in the key of its sum, and End is the start of the next period, in unix ms.
	Start    int64    `json:"start"`
	End      int64    `json:"end"`
	Capacity Quantity `json:"capacity,omitempty"`
	// Past are the periods that have carried something over to it.
	Past PastPeriods `json:"past,omitzero"`
}

// maxEnded bounds Shortened.Ended, and the periods that may follow those. The oldest period is
// dropped if an agent's billing day moves forward more often before a top-up ends.
const maxEnded = 12

func (sh *Shortened) isValid() bool {
	if sh == nil {
		return true
	}
	lacksUnit := func(p EndedPeriod) bool { return !slices.Contains(unitOrder, p.Unit) }
	return len(sh.Ended) <= maxEnded && !slices.ContainsFunc(sh.Ended, lacksUnit)
}

// Allowance returns what the period had without top-ups. spent has the consumption of each period
// of Past.
func (p *EndedPeriod) Allowance(unit Unit, spent *[MaxCarry]int64) int64 {
	var carry int64
	for i := MaxCarry - 1; i >= 0; i-- {
		carry = min(max(unit.Amount(p.Past[i].Capacity)+carry-spent[i], 0), unit.Amount(p.Past[i].Rollover))
	}
	return unit.Amount(p.Capacity) + carry
}

// endedBefore returns the periods whose top-ups may count in the period that begins at start.
func (s *LimitSpec) endedBefore(start int64) []EndedPeriod {
	sh := s.Shortened
	if sh == nil || start < sh.From || start >= sh.Until {
		return nil
	}
	list, b := slices.Clone(sh.Ended), newBudget(s)
	for at := sh.From; at < start; {
		if len(list) == 2*maxEnded {
			return nil // The list is damaged: no month has that many periods.
		}
		p := s.ended(b, at, s.Capacity, s.Rollover)
		list = append(list, p)
		at = p.End
	}
	return list
}

// shortenedAt returns the listed period of an instant, or nil. Late usage must count in the sum of
// that period, from which the unspent part of its top-ups is computed.
func (b *Budget) shortenedAt(wallMS int64) *EndedPeriod {
	if b.shortened == nil {
		return nil
	}
	for i := range b.shortened.Shortened.Ended {
		if p := &b.shortened.Shortened.Ended[i]; p.Start <= wallMS && wallMS < p.End && p.Unit[0] == b.Unit() {
			return p
		}
	}
	return nil
}

// ended describes the period of an instant, if it ends with an allowance and a rollover.
func (s *LimitSpec) ended(b *Budget, wallMS int64, capacity, rollover Quantity) EndedPeriod {
	at := time.UnixMilli(wallMS)
	p := EndedPeriod{Unit: runningSum(s, at).Unit, Capacity: capacity}
	p.Start, p.End = b.bounds(wallMS)
	if rollover == 0 {
		return p
	}
	p.Past = s.pastAt(p.Start, at)
	for i := range p.Past {
		p.Past[i].Capacity = min(p.Past[i].Capacity, capacity)
		p.Past[i].Rollover = min(p.Past[i].Rollover, rollover)
	}
	return p
}

// resumes reports whether an agent returns within the period in which it has left a limit. A parked
// limit has no capacity. earlier may be nil.
func (ch *Change) resumes(earlier *LimitSpec) bool {
	return earlier != nil && (earlier.Capacity == 0 || ch.Now.UnixMilli() < ch.Replaced.LeftUntil)
}

// continueTopUps sets Shortened for a limit that has its new periods. earlier may be nil.
//
// If the agent resumes its period, the larger of both allowances counts as spent first. Otherwise,
// what it has used of a paid plan would be taken from its top-ups once the free plan has applied.
func (s *LimitSpec) continueTopUps(earlier *LimitSpec, resumes bool, now time.Time) {
	s.Shortened = nil
	if s.Window == nil || earlier == nil || earlier.Window == nil {
		return
	}
	was, is := runningSum(earlier, now), runningSum(s, now)
	next := Shortened{Ended: earlier.endedBefore(was.Start), From: is.Start}
	if earlier.Shortened != nil {
		next.Until = earlier.Shortened.Until
	}
	switch {
	case s.hasShorterWindow(earlier): // The longer period is parked with its top-ups.
		next.Until = min(next.Until, is.End)
	case is.Start != was.Start || is.Unit != was.Unit:
		capacity, rollover := earlier.Capacity, earlier.Rollover
		if resumes {
			capacity, rollover = max(capacity, s.Capacity), max(rollover, s.Rollover)
		}
		p := earlier.ended(newBudget(earlier), now.UnixMilli(), capacity, rollover)
		p.End = is.Start
		next.Ended = append(next.Ended, p)
		next.Until = max(next.Until, was.End)
	case is.End < was.End:
		next.Until = max(next.Until, was.End)
	}
	next.Ended = next.Ended[max(len(next.Ended)-maxEnded, 0):]
	hasEffect := next.Until > is.End || len(next.Ended) > 0 && next.Until > is.Start
	if hasEffect {
		s.Shortened = &next
	}
}

// continueTopUpsAfterEdit is continueTopUps for an edit of the policy. Top-ups that an assignment has
// carried over still count. The edit itself carries none over: as for the agents without an
// assignment, a top-up ends with its period, wherever the edit has moved that end.
func (s *LimitSpec) continueTopUpsAfterEdit(earlier *LimitSpec, now time.Time) {
	s.Shortened = nil
	if earlier.Shortened == nil {
		return
	}
	s.continueTopUps(earlier, false, now)
	if s.Shortened != nil {
		s.Shortened.Until = min(s.Shortened.Until, earlier.Shortened.Until)
	}
}
