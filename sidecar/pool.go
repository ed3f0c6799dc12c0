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

// A call in a pool takes its turn before its hold, so that it holds nothing while it waits. The first
// call of each model asks for a turn, and the answer tells the sidecar if later calls need none.
//
// A call that its limits delay gives its turn back. If it kept the turn while it waits for those
// limits, one agent could keep the slots of a whole pool idle. It then keeps its hold while it waits
// for a new turn, or it would have to wait for its limits again.

// Turns decides when model calls go to the upstream of a pool.
type Turns interface {
	// TakeTurn takes the state of a call, and returns its state in the queue of its pool.
	TakeTurn(ctx context.Context, tenant, agent string, t *wire.Turn) (wire.TurnAnswer, error)
}

// callKind is what decides whether a call is in the pool of an upstream.
type callKind struct{ tenant, upstream, model string }

func kindOf(h *Hold) callKind { return callKind{h.Tenant, h.Call.Provider, h.Call.Model} }

// unpooledKinds remembers the kinds of calls that need no turn.
type unpooledKinds struct {
	kinds sync.Map
	added atomic.Int64
}

const maxUnpooledKinds = 1 << 14

func (p *unpooledKinds) has(k callKind) bool {
	_, found := p.kinds.Load(k)
	return found
}

func (p *unpooledKinds) add(k callKind) {
	if p.added.Add(1)%maxUnpooledKinds == 0 {
		p.kinds.Clear()
	}
	k.model = strings.Clone(k.model) // the name may be a part of a large request
	p.kinds.Store(k, true)
}

// takeTurnFirst waits for the turn of a call that may be in a pool, and puts it into h.
func (s *Server) takeTurnFirst(ctx context.Context, h *Hold) (*Denial, error) {
	if h.Call == nil || h.Call.Route == ratelimit.RouteStorage || s.opts.Turns == nil || s.unpooled.has(kindOf(h)) {
		return nil, nil
	}
	return s.takeTurn(ctx, h)
}

// beginTurn follows the grant of a hold. If the call is in a pool and has no turn yet, it waits for
// one. After a refusal, it cancels the hold.
func (s *Server) beginTurn(ctx context.Context, h *Hold) (*Denial, error) {
	if h.turn == nil && s.opts.Turns != nil && (h.pool != "" || h.TurnCounts) {
		s.unpooled.kinds.Delete(kindOf(h)) // The pool may be new.
		if d, err := s.takeTurn(ctx, h); d != nil || err != nil {
			s.opts.Limiter.Settle(*h, Used{})
			return d, err
		}
	}
	h.turn.run(ctx)
	return nil, nil
}

// takeTurn waits for the turn of a call, and puts it into h unless the call needs none.
func (s *Server) takeTurn(ctx context.Context, h *Hold) (d *Denial, err error) {
	t := s.newTurn(h)
	switch a := t.await(ctx, h); {
	case ctx.Err() != nil:
		err = ctx.Err()
	case a.State == wire.TurnWaiting && s.stopping.Err() != nil:
		err = errStopped
	case a.State == wire.TurnWaiting:
		d = noMemoryToWait(a.Pool)
	case a.State == wire.TurnBusy:
		d = &Denial{Message: a.Detail, Wait: time.Duration(a.RetryAfterMS) * time.Millisecond}
		d.Fields = &wire.ModelDenial{Cause: wire.CausePool, Limit: a.Pool}
	case a.State == wire.TurnNoPool:
		if a.Pool == "" {
			s.unpooled.add(t.kind)
		}
		return nil, nil
	default:
		h.turn = t
		return nil, nil
	}
	t.giveBack(ctx)
	return d, err
}

// turn is the place of a call in its pool. The methods that report accept nil.
type turn struct {
	server  *Server
	kind    callKind
	agent   string
	changed chan struct{}

	mu    sync.Mutex
	state wire.Turn
}

func (s *Server) newTurn(h *Hold) *turn {
	return &turn{server: s, kind: kindOf(h), agent: h.Agent, changed: make(chan struct{}, 1), state: wire.Turn{
		ID: rand.Text(), State: wire.TurnWaiting, Upstream: h.Call.Provider, Model: h.Call.Model,
		Stream: h.streams, InputTokens: h.Call.InputTokens, Bytes: h.bytes, Counts: h.TurnCounts,
	}}
}

// unknownPool keeps the sidecar from remembering that a call needs no turn, if no node has said so.
const unknownPool = "?"

// send tells a node the state. Without a node, a call needs no turn: its hold decides about it.
func (t *turn) send(ctx context.Context) wire.TurnAnswer {
	t.mu.Lock()
	state := t.state
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, wire.TurnLease)
	defer cancel()
	a, err := t.server.opts.Turns.TakeTurn(ctx, t.kind.tenant, t.agent, &state)
	switch {
	case state.State == wire.TurnEnded:
		a.State = wire.TurnEnded
	case err != nil:
		a.State, a.Pool = wire.TurnNoPool, unknownPool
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

// giveBack ends the turn of a call that has not begun, and reports whether there was one.
func (t *turn) giveBack(ctx context.Context) bool {
	if t != nil {
		t.end(&Used{})
		t.send(context.WithoutCancel(ctx))
	}
	return t != nil
}

// run reports each change in the background until the call has ended, and renews the turn.
func (t *turn) run(ctx context.Context) {
	if t == nil {
		return
	}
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
