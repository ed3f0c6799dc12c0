package waiting

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/clawd/mlrefill"
)

// A running call cannot be interrupted, so the fair order alone makes a chat wait for the end of a
// batch call. A call is light if its agent has no other one to the same model, and has paused before
// it, as a person does. While the forecast expects light calls, the other calls leave one slot free.

const (
	// An agent has paused if it was idle for leastPause, and for a quarter of its last call's
	// duration or for longPause.
	leastPause, longPause = int64(300 * time.Millisecond), int64(time.Second)
	// expectedRate is the forecast, in calls a second, from which a slot stays free.
	expectedRate = 1.0 / 300
	// gaplessCalls keep a model busy even if two of them end together.
	gaplessCalls = 3
	// Long calls outlast the forecast, so a slot also stays free for the time of recentCalls.
	recentCalls = 6
	// While a slot stays free, nothing shows that the server has gained slots. So the queue fills it
	// for a moment, after the time in which probeAfterEnds calls end for each further call, but at
	// least leastProbePause.
	probeAfterEnds  = 30
	leastProbePause = int64(4 * time.Second)
)

// room is what a lane knows about light calls.
type room struct {
	model    *mlrefill.Model
	arrivals mlrefill.Record
	waiting  []*call

	duration   float64 // the average of all calls, ns
	ends       float64 // how many calls end before the first byte of a light call, on average
	company    float64 // how many light calls a new one finds open, on average
	returnedAt int64   // when a light user last came back
	probedAt   int64
	probeTo    int // open calls; 0 = no probe is under way
}

func newRoom(now int64, model *mlrefill.Model) room {
	return room{model: model, arrivals: mlrefill.NewRecord(model, now, 0), probedAt: now}
}

// classify decides whether a new call is light. The first call of an agent is, but only an agent
// that returns makes the queue expect more.
func (r *room) classify(now int64, c *call) {
	c.light = c.inLane.open == 0 && now >= c.inLane.restedAt
	if !c.light {
		return
	}
	r.waiting = append(r.waiting, c)
	c.returns = c.inLane.restedAt != 0
	if c.returns {
		r.noteLightUser(now)
		r.company += (float64(c.lane.lightCalls()+len(r.waiting)-1) - r.company) / 8
	}
}

func (r *room) noteLightUser(now int64) {
	r.arrivals.Observe(r.model, now, 1)
	r.returnedAt = now
}

func (r *room) noteEnd(now int64, c *call) {
	c.inLane.restedAt = now + min(max((now-c.started)/4, leastPause), longPause)
	r.duration = average(r.duration, float64(now-c.started))
}

// noteEndsDuring keeps a low average, because the ends during a wait must not excuse that wait.
func (r *room) noteEndsDuring(ends int) {
	r.ends += min((float64(ends)-r.ends)/2, 1+r.ends/8)
}

// keepsRoom reports whether a light call is expected.
func (q *Queue) keepsRoom(now int64, l *lane) bool {
	r := &l.room
	r.arrivals.Advance(r.model, now)
	isForecast := !r.arrivals.Trust().Fallback() && r.arrivals.RecentRate() >= expectedRate
	isRecent := r.returnedAt != 0 && float64(now-r.returnedAt) < recentCalls*r.duration
	return !q.Bounds.LendsAll && (isForecast || isRecent)
}

// isLight reports whether a call is still the only one of its agent.
func isLight(c *call) bool { return c.light && c.inLane.open == 1 }

func (l *lane) runsLightCall() bool { return slices.ContainsFunc(l.running, isLight) }

func (l *lane) lightCalls() (n int) {
	for _, c := range l.running {
		if isLight(c) {
			n++
		}
	}
	return n
}

// lightCall returns a light call that starts at once, before the first one in the fair order. One
// such call runs at a time, and it passes neither a guarantee nor a greater weight. If calls wait for
// a quota instead of slots, only the fair order counts.
func (q *Queue) lightCall(first *call, guaranteed bool) *call {
	l := first.lane
	if q.Bounds.LendsAll || len(l.room.waiting) == 0 || l.runsLightCall() {
		return nil
	}
	if isLight(first) {
		return first
	}
	free := min(cmp.Or(l.knownSlots(), maxCalls)-len(l.running), cmp.Or(q.Bounds.Calls, maxCalls)-q.running)
	for _, c := range l.room.waiting {
		passes := !guaranteed && c.agent.outermost().Weight >= first.agent.outermost().Weight
		if isLight(c) && (passes || free > 0) && free <= 1 {
			return c
		}
	}
	return nil
}

// callForKeptSlot returns a light call for a free slot that the first call in the order may not take.
func (l *lane) callForKeptSlot(now int64) *call {
	if len(l.running) >= l.knownSlots() {
		return nil
	}
	for _, c := range l.room.waiting {
		if isLight(c) && !c.isPaused(now) && c.fitsQuotas(now) {
			return c
		}
	}
	return nil
}

// hasStatedSlot reports whether a call may take one of the free slots that the pool states. A
// preferred call may take the slot that stays free.
func (q *Queue) hasStatedSlot(now int64, preferred bool) bool {
	isLast := q.running > 0 && q.running == q.Bounds.Calls-1
	if !isLast || preferred || slices.ContainsFunc(q.lanes, (*lane).runsLightCall) {
		return true
	}
	return !slices.ContainsFunc(q.lanes, func(l *lane) bool { return q.keepsRoom(now, l) })
}

// hasSlot is hasStatedSlot for the slots of a model.
func (q *Queue) hasSlot(now int64, l *lane, preferred bool) bool {
	open, slots := len(l.running), l.knownSlots()
	kept := min(int(1.9+l.room.company)+slots/20, 1+slots/2) // A large count of slots is a few percent too high.
	switch {
	case slots == 0 || open < slots-kept:
		return true
	case open > 0 && open < gaplessCalls && q.mustStayBusy(now, l):
		return true // In a gap between two calls, the server would replace this model.
	case open >= l.slots.Probe():
		return false
	case !q.keepsRoom(now, l) || l.probes(now):
		return true // A short queue at the server leaves no gap between calls.
	}
	if preferred {
		return open < slots
	}
	return open < max(slots-max(kept-l.lightCalls(), 0), 1)
}

// mustStayBusy reports whether a model with few calls needs another one to stay loaded. A chat would
// wait behind each such call, so two calls must do while one is expected.
func (q *Queue) mustStayBusy(now int64, l *lane) bool {
	return q.mayBeEvicted(l) && (len(l.running) == 1 || !q.keepsRoom(now, l))
}

// probes reports whether a call starts to look for more slots. The best time is when a light call
// has its first token, because the next one is then far away.
func (l *lane) probes(now int64) bool {
	r := &l.room
	target := min(l.slots.Probe(), l.slots.Limit()+2+int(r.ends))
	further := int64(target - l.slots.Limit() + 1)
	pause := max(further*int64(probeAfterEnds*r.duration)/int64(l.slots.Limit()), leastProbePause)
	if !slices.ContainsFunc(l.running, func(c *call) bool { return isLight(c) && c.firstByte != 0 }) {
		pause *= 3
	}
	if r.probeTo != 0 {
		pause = 3 * reportDelay // The order of the calls at the server must be sure.
	}
	if now-r.probedAt < pause {
		return false
	}
	r.probedAt = now
	r.probeTo = min(max(r.probeTo, target), l.slots.Probe())
	if len(l.running)+1 >= r.probeTo {
		r.probeTo = 0
	}
	return true
}
