package mlrefill

import (
	"cmp"
	"math"
	"time"
)

// RequestSlots finds how many requests an ordinary service should get at once, from nothing but
// their durations. The zero value knows nothing, and sets no limit.
//
// A slow service need not be an overloaded one. If a dependency takes three times as long, three
// times as many requests are open, and a limit would only deny requests that the service could
// answer. So RequestSlots stays out of the way until an overload shows, and then keeps only a limit
// that lowers the latency. It judges windows of ended requests. The level of a window is the
// geometric mean of their durations, which a few long requests hardly move.
//
//  1. Watch. The limit is a ceiling: three times the requests that are usually open, and ten more.
//  2. Engage if the level has doubled while requests are refused or pile up, or if the level has
//     crept to three times its former value in six steps. The slots become 1.25 times the requests
//     that were usually open, and one more.
//  3. Dip. One window runs on two thirds of the slots. Its level is the base: the latency of the
//     service without a queue.
//  4. Hold. After each window in which the slots were too few, multiply them by 1.25 × base ÷ level,
//     but by at least 8/9 and at most 1.25. Every ninth such window is followed by a dip instead,
//     and so is the first one after a calm. After an hour of calm, watch again.
//
// For example, a service with four workers answers six requests a second in 0.4 s each. So 2.4
// requests are usually open, and the ceiling is 17. Then its queries take 1 s. Requests pile up until
// the ceiling refuses some, and the slots become 4. A dip to 3 finds a base of 1 s. The level is 1 s
// with 4 slots, too, so the slots become 5. Now one request waits for a worker, the level is 1.25 s,
// and the slots stay.
type RequestSlots struct {
	windows int64 // judged so far, here and by earlier keepers
	limit   int   // 0 = none
	reason  SlotReason
	mean    float64 // the duration in the last window, seconds
	window  requestWindow

	// The watch averages the windows in which the open requests have not piled up.
	steady   int     // such windows so far
	usual    float64 // the level, seconds
	rate     float64 // ends a second
	latency  float64 // the mean duration, seconds
	unloaded float64 // the same without the windows that were much slower than usual
	piledUp  int     // windows in a row
	creep    creep

	slots    float64 // 0 during the watch
	base     float64 // seconds
	untilDip int     // windows with too few slots
	calmFrom int64
}

// SlotReason says why RequestSlots has last changed its limit.
type SlotReason string

// The reasons.
const (
	SlotsStarting  SlotReason = "starting"  // there is no limit yet
	SlotsWatching  SlotReason = "watching"  // the ceiling has followed the usual load
	SlotsOverload  SlotReason = "overload"  // an overload has shown, and the first dip runs
	SlotsMeasuring SlotReason = "measuring" // a later dip runs
	SlotsMeasured  SlotReason = "measured"  // a dip has ended
	SlotsRaised    SlotReason = "raised"    // the level was close to the base
	SlotsLowered   SlotReason = "lowered"   // the level was far above the base
)

const (
	// A window of the watch has watchEnds, or a quarter of the open requests. Later ones have
	// holdEnds, or as many as the limit.
	watchEnds, holdEnds = 8, 24
	// The averages are cold until they have warmWindows. The newest one has at least leastWeight.
	warmWindows, leastWeight = 4, 0.05
	// A window whose level is unloadedBelow times the usual one may include a queue.
	unloadedBelow = 1.5

	ceilingFactor, ceilingSpare = 3, 10
	overloadedLevel             = 2 // times the usual one
	pileUpWindows               = 3

	// headroom is the allowed level ÷ base, and also the greatest step up.
	headroom, greatestStepDown = 1.25, 8.0 / 9
	dipPart, dipPeriod         = 2.0 / 3, 9
	leastRequestSlots          = 2
	longCalm                   = int64(time.Hour)

	// A request is long after longRequest times the mean duration.
	longRequest = 10
)

// requestWindow sums up the requests that have ended since the last verdict.
type requestWindow struct {
	began  int64 // 0 = with the next request that ends
	opened int   // requests that were open then
	skip   int   // ends to ignore, because those requests began under an earlier limit

	ends          int
	seconds, logs float64 // sums of the durations, and of their logarithms
	waits         int     // ends at which other requests waited
	hasRefusal    bool
}

func (w *requestWindow) level() float64 { return math.Exp(w.logs / float64(w.ends)) }

func (w *requestWindow) rate(now int64) float64 {
	return float64(w.ends) / time.Duration(now-w.began).Seconds()
}

// isPressed reports whether the limit has held requests back. A queue with a long delay refuses none.
func (w *requestWindow) isPressed() bool { return w.hasRefusal || 10*w.waits >= 9*w.ends }

// Limit returns how many requests may hold a slot at once, or 0 for any number.
func (s *RequestSlots) Limit() int { return s.limit }

