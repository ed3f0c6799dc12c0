package waiting

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// Learned is what a node needs to continue the queue of another one. A provider repeats its quota
// in each answer.
type Learned struct {
	Models   []LearnedModel             `json:"models,omitempty"`
	Requests mlrefill.RequestSlotsState `json:"requests,omitzero"`
}

// LearnedModel is the part of Learned about one model.
type LearnedModel struct {
	Model     string `json:"model"`
	Slots     int    `json:"slots,omitempty"`
	KeepsRoom bool   `json:"keeps_room,omitempty"`
}

// Learned returns what the queue has learned.
func (q *Queue) Learned(now int64) (known Learned) {
	for _, l := range q.lanes {
		if slots := l.knownSlots(); slots > 0 {
			known.Models = append(known.Models, LearnedModel{l.model, slots, q.keepsRoom(now, l)})
		}
	}
	if q.Bounds.LearnsSlots {
		known.Requests = q.requests.State()
	}
	return known
}

// Adopt takes what another node has learned about the requests of middlewares, if that is newer.
func (q *Queue) Adopt(now int64, known *Learned) { q.requests.Adopt(now, &known.Requests) }

// RetryAfter estimates when a refused call finds a place.
func (q *Queue) RetryAfter(int64) time.Duration {
	wait := time.Second
	for _, l := range q.lanes {
		if l.open > 0 {
			wait = max(wait, time.Duration(l.room.duration))
		}
	}
	return min(wait, time.Minute)
}

// lowest returns the lowest limit, where 0 is none.
func lowest[T int | float64](limits ...T) (least T) {
	for _, limit := range limits {
		if limit > 0 && (least == 0 || limit < least) {
			least = limit
		}
	}
	return least
}

func (q *Queue) statusOf(now int64, l *lane) wire.QueuedModel {
	stated := func(unit int) float64 { return l.quotas.stated[unit].PerMinute(now) }
	guessed := l.quotas.guessed.PerMinute(now) * (l.input + cmp.Or(l.output, firstOutput)) / (l.input + firstOutput)
	return wire.QueuedModel{
		Model: l.model, Slots: l.knownSlots(), KeepsRoom: lowest(l.knownSlots(), q.Bounds.Calls) > 1 && q.keepsRoom(now, l),
		TokensPerMinute: lowest(stated(allTokens), stated(projectTokens), math.Round(guessed)), RequestsPerMinute: stated(requests),
		InputTokensPerMinute: stated(inputTokens), OutputTokensPerMinute: stated(outputTokens),
		Running: len(l.running), Waiting: l.open - len(l.running),
	}
}

// Status describes the queue, with up to top agents.
func (q *Queue) Status(now int64, top int) wire.PoolQueue {
	s := q.totals
	for _, l := range q.lanes {
		m := q.statusOf(now, l)
		s.Models = append(s.Models, m)
		s.Slots += m.Slots
		s.TokensPerMinute += m.TokensPerMinute
		s.RequestsPerMinute += m.RequestsPerMinute
		s.KeepsRoom = s.KeepsRoom || m.KeepsRoom
	}
	slices.SortFunc(s.Models, func(a, b wire.QueuedModel) int { return cmp.Compare(a.Model, b.Model) })
	if q.Bounds.LearnsSlots {
		s.LearnedSlots = q.requests.status()
		s.Slots += s.LearnedSlots.Slots
	}
	s.LimitsNothing = q.limitsNoRequest(now)
	s.Slots = lowest(s.Slots, q.Bounds.Calls)
	s.TokensPerMinute = lowest(s.TokensPerMinute, q.Bounds.TokensPerMinute)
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
