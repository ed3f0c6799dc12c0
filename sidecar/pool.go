package sidecar

import (
	"context"
	"crypto/rand"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// A call in a pool takes its turn before its hold, so that it holds nothing while it waits. The
// first hold of a kind of call tells the sidecar that there is a pool, so other calls cost nothing more.
//
// A call that its limits have denied takes its hold first from then on. If it kept a turn while it
// waits for those limits, one agent could keep the slots of a whole pool idle.

// callKind is what decides whether a call is in a pool.
type callKind struct{ tenant, agent, upstream, model string }

// pooledKinds remembers the kinds of calls that are in a pool.
type pooledKinds struct {
	kinds sync.Map
	added atomic.Int64
}

const maxPooledKinds = 1 << 14

func (p *pooledKinds) has(k callKind) bool {
	if p.added.Load() == 0 {
		return false
	}
	_, found := p.kinds.Load(k)
	return found
}

func (p *pooledKinds) add(k callKind) {
	if p.added.Add(1)%maxPooledKinds == 0 {
		p.kinds.Clear()
	}
	k.agent = strings.Clone(k.agent) // the names may be parts of a large request
	k.model = strings.Clone(k.model)
	p.kinds.Store(k, true)
}

// holdInTurn asks the limiter for a hold, when it is the call's turn in its pool.
func (s *Server) holdInTurn(ctx context.Context, h *Hold) (*Denial, error) {
	if h.Call == nil || s.opts.Turns == nil {
		return s.opts.Limiter.Hold(ctx, h)
	}
	kind := callKind{h.Tenant, h.Agent, h.Call.Provider, h.Call.Model}
	isFirstAttempt := h.IsTentative && h.Patience == 0
	isPooled := s.pooled.has(kind)
	open := func() (*Denial, error) { return s.opts.Limiter.Hold(ctx, h) }
	if isPooled && isFirstAttempt {
		return s.newTurn(kind, h).hold(ctx, h, open)
	}
	asked := *h
	d, err := open()
	if d != nil || err != nil || h.pool == "" {
		return d, err
	}
	if !isPooled {
		s.pooled.add(kind)
	}
	t := s.newTurn(kind, h)
	if state := t.send(ctx).State; state != wire.TurnWaiting && state != wire.TurnBusy {
		h.turn = t.run(ctx)
		return nil, nil
	}
	cancel := func() {
		s.opts.Limiter.Settle(*h, Used{})
		*h = asked
	}
	if isFirstAttempt {
		cancel()
		return t.hold(ctx, h, open)
	}
	// The call keeps the hold for which it has waited, or it would have to wait again.
	if d, err = t.hold(ctx, h, func() (*Denial, error) { return nil, nil }); d != nil || err != nil {
		cancel()
	}
	return d, err
}

// turn is the place of a call in its pool. The methods that report accept nil.
type turn struct {
	server  *Server
	kind    callKind
	changed chan struct{}

	mu    sync.Mutex
	state wire.Turn
}

func (s *Server) newTurn(kind callKind, h *Hold) *turn {
	return &turn{server: s, kind: kind, changed: make(chan struct{}, 1), state: wire.Turn{
		ID: rand.Text(), State: wire.TurnWaiting, Upstream: kind.upstream, Model: kind.model,
		Stream: h.streams, InputTokens: h.Call.InputTokens, Bytes: h.bytes,
	}}
}

// send tells a node the state. Without a node, a call needs no turn: its hold decides about it.
func (t *turn) send(ctx context.Context) wire.TurnAnswer {
	t.mu.Lock()
	state := t.state
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, wire.TurnLease)
	defer cancel()
	a, err := t.server.opts.Turns.TakeTurn(ctx, t.kind.tenant, t.kind.agent, &state)
	switch {
	case state.State == wire.TurnEnded:
		a.State = wire.TurnEnded
	case err != nil:
		a.State = wire.TurnNoPool
	}
	return a
}

// await returns the first answer that ends the wait for the turn. A call for which no memory is left
// asks only once.
func (t *turn) await(ctx context.Context, h *Hold) wire.TurnAnswer {
	if !t.server.waitingMemory.enter(h) {
		return t.send(ctx)
	}
	defer t.server.waitingMemory.leave(h)
	t.state.Wait = wire.TurnRenewal
	a := t.send(ctx)
	for a.State == wire.TurnWaiting && ctx.Err() == nil && t.server.stopping.Err() == nil {
		a = t.send(ctx)
	}
	t.state.Wait = 0
	return a
}

// hold waits for the turn, and then calls open for the hold.
func (t *turn) hold(ctx context.Context, h *Hold, open func() (*Denial, error)) (d *Denial, err error) {
	a := t.await(ctx, h)
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case a.State == wire.TurnWaiting && t.server.stopping.Err() != nil:
		err = errStopped
	case a.State == wire.TurnWaiting:
		d = noMemoryToWait(a.Pool)
	case a.State == wire.TurnBusy:
		d = &Denial{Message: a.Detail, Wait: time.Duration(a.RetryAfterMS) * time.Millisecond}
	case a.State == wire.TurnNoPool:
		t.server.pooled.kinds.Delete(t.kind)
		return open()
	default:
		d, err = open()
	}
	if d == nil && err == nil {
		h.turn = t.run(ctx)
		return nil, nil
	}
	t.end(&Used{})
	t.send(context.WithoutCancel(ctx))
	return d, err
}

// run reports each change in the background until the call has ended, and renews the turn.
func (t *turn) run(ctx context.Context) *turn {
	t.state.State = wire.TurnRunning
	ctx = context.WithoutCancel(ctx)
	t.server.turns.Go(func() {
		renewal := time.NewTicker(wire.TurnRenewal)
		defer renewal.Stop()
		for ended := false; !ended; {
			select {
			case <-t.changed:
			case <-renewal.C:
			}
			ended = t.send(ctx).State == wire.TurnEnded
		}
	})
	return t
}

func (t *turn) report(change func(*wire.Turn) (urgent bool)) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state.State == wire.TurnEnded || !change(&t.state) {
		return
	}
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// answered reports the status of the upstream, and what it says about its quota.
func (t *turn) answered(r *http.Response) {
	if t == nil {
		return
	}
	headers := quotaHeaders(r)
	status := poolStatus(r)
	t.report(func(state *wire.Turn) bool {
		state.Status = status
		state.Headers = headers
		return len(headers) > 0
	})
}

// generating reports the first token of a stream.
func (t *turn) generating() {
	t.report(func(state *wire.Turn) bool {
		first := state.Stream && !state.Generating
		state.Generating = state.Stream
		return first
	})
}

// end gives the slot to the next call. Only the first end counts.
func (t *turn) end(used *Used) {
	t.report(func(state *wire.Turn) bool {
		state.State = wire.TurnEnded
		state.InputTokens = int64(min(used.InputTokens-min(used.CachedInputTokens, used.InputTokens), ratelimit.MaxTokens))
		state.OutputTokens = int64(min(used.OutputTokens, ratelimit.MaxTokens))
		return true
	})
}
