package client

import (
	"context"
	"net/http/httptrace"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// An HTTP request costs the caller and the node many times more than a decision. Calls of one kind
// that are ready at the same moment therefore share one request. No call waits for another to arrive.

const (
	// maxDeferred bounds the agents whose calls are known to travel alone.
	maxDeferred = 10_000
	// refusalPause is how long calls travel alone after a proxy or a quota has refused a batch.
	refusalPause = time.Minute
)

// sharing collects the calls of a client. Reservations and settlements have separate lanes, because
// only settlements wait for the disk.
type sharing struct {
	consumptions              consumeLane
	reservations, settlements holdLane

	mu sync.Mutex
	// deferred are the agents whose calls could delay others, as under a strict limit.
	deferred map[string]struct{}
}

func (s *sharing) isDeferred(agent string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, alone := s.deferred[agent]
	return alone
}

func (s *sharing) noteDeferred(agent string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deferred == nil || len(s.deferred) >= maxDeferred {
		s.deferred = make(map[string]struct{})
	}
	s.deferred[agent] = struct{}{}
}

// mayShare reports whether the context of a call adds nothing to its request, apart from an
// idempotency key. An HTTP client of the program could read anything from the context.
func (t *transport) mayShare(ctx context.Context, agent string) bool {
	isTraced := httptrace.ContextClientTrace(ctx) != nil || t.opts.Traceparent != nil && t.opts.Traceparent(ctx) != ""
	return t.ownsHTTPClient && !isTraced && ctx.Err() == nil && !t.sharing.isDeferred(agent)
}

// lane collects calls of one kind into batches.
type lane[Call, Result any] struct {
	active    atomic.Int64              // calls in progress
	refusedAt atomic.Pointer[time.Time] // nil if no batch was refused

	mu      sync.Mutex
	forming *batch[Call, Result]
}

// batch is one shared request.
type batch[Call, Result any] struct {
	base  string
	calls []Call
	done  chan struct{}
	// After done. Without results and without an error, each call must be sent alone.
	results []Result
	err     error
}

// enter counts a call until leave, and reports whether it is worth looking for others to share a request with.
func (l *lane[Call, Result]) enter() (hasCompany bool) {
	if l.active.Add(1) == 1 {
		return false
	}
	at := l.refusedAt.Load()
	return at == nil || time.Since(*at) >= refusalPause
}

func (l *lane[Call, Result]) leave() { l.active.Add(-1) }

func (l *lane[Call, Result]) noteRefusal() { l.refusedAt.Store(new(time.Now())) }

// share sends a call to base in a batch of at most size calls. send makes one attempt for a batch,
// and sets its results or its error. Without a result and without an error, the call must be sent alone.
func (l *lane[Call, Result]) share(
	ctx context.Context, t *transport, base string, c *Call, size int, send func(context.Context, *batch[Call, Result]),
) (*Result, error) {
	b, index := l.join(base, c, size)
	if index == 0 {
		l.dispatch(t, b, send)
	}
	select {
	case <-b.done:
	case <-ctx.Done():
		return nil, asTimeout(ctx, ctx.Err())
	}
	if b.results == nil {
		return nil, b.err
	}
	return &b.results[index], nil
}

// join adds a call to the batch that is forming, or begins a new one.
func (l *lane[Call, Result]) join(base string, c *Call, size int) (b *batch[Call, Result], index int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.forming == nil || l.forming.base != base || len(l.forming.calls) == size {
		l.forming = &batch[Call, Result]{base: base, done: make(chan struct{})}
	}
	l.forming.calls = append(l.forming.calls, *c)
	return l.forming, len(l.forming.calls) - 1
}

// dispatch lets the goroutines that are ready add their calls, and then has the batch sent, unless it has only one call.
func (l *lane[Call, Result]) dispatch(t *transport, b *batch[Call, Result], send func(context.Context, *batch[Call, Result])) {
	runtime.Gosched()
	l.mu.Lock()
	if l.forming == b {
		l.forming = nil
	}
	l.mu.Unlock()
	isSent := len(b.calls) > 1 && t.background.start(func(ctx context.Context) {
		defer close(b.done)
		send(ctx, b)
	})
	if !isSent {
		close(b.done)
	}
}
