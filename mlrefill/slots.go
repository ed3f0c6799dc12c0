package mlrefill

import "slices"

// Slots finds how many calls a model server works on at once. The zero value is a generous start.
//
// The first token of a stream shows how many calls the server had begun at that moment. If that is
// fewer than were open when the call was sent, the call has waited in the server's queue, and the
// number is what the server can do. Durations play no part, so long answers are no overload.
// Without streams, Slots compares the tokens a second at different numbers of open calls.
type Slots struct {
	limit  int   // 0 = the server has shown no limit
	misses []int // what the server worked on, for each call that has waited
	above  int   // what the last call beyond the limit has shown, if that was more than the limit
	usual  usualStart
	climb  climb
}

const (
	// GenerousSlots is the limit of a server that has shown none.
	GenerousSlots = 256
	// missesToLower calls must have waited, without a call in between that shows more slots. A call
	// can seem to wait because another one happens to end before its first token.
	missesToLower = 7
)

// Known returns the number of slots, or 0 if the server has shown no limit.
func (s *Slots) Known() int { return s.limit }

// Limit returns the number of slots to assume.
func (s *Slots) Limit() int {
	if s.limit == 0 {
		return GenerousSlots
	}
	if s.usual.measures() {
		return s.limit - s.limit/4
	}
	return s.limit
}

// Set replaces the number of slots.
func (s *Slots) Set(limit int) {
	s.limit = limit
	s.misses = s.misses[:0]
	s.above = 0
}

// Probe returns the number of open calls that shows whether the server has more slots.
func (s *Slots) Probe() int {
	if s.usual.measures() {
		return s.Limit()
	}
	return s.Limit() + max(s.Limit()/6, 1)
}

// Observe takes a call that made open calls when it was sent, and began when the server worked on
// served calls. Both include the call. perToken is its time to the first token, divided by the size
// of its prompt. Observe reports whether the server may have more slots than assumed.
func (s *Slots) Observe(open, served int, perToken float64) (more bool) {
	if s.usual.measures() {
		if open <= s.Limit() {
			s.usual.add(open-served, perToken)
		}
		return false
	}
	if s.usual.explains(perToken) {
		served = open
	}
	s.climb = climb{best: s.climb.best, epoch: s.climb.epoch + 1}
	if served > s.Limit() {
		if s.above == 0 { // a late report of an end can feign one more slot
			s.above = served
		} else {
			s.Set(min(s.above, served))
		}
		return true
	}
	if open > s.Limit() {
		s.above = 0
	}
	if waited := served < open-open/10; !waited {
		s.misses = slices.DeleteFunc(s.misses, func(shown int) bool { return shown < served })
		return false
	}
	s.misses = append(s.misses, served)
	if len(s.misses) == missesToLower {
		slices.Sort(s.misses)
		shown := max(s.misses[missesToLower-2], 1) // not the highest, for the same reason
		if shown < s.Limit() {
			s.usual = usualStart{patience: 3*usualCalls + shown}
		}
		s.Set(shown)
	}
	return false
}

// usualStart describes some calls well below a new limit, which do not wait at the server. On a
// large or distant server, other calls end before each first token, although no call waits for them.
// There, only the time to the first token tells.
type usualStart struct {
	perToken []float64 // ascending
	ends     int
	patience int // further calls to start before the measurement is given up
}

const (
	usualCalls = 9
	usualSlack = 1.3
)

func (u *usualStart) measures() bool { return u.patience > 0 && len(u.perToken) < usualCalls }

func (u *usualStart) add(ends int, perToken float64) {
	u.ends += ends
	u.perToken = append(u.perToken, perToken)
	slices.Sort(u.perToken)
}

// explains reports whether a call on such a server was as fast as one that does not wait.
func (u *usualStart) explains(perToken float64) bool {
	return len(u.perToken) == usualCalls && 3*u.ends >= 2*usualCalls && perToken <= usualSlack*u.perToken[usualCalls*2/3]
}
