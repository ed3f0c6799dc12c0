package ratelimit

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// Continued is what an edited limit keeps of its earlier form. The key of a bucket contains the name of the limit and the start of
// the period, so a new name or window would otherwise begin a new sum, and grant a second budget.
type Continued struct {
	// Key is the name in the keys of the limit's buckets; "" is the name of the limit.
	Key string `json:"key,omitempty"`

	// The sum that ran when the window was changed counts from Start to End, in unix ms. Unit is that of its key, and Due is when it
	// would have ended without any change.
	Unit  CalendarUnit `json:"unit,omitempty"`
	Start int64        `json:"start,omitempty"`
	End   int64        `json:"end,omitempty"`
	Due   int64        `json:"due,omitempty"`
}

func (s *LimitSpec) key() string { return cmp.Or(s.Continued.Key, s.Name) }

// Continue makes the limits of a policy go on with the sums of the policy that it replaces.
func (p *Policy) Continue(before *Policy, now time.Time) {
	all, had := p.withOwnBudget(), before.withOwnBudget()
	earlier := pair(all, had, withinPolicy)
	keys := make(map[string]bool)
	if p.Window == nil {
		keys[CapacityName] = p.Capacity > 0 // the agents below a parent share it under this key
	}
	for i, e := range earlier {
		all[i].Continued = (Continued{})
		if e != nil && !keys[e.key()] {
			all[i].Continued = continuePeriod(&all[i], e, now)
			all[i].Continued.Key, keys[e.key()] = e.key(), true
		}
	}
	for i := range all {
		s := &all[i]
		if s.Continued.Key == "" && !isZeroCapacity(*s) { // a new limit may have the name under which a renamed one counts
			for n := 2; keys[s.key()]; n++ {
				s.Continued.Key = numbered(s.Name, n)
			}
			keys[s.key()] = true
		}
		if s.Continued.Key == s.Name {
			s.Continued.Key = ""
		}
	}
	p.Continued = (Continued{})
	if len(all) > len(p.Limits) {
		p.Continued = all[len(p.Limits)].Continued
	}
	if len(p.Limits) > 0 {
		p.Limits = all[:len(p.Limits)]
	}
}

// numbered returns a valid name of a limit that ends in a number.
func numbered(name string, n int) string {
	suffix := "." + strconv.Itoa(n)
	return name[:min(len(name), maxLimitName-len(suffix))] + suffix
}

// withOwnBudget returns a copy of the limits, followed by the capacity of the policy if that is a budget.
func (p *Policy) withOwnBudget() []LimitSpec {
	all := slices.Clone(p.WithRunWindows().Limits)
	if p.Window != nil {
		all = append(all, LimitSpec{Name: CapacityName, Capacity: WholeQuantity(p.Capacity), Terms: p.Terms})
	}
	return all
}

// withinPolicy are the ways in which an edited limit continues an earlier one: the limit with its
// name, or else a removed limit that counted the same.
var withinPolicy = []func(s, e *LimitSpec) bool{
	func(s, e *LimitSpec) bool { return s.Name == e.Name },
	func(s, e *LimitSpec) bool { return s.countsLike(e) && s.hasPeriodOf(e) },
	(*LimitSpec).countsLike,
}

// pair returns for each limit the earlier one that it continues, or nil. It tries the ways in order.
func pair(all, had []LimitSpec, ways []func(s, e *LimitSpec) bool) []*LimitSpec {
	found := make([]*LimitSpec, len(all))
	for _, fits := range ways {
		for i := range all {
			for j := range had {
				s, e := &all[i], &had[j]
				if found[i] == nil && !isZeroCapacity(*s) && !isZeroCapacity(*e) && !slices.Contains(found, e) && fits(s, e) {
					found[i] = e
				}
			}
		}
	}
	return found
}

// countsLike reports whether two limits count the same calls in the same kind of bucket.
func (s *LimitSpec) countsLike(e *LimitSpec) bool {
	sameScope := s.Scope == e.Scope || (s.Scope == "" || e.Scope == "") && s.Scope != ScopeSession && e.Scope != ScopeSession
	return sameScope && s.Unit == e.Unit && s.Prepaid == e.Prepaid && (s.Window == nil) == (e.Window == nil) &&
		slices.Equal(s.Models, e.Models)
}

func (s *LimitSpec) hasPeriodOf(e *LimitSpec) bool {
	if s.Window != nil {
		return s.Window.Unit == e.Window.Unit
	}
	return s.IntervalSeconds == e.IntervalSeconds
}

var unitOrder = []CalendarUnit{Hourly, Daily, Weekly, Monthly}

// continuePeriod returns how the running sum of the earlier limit goes on. It lasts until the period of the new window ends. Unless
// that window has a shorter unit, it also lasts as long as it would have: moving the anchor to the next minute must not end it.
func continuePeriod(s, earlier *LimitSpec, now time.Time) Continued {
	if s.Window == nil || earlier.Window == nil || s.PerRun {
		return Continued{}
	}
	c, wall, old := earlier.Continued, now.UnixMilli(), newBudget(earlier)
	if *s.Window == *earlier.Window {
		if old.Closed(c.Start, wall) {
			return Continued{}
		}
		return c
	}
	start, end := old.bounds(wall)
	newStart, newEnd := newBudget(s).bounds(wall)
	if start != c.Start || wall >= c.End {
		c = Continued{Unit: earlier.Window.Unit, Start: start, Due: end}
	}
	c.End = newEnd
	if slices.Index(unitOrder, s.Window.Unit) >= slices.Index(unitOrder, c.Unit) {
		c.End = max(c.End, c.Due)
	}
	if c.Unit == s.Window.Unit && c.Start == newStart && c.End == newEnd {
		return Continued{} // The period of the new window has the same bounds.
	}
	return c
}
