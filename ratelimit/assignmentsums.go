package ratelimit

import (
	"slices"
	"time"
)

// An agent that changes its policy keeps what it has used, like the agents of an edited policy; see
// Continued. Two things differ. Equal names in two policies need not count the same. And a customer
// can change back and forth at will, so a budget that the next policy lacks must not be forgotten.

// Sum is where a limit goes on counting for one agent.
type Sum struct {
	Continued
	// Since replaces Terms.Since, in unix ms: periods before the assignment carry nothing over.
	Since int64 `json:"since,omitempty"`
}

func (s Sum) isValid() bool {
	hasPeriod := Window{Unit: s.Unit}.Validate() == nil
	return validLimitName(s.Key) && (s.End == 0 && s.Start == 0 || hasPeriod)
}

func sumOf(s *LimitSpec) Sum {
	sum := Sum{Continued: s.Continued}
	sum.Key = s.key()
	if !s.Since.IsZero() {
		sum.Since = s.Since.UnixMilli()
	}
	return sum
}

func (s *LimitSpec) setSum(sum Sum) {
	s.Continued = sum.Continued
	if sum.Since != 0 {
		s.Since = time.UnixMilli(sum.Since).UTC()
	}
}

// Parked is a budget that an agent has left before the end of its period.
type Parked struct {
	Limit LimitSpec `json:"limit"` // only what it counts, and its window
	Sum   Sum       `json:"sum"`
	Until int64     `json:"until"` // unix ms
}

func (p *Parked) isValid() bool {
	return p.Sum.isValid() && p.Limit.isBudget() && (p.Limit.Window == nil || p.Limit.Window.Validate() == nil)
}

// maxParked bounds the size of an assignment.
const maxParked = MaxLimits

// hasOwnSum is false for a shared limit, and for the agent's own bucket, whose key never changes.
func (s *LimitSpec) hasOwnSum() bool {
	return s.Scope != ScopeGroup && (s.Name != CapacityName || s.Window != nil)
}

// applySums gives the limits of a policy the agent's sums. A limit that the policy has gained since
// the assignment may have the key of such a sum, and then gets another one.
func (a *Assignment) applySums(limits []LimitSpec) {
	taken := make(map[string]bool)
	var others []*LimitSpec
	for i := range limits {
		s := &limits[i]
		if !s.hasOwnSum() {
			continue
		}
		if sum, found := a.Sums[s.key()]; found {
			s.setSum(sum)
			taken[sum.Key] = true
		} else {
			others = append(others, s)
		}
	}
	for _, s := range others {
		s.takeFreeKey(taken)
	}
}

func (s *LimitSpec) takeFreeKey(taken map[string]bool) {
	key := s.key()
	for n := 2; taken[s.key()]; n++ {
		s.Continued.Key = numbered(key, n)
	}
	taken[s.key()] = true
}

// Continue makes a new assignment of p go on with the sums of before, the policy as it has applied
// to the agent so far. parked are the budgets of the assignment that it replaces.
func (a *Assignment) Continue(p, before *Policy, parked []Parked, now time.Time) {
	lacksSum := func(s LimitSpec) bool { return !s.hasOwnSum() }
	limits := slices.DeleteFunc(a.limitsIn(p), lacksSum)
	had := slices.DeleteFunc(before.allLimits(), lacksSum)
	for _, budget := range parked {
		if budget.Until > now.UnixMilli() {
			budget.Limit.setSum(budget.Sum)
			had = append(had, budget.Limit)
		}
	}
	usual := slices.Clone(limits)
	earlier := pair(limits, had, acrossPolicies)
	continueSums(limits, earlier, had, now)

	a.Sums = make(map[string]Sum)
	for i := range limits {
		if !a.Ended {
			limits[i].beginRollover(earlier[i], now)
		}
		if sum := sumOf(&limits[i]); sum != sumOf(&usual[i]) {
			a.Sums[usual[i].key()] = sum
		}
	}
	for j := range had {
		i := slices.Index(earlier, &had[j])
		goesOn := i >= 0 && !limits[i].hasShorterWindow(&had[j])
		if had[j].isBudget() && !goesOn && len(a.Parked) < maxParked {
			a.Parked = append(a.Parked, park(&had[j], now))
		}
	}
}

