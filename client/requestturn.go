package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

const (
	// maxWaitingOfAgent bounds the requests of one agent that wait in a middleware. Further ones are
	// refused without a call to a node.
	maxWaitingOfAgent = 32
	// warningPause is the least time between two warnings that requests pass without a turn.
	warningPause = time.Minute
)

// refusedHere is the answer for a request that may not wait.
var refusedHere = wire.TurnAnswer{State: wire.TurnBusy, RetryAfterMS: 1000}

// waitingRoom counts the requests that a node has told to wait. A request whose first answer is still
// on its way does not count, so neither a burst before free slots nor a silent node fills the room.
type waitingRoom struct {
	mu      sync.Mutex
	byAgent map[string]int
}

func (w *waitingRoom) isFull(agent string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.byAgent[agent] >= maxWaitingOfAgent
}

func (w *waitingRoom) enter(agent string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byAgent[agent] >= maxWaitingOfAgent {
		return false
	}
	if w.byAgent == nil {
		w.byAgent = make(map[string]int)
	}
	w.byAgent[agent]++
	return true
}

func (w *waitingRoom) leave(agent string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.byAgent[agent]--
	if w.byAgent[agent] == 0 {
		delete(w.byAgent, agent)
	}
}

// requestTurn is the place of a request in the queue of an upstream. It sends one state at a time
// and cancels none, because a state that arrives after the end would take a slot again.
type requestTurn struct {
	middleware *middleware
	agent      string
	state      wire.Turn
	wasSent    bool
	isOpen     bool  // the turn needs renewals and an end
	skipped    error // why the request passes without a turn
}

func (m *middleware) newTurn(agent string) *requestTurn {
	return &requestTurn{middleware: m, agent: agent, state: wire.Turn{ID: rand.Text(), State: wire.TurnWaiting, Upstream: m.Upstream}}
}

// take returns TurnBusy if the request must not run.
func (t *requestTurn) take(ctx context.Context) wire.TurnAnswer {
	room := &t.middleware.room
	if room.isFull(t.agent) {
		return refusedHere
	}
	a := t.ask(ctx, 0)
	if a.State != wire.TurnWaiting {
		return a
	}
	if !room.enter(t.agent) {
		return refusedHere
	}
	defer room.leave(t.agent)
	for a.State == wire.TurnWaiting && ctx.Err() == nil {
		a = t.ask(ctx, wire.TurnRenewal)
	}
	if ctx.Err() != nil {
		return refusedHere
	}
	return a
}

// ask lets the request run if no node answers. A node that returns learns of it from a renewal.
func (t *requestTurn) ask(ctx context.Context, wait time.Duration) wire.TurnAnswer {
	a, err := t.send(ctx, wait)
	t.isOpen = a.State != wire.TurnBusy && a.State != wire.TurnNoPool
	t.skipped = err
	if a.State == wire.TurnNoPool {
		t.skipped = fmt.Errorf("no pool has this upstream: run clawd pool set %[1]s --upstream %[1]s --capacity SLOTS", t.state.Upstream)
	}
	return a
}

func (t *requestTurn) send(ctx context.Context, wait time.Duration) (wire.TurnAnswer, error) {
	m := t.middleware
	if !t.wasSent && m.outage.isUnderWay() { // A slow decision must not keep other turns from ending.
		return wire.TurnAnswer{}, ErrUnreachable
	}
	t.wasSent = true
	t.state.Wait = wait
	return askTwice(m.Timeout, func(timeout time.Duration) (wire.TurnAnswer, error) {
		bounded, cancel := withTimeout(context.WithoutCancel(ctx), timeout+wait)
		defer cancel()
		return m.client.Pools.Turn(bounded, t.agent, &t.state)
	})
}

// isUnderWay reports whether the last decision has found no node.
func (o *outage) isUnderWay() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.nextProbe.IsZero()
}

// keep renews the turn in the background until the caller ends it.
func (t *requestTurn) keep() (end func()) {
	ended := make(chan struct{})
	if t.isOpen {
		t.middleware.client.t.background.start(func(ctx context.Context) { t.renew(ctx, ended) })
	}
	return func() { close(ended) }
}

// renew ignores failures, because a turn without renewals ends by itself.
func (t *requestTurn) renew(ctx context.Context, ended <-chan struct{}) {
	began := time.Now()
	renewal := time.NewTicker(wire.TurnRenewal)
	defer renewal.Stop()
	for t.state.State != wire.TurnEnded {
		select {
		case <-renewal.C:
			t.state.State = wire.TurnRunning
		case <-ended:
			t.noteEnd(began)
		case <-ctx.Done():
			t.noteEnd(began)
		}
		_, _ = t.send(ctx, 0)
	}
}

// noteEnd states milliseconds as tokens, so that the queue divides the time of the service. A status or
// an output would make the queue learn slots and quotas, as it does for a model.
func (t *requestTurn) noteEnd(began time.Time) {
	t.state.State = wire.TurnEnded
	t.state.InputTokens = max(time.Since(began).Milliseconds(), 1)
}

// warnIfSkipped is for admitted requests only, because a stopped agent gets no turn either.
func (t *requestTurn) warnIfSkipped(ctx context.Context) {
	if t == nil || t.skipped == nil {
		return
	}
	warnedAt := &t.middleware.warnedAt
	last := warnedAt.Load()
	isDue := last == nil || time.Since(*last) >= warningPause
	if isDue && warnedAt.CompareAndSwap(last, new(time.Now())) {
		slog.WarnContext(ctx, "clawd lets requests pass without a turn", "upstream", t.middleware.Upstream, "error", t.skipped)
	}
}
