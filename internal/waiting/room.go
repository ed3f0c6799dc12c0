package waiting

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/mlrefill"
)

// A running call cannot be interrupted, so the fair order alone makes a chat wait for the end of a
// batch call. A call is light if its agent has no other one and has paused before it, as a person
// does. While the forecast expects light calls, the other calls leave one slot free.

const (
	// An agent has paused if it was idle for leastPause, and for a quarter of its last call's
	// duration or for longPause.
	leastPause, longPause = int64(300 * time.Millisecond), int64(time.Second)
	// expectedRate is the forecast, in calls a second, from which a slot stays free.
	expectedRate = 1.0 / 300
	// While a slot stays free, nothing shows that the server has gained slots. So the queue fills it
	// for a moment, after the time in which probeAfterEnds calls end, but at least leastProbePause.
	probeAfterEnds  = 10
	leastProbePause = int64(4 * time.Second)
)

// room is what a queue knows about light calls.
type room struct {
	model    *mlrefill.Model
	arrivals mlrefill.Record
	waiting  []*call

	duration float64 // the average of all calls, ns
	probedAt int64
	probing  bool
}

func newRoom(now int64, model *mlrefill.Model) room {
	return room{model: model, arrivals: mlrefill.NewRecord(model, now, 0), probedAt: now}
}

// classify decides whether a new call is light. The first call of an agent is, but only an agent
// that returns makes the queue expect more.
func (r *room) classify(now int64, c *call) {
	c.light = c.agent.open == 0 && now >= c.agent.restedAt
	if !c.light {
		return
	}
	r.waiting = append(r.waiting, c)
	if c.agent.restedAt != 0 {
		r.noteLightUser(now)
	}
}

func (r *room) noteLightUser(now int64) { r.arrivals.Observe(r.model, now, 1) }

func (r *room) noteEnd(now int64, c *call) {
	c.agent.restedAt = now + min(max((now-c.started)/4, leastPause), longPause)
	r.duration = average(r.duration, float64(now-c.started))
}

func (r *room) probeNow() { r.probing = true }

// keepsRoom reports whether the forecast expects a light call, and is trusted.
func (q *Queue) keepsRoom(now int64) bool {
	r := &q.room
	r.arrivals.Advance(r.model, now)
	return !q.Bounds.LendsAll && !r.arrivals.Trust().Fallback() && r.arrivals.RecentRate() >= expectedRate
}

// isLight reports whether a call is still the only one of its agent.
func isLight(c *call) bool { return c.light && c.agent.open == 1 }

// lightCall returns a light call that starts at once, before the first one in the fair order. One
// such call runs at a time, and it passes neither a guarantee nor a greater weight.
func (q *Queue) lightCall(first *call, guaranteed bool) *call {
	if q.Bounds.LendsAll || len(q.room.waiting) == 0 || slices.ContainsFunc(q.running, isLight) {
		return nil
	}
	if isLight(first) {
		return first
	}
	for _, c := range q.room.waiting {
		passes := !guaranteed && c.agent.outermost().Weight >= first.agent.outermost().Weight
		if isLight(c) && (passes || len(q.running) < q.slots()) && q.slotsBind() {
			return c
		}
	}
	return nil
}

// slots is the learned number of slots, within the stated one.
func (q *Queue) slots() int {
	if q.Bounds.Calls > 0 {
		return min(q.Bounds.Calls, q.capacity.slots.Limit())
	}
	return q.capacity.slots.Limit()
}

// slotsBind reports whether calls wait for slots. If they wait for a quota, only the fair order counts.
func (q *Queue) slotsBind() bool { return len(q.running) >= q.slots()-1 }

// hasSlot reports whether one more call may run. A preferred call may take the slot that stays free.
func (q *Queue) hasSlot(now int64, preferred bool) bool {
	open := len(q.running)
	if !q.keepsRoom(now) {
		return open < q.capacity.slots.Probe() // a short queue at the server leaves no gap between calls
	}
	if q.probes(now) {
		return true
	}
	if preferred || slices.ContainsFunc(q.running, isLight) {
		return open < q.slots()
	}
	return open < max(q.slots()-1, 1)
}

// probes reports whether a call starts to look for more slots. The best time is when a light call
// has its first token, because the next one is then far away.
func (q *Queue) probes(now int64) bool {
	r := &q.room
	if q.slots() == q.Bounds.Calls {
		return false
	}
	pause := max(int64(probeAfterEnds*r.duration)/int64(q.slots()), leastProbePause)
	if !slices.ContainsFunc(q.running, func(c *call) bool { return isLight(c) && c.firstToken != 0 }) {
		pause *= 3
	}
	if !r.probing && now-r.probedAt < pause {
		return false
	}
	r.probedAt = now
	r.probing = len(q.running)+1 < q.capacity.slots.Probe()
	return len(q.running) < q.capacity.slots.Probe()
}
