package scenes

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
)

// queueLimiter takes turns in a pool with an upstream, as a sidecar does.
type queueLimiter struct {
	*play
	queue *waiting.Queue
	ids   map[*request]string
	byID  map[string]*request
	open  []*request
	count int
}

func newQueueLimiter(p *play) *queueLimiter {
	q := &queueLimiter{play: p, ids: make(map[*request]string), byID: make(map[string]*request)}
	q.queue = waiting.NewQueue(p.mono(), forecastModel, waiting.Learned{})
	p.readsHeaders = true
	// To save processor time, long scenes have fewer ticks than a node, and renewals come late.
	p.every(min(0.02*p.seconds/600, 0.25), func() {
		q.queue.Tick(p.mono())
		q.wake()
	})
	p.every(wire.TurnLease.Seconds()-1, func() {
		q.open = slices.DeleteFunc(q.open, func(r *request) bool { return r.ended })
		for _, r := range q.open {
			q.observe(r)
		}
	})
	return q
}

func (q *queueLimiter) ask(r *request) {
	q.count++
	id := strconv.Itoa(q.count)
	q.ids[r] = id
	q.byID[id] = r
	q.open = append(q.open, r)
	q.observe(r)
}

func (q *queueLimiter) observe(r *request) {
	t := wire.Turn{
		ID: q.ids[r], State: wire.TurnWaiting, Model: r.model.name, Stream: r.stream,
		InputTokens: int64(r.prompt()), Bytes: 4 * int64(r.prompt()), Generating: r.generating,
	}
	if r.sent {
		t.State = wire.TurnRunning
		t.Status = r.status
	}
	if t.Status != 0 {
		t.Headers = r.headers
	}
	if r.ended {
		t.State = wire.TurnEnded
		delete(q.ids, r)
		delete(q.byID, t.ID)
		if r.status == http.StatusOK {
			t.InputTokens = int64(r.prompt() * (1 - r.model.cached))
			t.OutputTokens = int64(r.output)
		} else if r.status != 0 || !r.sent { // The input of an interrupted call counts.
			t.InputTokens = 0
		}
	}
	switch state := q.queue.Update(q.mono(), []waiting.Share{{Name: r.agent.name, Weight: 1}}, &t, 0); {
	case state == wire.TurnBusy:
		q.deny(r, q.queue.RetryAfter(q.mono()).Seconds())
	case state == wire.TurnRunning && !r.sent:
		q.forward(r)
	}
	q.wake()
}

func (q *queueLimiter) wake() {
	for _, news := range q.queue.TakeNews() {
		if r := q.byID[news.ID]; r != nil {
			q.observe(r)
		}
	}
}

func (q *queueLimiter) String() string {
	s := q.queue.Status(q.mono(), 0)
	text := fmt.Sprintf("%d rejected", s.Rejected)
	for _, m := range s.Models {
		text += fmt.Sprintf("; %d+%d calls, %d slots, %.0f/min", m.Running, m.Waiting, m.Slots, m.TokensPerMinute)
	}
	return text
}
