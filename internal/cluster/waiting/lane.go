package waiting

import (
	"cmp"
	"slices"
	"strings"
)

// lane has the calls to one model, and what the queue has learned from them. Servers have slots and
// providers have quotas for each model, so a call never waits for the calls of another lane, unless
// the pool states a capacity or the models share a quota.
type lane struct {
	model   string
	order   party
	running []*call
	open    int // calls that wait or run
	usedAt  int64

	input, output float64 // the averages of all calls
	slots         slotCount
	quotas        quotas
	room          room

	host   *lane // whose quota this lane shares, or nil
	guests int

	firstPrompts cacheUse // of agents without a recent call
}

// maxLanes bounds the models of a queue. If all have calls, further models share one more lane.
const maxLanes = 32

func (q *Queue) laneOf(now int64, model string) *lane {
	model = strings.TrimSuffix(strings.ToLower(model), ":latest")
	var oldest *lane
	for _, l := range q.lanes {
		if l.model == model {
			return l
		}
		if l.open+l.guests == 0 && (oldest == nil || l.usedAt < oldest.usedAt) {
			oldest = l
		}
	}
	if len(q.lanes) >= maxLanes && model != "" {
		if oldest == nil {
			return q.laneOf(now, "")
		}
		oldest.leaveHost()
		q.lanes = without(q.lanes, oldest)
	}
	l := &lane{model: strings.Clone(model), room: newRoom(now, q.forecast)}
	q.lanes = append(q.lanes, l)
	return l
}

// firstOutput is the expected output until a call has ended. The maximum of a request says little.
const firstOutput = 256

func (c *call) expectedOutput() float64 { return cmp.Or(c.inLane.output, c.lane.output, firstOutput) }

func (c *call) expectedTokens() float64 { return c.expectedInput() + c.expectedOutput() }

// nextOf returns the call of a lane that can start now, or nil.
func (q *Queue) nextOf(now int64, l *lane) *call {
	if len(l.order.waiting) == 0 || l.model == "" && q.requestsFillSlots() {
		return nil
	}
	order := &l.order
	if q.Bounds.statesCapacity() || l.sharesQuota() { // Several models draw on it, so the tokens of all models count.
		order = &q.pool
	}
	first, guaranteed := order.nextCall(now, func(agent *party) *call {
		at := slices.IndexFunc(agent.line, func(c *call) bool { return c.lane.account() == l.account() })
		if at < 0 || agent.line[at].isPaused(now) {
			return nil
		}
		if inLane := agent.line[at].inLane; now < inLane.hurriesUntil {
			return inLane.line[len(inLane.line)-1]
		}
		return agent.line[at]
	})
	if first == nil || first.lane != l || !first.fitsQuotas(now) {
		return nil
	}
	if light := q.lightCall(first, guaranteed); light != nil && !light.isPaused(now) && light.fitsQuotas(now) {
		return light
	}
	preferred := first.light || guaranteed
	if q.hasStatedSlot(now, preferred) && q.hasSlot(now, l, preferred) {
		return first
	}
	return l.callForKeptSlot(now)
}

func (c *call) isPaused(now int64) bool { return now < c.inLane.rejections.pausedUntil }

func (c *call) fitsQuotas(now int64) bool {
	return c.inLane.rejections.isHopeless() || c.lane.quotas.allows(now, c)
}

// knownSlots returns the slots of the model, or 0 if it has shown no limit.
func (l *lane) knownSlots() int {
	if l.quotas.areStated() {
		return 0
	}
	return l.slots.Known()
}