// Reason says why the limit has last changed.
func (s *RequestSlots) Reason() SlotReason { return cmp.Or(s.reason, SlotsStarting) }

// Patience returns the age at which a request must give up its slot. Otherwise a few downloads would
// take all slots of a service whose workers are idle.
func (s *RequestSlots) Patience() time.Duration {
	if s.mean == 0 {
		return math.MaxInt64
	}
	return time.Duration(longRequest * s.mean * float64(time.Second))
}

// Refuse notes a request that has waited for a slot in vain.
func (s *RequestSlots) Refuse() { s.window.hasRefusal = true }

// End learns from a request that has ended. open is the number of other requests that hold a slot.
func (s *RequestSlots) End(now int64, took time.Duration, open int, othersWait bool) {
	w := &s.window
	if w.skip > 0 {
		*w = requestWindow{began: now, opened: open, skip: w.skip - 1}
		return
	}
	took = max(took, time.Microsecond)
	w.began = cmp.Or(w.began, now-int64(took))
	seconds := min(took, s.Patience()).Seconds()
	w.ends++
	w.seconds += seconds
	w.logs += math.Log(seconds)
	if othersWait {
		w.waits++
	}
	if w.ends >= s.windowSize() && now > w.began {
		s.judge(now, open)
	}
}

func (s *RequestSlots) windowSize() int {
	if s.slots == 0 {
		return max(watchEnds, s.window.opened/4)
	}
	return max(holdEnds, s.limit)
}

func (s *RequestSlots) judge(now int64, open int) {
	before := s.limit
	s.windows++
	s.mean = s.window.seconds / float64(s.window.ends)
	switch {
	case s.slots == 0:
		s.watch(now, open)
	case s.reason == SlotsOverload || s.reason == SlotsMeasuring:
		s.base = s.window.level()
		s.untilDip = dipPeriod
		s.setLimit(s.slots, SlotsMeasured)
	case s.window.isPressed() && 10*(open+1) >= 9*s.limit:
		s.hold(now)
	default:
		s.rest(now)
	}
	s.window = requestWindow{began: now, opened: open}
	if change := max(s.limit-before, before-s.limit); s.slots > 0 && 10*change > s.limit {
		s.window.skip = max(open, s.limit)
	}
}

func (s *RequestSlots) setLimit(slots float64, why SlotReason) {
	s.limit = int(math.Round(min(max(slots, 1), math.MaxInt32)))
	s.reason = why
}

func (s *RequestSlots) watch(now int64, open int) {
	w := &s.window
	level, ends := w.level(), float64(w.ends)
	pilesUp := float64(open-w.opened) > ends/3+math.Sqrt(ends) // The root allows for chance.
	s.piledUp++
	if !pilesUp {
		s.piledUp = 0
	}
	if !pilesUp || s.steady == 0 {
		s.average(level, w.rate(now))
	}
	// By Little's law, a rate times a latency is a number of open requests.
	rate := max(s.rate, w.rate(now))
	isCold := s.steady < warmWindows
	isCrowded := s.piledUp >= pileUpWindows || w.isPressed()
	hasCrept := !isCold && s.creep.add(level, s.unloaded)
	switch {
	case isCrowded && isCold: // Even the first requests have probably waited in the service.
		s.engage(now, rate*s.unloaded/2)
	case isCrowded && level > overloadedLevel*s.usual:
		s.engage(now, rate*s.unloaded)
	case hasCrept && open > ceilingSpare:
		s.engage(now, rate*s.creep.unloaded)
	case !isCold:
		s.setLimit(ceilingOver(rate*s.latency), SlotsWatching)
	}
}

func ceilingOver(usuallyOpen float64) float64 { return ceilingFactor*usuallyOpen + ceilingSpare }

func (s *RequestSlots) average(level, rate float64) {
	s.steady++
	weight := max(1/float64(s.steady), leastWeight)
	s.usual = math.Pow(s.usual, 1-weight) * math.Pow(level, weight)
	s.rate += weight * (rate - s.rate)
	s.latency += weight * (s.mean - s.latency)
	if level < unloadedBelow*s.usual || s.steady < warmWindows {
		s.unloaded += weight * (s.mean - s.unloaded)
	}
}

func (s *RequestSlots) engage(now int64, usuallyOpen float64) {
	s.slots = max(headroom*usuallyOpen+1, leastRequestSlots)
	s.calmFrom = now
	s.setLimit(dipPart*s.slots, SlotsOverload)
}

// hold follows a window in which the slots were too few.
func (s *RequestSlots) hold(now int64) {
	s.calmFrom = now
	s.untilDip--
	if s.untilDip <= 0 {
		s.setLimit(dipPart*s.slots, SlotsMeasuring)
		return
	}
	step := min(max(headroom*s.base/s.window.level(), greatestStepDown), headroom)
	s.slots = max(step*s.slots, leastRequestSlots)
	switch limit := int(math.Round(s.slots)); {
	case limit > s.limit:
		s.setLimit(s.slots, SlotsRaised)
	case limit < s.limit:
		s.setLimit(s.slots, SlotsLowered)
	}
}

