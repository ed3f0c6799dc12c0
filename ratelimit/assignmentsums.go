package ratelimit

import (
	"reflect"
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
	// Shortened replaces Terms.Shortened.
	Shortened *Shortened `json:"shortened,omitempty"`
	// Credit is the starting credit that a prepaid limit keeps of earlier policies; see KeptCredit.
	Credit Override `json:"credit,omitzero"`
}

func (s Sum) equals(other Sum) bool { return reflect.DeepEqual(s, other) }

func (s Sum) isValid() bool {
	hasPeriod := Window{Unit: s.Unit}.Validate() == nil
	isPlausible := s.Credit.Amount <= maxBudgetOf(s.Credit.Unit) && s.Shortened.isValid()
	return isPlausible && validLimitName(s.Key) && (s.End == 0 && s.Start == 0 || hasPeriod)
}

func sumOf(s *LimitSpec) Sum {
	sum := Sum{Continued: s.Continued, Shortened: s.Shortened}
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
	s.Shortened = sum.Shortened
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

// Change is the situation in which an agent gets a new assignment.
type Change struct {
	// Before is the policy as it has applied to the agent so far.
	Before *Policy
	// Replaced is the agent's present assignment with its kept credit, or nil.
	Replaced *Assignment
	Now      time.Time
	// PeriodStart has the date on which the paid period began, or is zero.
	PeriodStart time.Time
	// Spent returns what calls have used or reserved of a prepaid limit of Before, by its key, in the
	// smallest amounts of its unit.
	Spent func(key string) int64
}

// Continue makes a new assignment of p go on with the agent's sums.
func (a *Assignment) Continue(p *Policy, ch Change) {
	if ch.Replaced == nil {
		ch.Replaced = new(Assignment)
	}
	lacksSum := func(s LimitSpec) bool { return !s.hasOwnSum() }
	limits := slices.DeleteFunc(a.limitsIn(p), lacksSum)
	had := slices.DeleteFunc(ch.Before.allLimits(), lacksSum)
	if a.Ended {
		a.LeftUntil = endOfMonths(had, ch.Now)
	}
	for _, budget := range ch.Replaced.Parked {
		if budget.Until > ch.Now.UnixMilli() {
			budget.Limit.setSum(budget.Sum)
			had = append(had, budget.Limit)
		}
	}
	usual := slices.Clone(limits)
	earlier := pair(limits, had, acrossPolicies)
	a.continueSums(limits, slices.DeleteFunc(p.allLimits(), lacksSum), earlier, had, &ch)

	a.Sums = make(map[string]Sum)
	for i := range limits {
		s := &limits[i]
		s.endPeriodOn(ch.PeriodStart, ch.Now)
		s.continueRollover(earlier[i], ch.Now)
		s.continueTopUps(earlier[i], ch.resumes(earlier[i]), ch.Now)
		sum := sumOf(s)
		if s.Prepaid && earlier[i] != nil && !a.replacesCredit(&usual[i], ch.Replaced) {
			sum.Credit = ch.keptCredit(earlier[i], s.Capacity)
		}
		if !sum.equals(sumOf(&usual[i])) {
			a.Sums[usual[i].key()] = sum
		}
	}
	for j := range had {
		i := slices.Index(earlier, &had[j])
		goesOn := i >= 0 && !limits[i].hasShorterWindow(&had[j])
		if had[j].isBudget() && !goesOn && len(a.Parked) < maxParked {
			a.Parked = append(a.Parked, ch.park(&had[j]))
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
// which no limit of had has counted, and its element of earlier is nil afterwards. plain
// are the limits without the agent's amounts and billing day.
func (a *Assignment) continueSums(limits, plain []LimitSpec, earlier []*LimitSpec, had []LimitSpec, ch *Change) {
	taken := make(map[string]bool)
	// A parked month and a day can have one key. The month keeps it, because it has more to lose.
	for i, e := range earlier {
		for j, other := range earlier {
			hasSameKey := e != nil && other != nil && i != j && other.key() == e.key()
			if hasSameKey && !other.hasShorterWindow(e) {
				earlier[i] = nil
			}
		}
		if earlier[i] != nil {
			limits[i].Continued = Continued{} // A period that the policy continues is not this agent's.
			limits[i].Continued = a.periodAfterChange(&limits[i], plain[i], e, ch)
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

func (ch *Change) park(s *LimitSpec) Parked {
	start, end := newBudget(s).bounds(ch.Now.UnixMilli())
	kind := LimitSpec{Name: s.Name, Unit: s.Unit, Scope: s.Scope, Prepaid: s.Prepaid, Models: s.Models}
	kind.Window = s.Window
	sum := sumOf(s)
	if s.Prepaid {
		sum.Credit = ch.keptCredit(s, 0)
	}
	if sum.Past = s.pastAt(start, ch.Now); sum.Past == (PastPeriods{}) {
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
	next := a.clone()
	had, limits := a.limitsIn(was), a.limitsIn(is)
	a.applySums(had)
	a.applySums(limits)
	for i, usual := range is.allLimits() {
		s := &limits[i]
		j := slices.IndexFunc(had, func(e LimitSpec) bool { return e.key() == s.key() })
		if j < 0 || !s.hasOwnSum() || s.Prepaid {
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
		s.Continued = sum.Continued
		s.continueTopUpsAfterEdit(&had[j], now)
		sum.Shortened = s.Shortened
		next.Sums[usual.key()] = sum
		if sum.equals(sumOf(&usual)) {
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
