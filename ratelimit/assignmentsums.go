package ratelimit

import (
	"maps"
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
	// Past replaces Terms.Past.
	Past PastPeriods `json:"past,omitzero"`
	// Credit is the starting amount that a prepaid limit has had under an earlier policy.
	Credit Override `json:"credit,omitzero"`
}

func (s Sum) isValid() bool {
	hasPeriod := Window{Unit: s.Unit}.Validate() == nil
	isPlausible := s.Credit.Amount <= maxBudgetOf(s.Credit.Unit)
	return isPlausible && validLimitName(s.Key) && (s.End == 0 && s.Start == 0 || hasPeriod)
}

func sumOf(s *LimitSpec) Sum {
	sum := Sum{Continued: s.Continued}
	sum.Key = s.key()
	if !s.Since.IsZero() {
		sum.Since = s.Since.UnixMilli()
	}
	if s.Past != nil {
		sum.Past = *s.Past
	}
	return sum
}

func (s *LimitSpec) setSum(sum Sum) {
	s.Continued = sum.Continued
	if sum.Since != 0 {
		s.Since = time.UnixMilli(sum.Since).UTC()
	}
	if sum.Past != (PastPeriods{}) {
		s.Past = new(sum.Past)
	}
	if s.Prepaid && s.Unit == sum.Credit.Unit {
		s.Capacity = max(s.Capacity, sum.Credit.Amount)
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
// to the agent so far. replaced is the agent's present assignment, or nil.
func (a *Assignment) Continue(p, before *Policy, replaced *Assignment, now time.Time) {
	if replaced == nil {
		replaced = new(Assignment)
	}
	lacksSum := func(s LimitSpec) bool { return !s.hasOwnSum() }
	limits := slices.DeleteFunc(a.limitsIn(p), lacksSum)
	had := slices.DeleteFunc(before.allLimits(), lacksSum)
	for _, budget := range replaced.Parked {
		if budget.Until > now.UnixMilli() {
			budget.Limit.setSum(budget.Sum)
			had = append(had, budget.Limit)
		}
	}
	usual := slices.Clone(limits)
	earlier := pair(limits, had, acrossPolicies)
	a.continueSums(limits, earlier, had, replaced.MonthStart, now)

	a.Sums = make(map[string]Sum)
	for i := range limits {
		limits[i].continueRollover(earlier[i], now)
		sum := sumOf(&limits[i])
		sum.Credit = a.keptCredit(&usual[i], earlier[i], replaced)
		if sum != sumOf(&usual[i]) {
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

// keptCredit returns the starting amount of the earlier limit if a prepaid limit has a smaller one.
// The agent may have spent that amount, and would otherwise repay it from its purchases. Stating an
// own amount, or withdrawing it under the same policy, is meant to change the balance.
func (a *Assignment) keptCredit(s, earlier *LimitSpec, replaced *Assignment) Override {
	if !s.Prepaid || earlier == nil || earlier.Capacity <= s.Capacity {
		return Override{}
	}
	_, hasOwn := a.overrideOf(s)
	_, hadOwn := replaced.overrideOf(s)
	if hasOwn || hadOwn && replaced.Policy == a.Policy {
		return Override{}
	}
	return Override{s.Unit, earlier.Capacity}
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
func (a *Assignment) continueSums(limits []LimitSpec, earlier []*LimitSpec, had []LimitSpec, formerDay int, now time.Time) {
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
			limits[i].Continued = a.periodAfterChange(&limits[i], e, formerDay, now)
			limits[i].Continued.Key = e.key()
		}
	}
	for i := range had {
		taken[had[i].key()] = true
	}
	for i, e := range earlier {
		if e != nil {
			continue
		}
		if a.MonthStart != 0 && hasOwnMonth(limits[i]) {
			limits[i].Continued = Continued{Key: limits[i].Continued.Key}
		}
		limits[i].takeFreeKey(taken)
	}
}

func (s *LimitSpec) hasShorterWindow(e *LimitSpec) bool {
	if s.Window == nil || e.Window == nil {
		return false
	}
	return slices.Index(unitOrder, s.Window.Unit) < slices.Index(unitOrder, e.Window.Unit)
}

func park(s *LimitSpec, now time.Time) Parked {
	start, end := newBudget(s).bounds(now.UnixMilli())
	kind := LimitSpec{Name: s.Name, Unit: s.Unit, Scope: s.Scope, Prepaid: s.Prepaid, Models: s.Models}
	kind.Window = s.Window
	sum := sumOf(s)
	if s.Prepaid {
		sum.Credit = Override{s.Unit, s.Capacity}
	}
	if sum.Past = s.pastAt(start, now); sum.Past == (PastPeriods{}) {
		sum.Since = 0
	}
	return Parked{Limit: kind, Sum: sum, Until: end}
}

// AfterEdit returns the assignment that keeps the agent's running periods when an edit of its policy
// changes a window. It returns nil if the assignment can stay as it is.
func (a *Assignment) AfterEdit(was, is *Policy, now time.Time) *Assignment {
	if len(a.Sums) == 0 && a.MonthStart == 0 || !changesWindow(was, is) {
		return nil
	}
	next := &Assignment{Policy: a.Policy, Ended: a.Ended, Amounts: a.Amounts, MonthStart: a.MonthStart, Parked: a.Parked}
	next.Sums = make(map[string]Sum)
	maps.Copy(next.Sums, a.Sums)
	had, limits := a.limitsIn(was), a.limitsIn(is)
	a.applySums(had)
	a.applySums(limits)
	for i, usual := range is.allLimits() {
		s := &limits[i]
		j := slices.IndexFunc(had, func(e LimitSpec) bool { return e.key() == s.key() })
		if j < 0 || !s.hasOwnSum() {
			continue
		}
		sum := a.Sums[usual.key()]
		s.Continued, s.Past = Continued{}, nil
		sum.Continued = continuePeriod(s, &had[j], now)
		sum.Key = had[j].key()
		switch {
		case hasOtherWindow(s, &had[j]): // As for all agents of the policy, nothing carries over.
			sum.Past, sum.Since = PastPeriods{}, 0
			if s.Rollover > 0 {
				sum.Since = now.UnixMilli()
			}
		case s.Rollover > 0:
			sum.Since = sumOf(&had[j]).Since
		}
		next.Sums[usual.key()] = sum
		if sum == sumOf(&usual) {
			delete(next.Sums, usual.key())
		}
	}
	return next
}

func hasOtherWindow(s, e *LimitSpec) bool {
	return s.Window != nil && e.Window != nil && *s.Window != *e.Window
}

func changesWindow(was, is *Policy) bool {
	for _, s := range is.allLimits() {
		for _, e := range was.allLimits() {
			if s.key() == e.key() && hasOtherWindow(&s, &e) {
				return true
			}
		}
	}
	return false
}