// rest follows a window in which the slots were enough. The next overload may have another cause
// than the last one, so it needs a new base.
func (s *RequestSlots) rest(now int64) {
	s.untilDip = 1
	rate := s.window.rate(now)
	ceiling := ceilingOver(rate * s.mean)
	if now-s.calmFrom < longCalm || ceiling < s.slots {
		return
	}
	*s = RequestSlots{
		windows: s.windows, mean: s.mean,
		steady: warmWindows, usual: s.window.level(), rate: rate, latency: s.mean, unloaded: s.mean,
	}
	s.setLimit(ceiling, SlotsWatching)
}

// creep detects a mild overload. If a service gets a fifth more than it can answer, requests pile up
// so slowly that the averages of the watch follow them. The ceiling then refuses nothing, and the
// latency grows without end. A slower dependency raises the level in a few steps, and a queue
// does so again and again.
type creep struct {
	windows int     // of the present stretch
	logs    float64 // the sum of the logarithms of their levels

	from, mark float64 // the level before the first step, and after the last one
	unloaded   float64 // the mean duration before the first step
	steps      int
	pause      int // stretches since the last step
}

const (
	stretchWindows = 6
	// A stretch is a step if its level is creepStep times the level of the last step.
	creepStep = 1.2
	// A creep has creepSteps, and multiplies the level by creepFactor. creepPause stretches without a step end it.
	creepSteps, creepFactor, creepPause = 6, 3, 8
)

// add takes the level of a window, and reports whether the level has crept up.
func (c *creep) add(level, unloaded float64) bool {
	c.windows++
	c.logs += math.Log(level)
	if c.windows < stretchWindows {
		return false
	}
	level = math.Exp(c.logs / stretchWindows)
	c.windows = 0
	c.logs = 0
	c.pause++
	hasFallenBack := level < c.from || c.steps > 0 && level < creepStep*c.from
	switch {
	case c.from == 0 || hasFallenBack || c.pause > creepPause:
		*c = creep{from: level, mark: level, unloaded: unloaded}
	case level > creepStep*c.mark:
		c.mark = level
		c.steps++
		c.pause = 0
	}
	return c.steps >= creepSteps && level > creepFactor*c.from
}

// RequestSlotsState is what another node needs to continue a RequestSlots. Durations are in ns.
type RequestSlotsState struct {
	// Windows orders the states: the one with more windows is newer.
	Windows int64         `json:"windows"`
	Limit   int           `json:"limit,omitempty"`
	Reason  SlotReason    `json:"reason,omitempty"`
	Mean    time.Duration `json:"mean,omitempty"`

	Steady      int           `json:"steady,omitempty"`
	Usual       time.Duration `json:"usual,omitempty"`
	EndsPerHour int64         `json:"ends_per_hour,omitempty"`
	Latency     time.Duration `json:"latency,omitempty"`
	Unloaded    time.Duration `json:"unloaded,omitempty"`

	MilliSlots int64         `json:"milli_slots,omitempty"`
	Base       time.Duration `json:"base,omitempty"`
	UntilDip   int           `json:"until_dip,omitempty"`
}

// State returns what s has learned, without the present window.
func (s *RequestSlots) State() RequestSlotsState {
	duration := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }
	return RequestSlotsState{
		Windows: s.windows, Limit: s.limit, Reason: s.reason, Mean: duration(s.mean),
		Steady: s.steady, Usual: duration(s.usual), EndsPerHour: int64(3600 * s.rate), Latency: duration(s.latency), Unloaded: duration(s.unloaded),
		MilliSlots: int64(1000 * s.slots), Base: duration(s.base), UntilDip: s.untilDip,
	}
}

// Adopt continues from the state of another node, if that state is newer.
func (s *RequestSlots) Adopt(now int64, from *RequestSlotsState) {
	if from.Windows <= s.windows {
		return
	}
	seconds := func(d time.Duration) float64 { return max(d, time.Microsecond).Seconds() }
	*s = RequestSlots{
		windows: from.Windows, limit: max(from.Limit, 0), reason: from.Reason, mean: seconds(from.Mean),
		steady: max(from.Steady, 0), usual: seconds(from.Usual), rate: float64(max(from.EndsPerHour, 0)) / 3600,
		latency: seconds(from.Latency), unloaded: seconds(from.Unloaded),
		slots: float64(max(from.MilliSlots, 0)) / 1000, base: seconds(from.Base), untilDip: from.UntilDip, calmFrom: now,
	}
	// The open requests of the other node become known only by and by, and must not seem to pile up.
	s.window.skip = max(s.limit, watchEnds)
}
