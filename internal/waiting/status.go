package waiting

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// Learned is what a node needs to continue the queue of another one. A provider repeats its quota
// in each answer.
type Learned struct {
	Slots     int  `json:"slots,omitempty"`
	KeepsRoom bool `json:"keeps_room,omitempty"`
}

// Learned returns what the queue has learned.
func (q *Queue) Learned(now int64) Learned {
	return Learned{Slots: q.capacity.slots.Known(), KeepsRoom: q.keepsRoom(now)}
}

// RetryAfter estimates when a refused call finds a place.
func (q *Queue) RetryAfter(now int64) time.Duration {
	wait := max(time.Duration(q.room.duration), time.Duration(q.capacity.pausedUntil-now))
	return min(max(wait, time.Second), time.Minute)
}

// Status describes the queue, with up to top agents.
func (q *Queue) Status(now int64, top int) wire.PoolQueue {
	s := q.totals
	s.Slots = q.Bounds.Calls
	if q.capacity.slots.Known() > 0 && !q.capacity.isProvider() {
		s.Slots = min(q.capacity.slots.Known(), cmp.Or(q.Bounds.Calls, maxCalls))
	}
	learned := q.capacity.tokens.PerMinute(now)
	stated := q.Bounds.TokensPerMinute
	s.TokensPerMinute = min(cmp.Or(learned, stated), cmp.Or(stated, learned))
	s.RequestsPerMinute = q.capacity.requests.PerMinute(now)
	s.KeepsRoom = s.Slots > 1 && q.keepsRoom(now)
	agents := make(map[*party]*wire.QueuedAgent)
	for _, c := range q.calls {
		if c.state == wire.TurnBusy {
			continue
		}
		if agents[c.agent] == nil {
			agents[c.agent] = &wire.QueuedAgent{Agent: c.agent.Name, Team: c.agent.parent.Name}
		}
		c.countIn(now, &s.QueuedCalls)
		c.countIn(now, &agents[c.agent].QueuedCalls)
	}
	s.Agents = make([]wire.QueuedAgent, 0, len(agents))
	for _, a := range agents {
		s.Agents = append(s.Agents, *a)
	}
	slices.SortFunc(s.Agents, func(a, b wire.QueuedAgent) int {
		return cmp.Or(cmp.Compare(b.Running+b.Waiting, a.Running+a.Waiting), cmp.Compare(a.Agent, b.Agent))
	})
	s.Agents = s.Agents[:min(max(top, 0), len(s.Agents))]
	return s
}

func (c *call) countIn(now int64, sum *wire.QueuedCalls) {
	if c.state == wire.TurnRunning {
		sum.Running++
		return
	}
	sum.Waiting++
	sum.LongestWaitMS = max(sum.LongestWaitMS, time.Duration(now-c.arrived).Milliseconds())
}