// acrossPolicies are the ways to pair the limits of two policies, the closest first.
var acrossPolicies = []func(s, e *LimitSpec) bool{
	func(s, e *LimitSpec) bool { return s.countsLike(e) && s.hasPeriodOf(e) && s.Name == e.Name },
	func(s, e *LimitSpec) bool { return s.countsLike(e) && s.hasPeriodOf(e) && s.Shadow == e.Shadow },
	func(s, e *LimitSpec) bool { return s.countsLike(e) && s.hasPeriodOf(e) },
	func(s, e *LimitSpec) bool { return s.countsLike(e) && s.Name == e.Name },
	(*LimitSpec).countsLike,
}

// continueSums gives each limit the sum of its earlier one. A limit without one gets a key under
// which no limit of had has counted, and its element of earlier is nil afterwards.
func continueSums(limits []LimitSpec, earlier []*LimitSpec, had []LimitSpec, now time.Time) {
	taken := make(map[string]bool)
	// A parked month and a day can have one key. The month keeps it, because it has more to lose.
	for i, e := range earlier {
		for j, rival := range earlier {
			isRival := e != nil && rival != nil && i != j && rival.key() == e.key()
			if isRival && !rival.hasShorterWindow(e) {
				earlier[i] = nil
			}
		}
		if earlier[i] != nil {
			limits[i].Continued = Continued{} // A period that the policy continues is not this agent's.
			limits[i].Continued = continuePeriod(&limits[i], e, now)
			limits[i].Continued.Key = e.key()
		}
	}
	for i := range had {
		taken[had[i].key()] = true
	}
	for i, e := range earlier {
		if e == nil {
			limits[i].takeFreeKey(taken)
		}
	}
}

func (s *LimitSpec) hasShorterWindow(e *LimitSpec) bool {
	if s.Window == nil || e.Window == nil {
		return false
	}
	return slices.Index(unitOrder, s.Window.Unit) < slices.Index(unitOrder, e.Window.Unit)
}

// beginRollover keeps the periods under another policy from carrying this limit's amount over.
func (s *LimitSpec) beginRollover(earlier *LimitSpec, now time.Time) {
	switch {
	case s.Rollover == 0:
	case earlier != nil && !earlier.Since.IsZero():
		s.Since = earlier.Since
	default:
		start, _ := newBudget(s).bounds(now.UnixMilli())
		s.Since = time.UnixMilli(start)
	}
}

func park(s *LimitSpec, now time.Time) Parked {
	_, end := newBudget(s).bounds(now.UnixMilli())
	kind := LimitSpec{Name: s.Name, Unit: s.Unit, Scope: s.Scope, Prepaid: s.Prepaid, Models: s.Models}
	kind.Window = s.Window
	return Parked{Limit: kind, Sum: sumOf(s), Until: end}
}

// AfterEdit returns the assignment that keeps the agent's running periods when an edit of its policy
// changes a window. It returns nil if the assignment can stay as it is.
func (a *Assignment) AfterEdit(was, is *Policy, now time.Time) *Assignment {
	if len(a.Sums) == 0 && a.MonthStart == 0 || !changesWindow(was, is) {
		return nil
	}
	next := &Assignment{Policy: a.Policy, Ended: a.Ended, Amounts: a.Amounts, MonthStart: a.MonthStart}
	next.Continue(is, new(a.Apply(was)), a.Parked, now)
	return next
}

func changesWindow(was, is *Policy) bool {
	for _, s := range is.allLimits() {
		for _, e := range was.allLimits() {
			areBudgets := s.Window != nil && e.Window != nil
			if areBudgets && s.key() == e.key() && *s.Window != *e.Window {
				return true
			}
		}
	}
	return false
}
