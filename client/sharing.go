package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptrace"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
)

// An HTTP request costs the caller many times more than its decision. Consume calls that are ready
// at the same moment therefore share one request. No call waits for another to arrive.

const (
	maxShared = 256
	// maxDeferred bounds the agents whose calls are known to travel alone.
	maxDeferred = 10_000
	// refusalPause is how long calls travel alone after a proxy or a quota has refused a batch.
	refusalPause = time.Minute
)

// sharing collects the consume calls of a client.
type sharing struct {
	active    atomic.Int64              // consume calls in progress
	refusedAt atomic.Pointer[time.Time] // nil if no batch was refused

	mu       sync.Mutex
	forming  *sharedBatch
	deferred map[string]struct{}
}

type sharedBatch struct {
	base   string
	checks []wire.BatchCheck
	done   chan struct{}
	// After done. Without results and without an error, the batch had no effect.
	results []wire.SharedDecision
	err     error
}

// mayShare reports whether a request carries nothing of its own but the body. An HTTP client of the
// program could read anything from the context.
func (t *transport) mayShare(ctx context.Context, agent string) bool {
	isPlain := ctx.Value(idempotencyKey{}) == nil && httptrace.ContextClientTrace(ctx) == nil
	isTraced := t.opts.Traceparent != nil && t.opts.Traceparent(ctx) != ""
	if !t.ownsHTTPClient || !isPlain || isTraced {
		return false
	}
	return ctx.Err() == nil && utf8.ValidString(agent) && !t.sharing.wasRefused()
}

func (s *sharing) wasRefused() bool {
	at := s.refusedAt.Load()
	return at != nil && time.Since(*at) < refusalPause
}

// consumeShared decides a call together with others. If decided is false, the call had no effect,
// and must be sent alone.
func (t *transport) consumeShared(ctx context.Context, agent string, in *ConsumeRequest) (d timedDecision, decided bool, err error) {
	check := wire.BatchCheck{Agent: agent, Session: in.Session, Model: in.Model, Tokens: clone(in.Tokens), Policy: clone(in.Policy)}
	b, index := t.join(&check)
	if b == nil || (index == 0 && !t.dispatch(b)) {
		return d, false, nil
	}
	select {
	case <-b.done:
		err = b.err
	case <-ctx.Done():
		err = asTimeout(ctx, ctx.Err())
		t.noteAttempt(ctx, b.base, err)
	}
	switch {
	case err != nil:
		return d, true, err
	case b.results == nil || b.results[index].Deferred:
		return d, false, nil
	}
	result := &b.results[index]
	d.Decision = Decision{Decision: result.Decision, Violated: result.Violated}
	d.window = result.WindowSeconds
	return d, true, nil
}

// clone copies an argument, which a caller may change as soon as it has given up.
func clone[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}

// join adds a check to the batch that is forming. It returns nil for an agent that travels alone.
func (t *transport) join(check *wire.BatchCheck) (b *sharedBatch, index int) {
	s := &t.sharing
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, alone := s.deferred[check.Agent]; alone {
		return nil, 0
	}
	if s.forming == nil || len(s.forming.checks) == maxShared {
		s.forming = &sharedBatch{base: t.pick(nil), done: make(chan struct{})}
	}
	s.forming.checks = append(s.forming.checks, *check)
	return s.forming, len(s.forming.checks) - 1
}

// dispatch lets the goroutines that are ready add their checks, and sends the batch. It returns
// false if it has not sent anything.
func (t *transport) dispatch(b *sharedBatch) bool {
	runtime.Gosched()
	s := &t.sharing
	s.mu.Lock()
	if s.forming == b {
		s.forming = nil
	}
	s.mu.Unlock()
	if len(b.checks) > 1 && t.background.start(func(ctx context.Context) { t.sendShared(ctx, b) }) {
		return true
	}
	close(b.done)
	return false
}

// sendShared makes one attempt. Calls that are sent alone have their own repetitions.
func (t *transport) sendShared(ctx context.Context, b *sharedBatch) {
	defer close(b.done)
	body, err := json.Marshal(wire.BatchRequest{Shared: true, Checks: b.checks})
	if err != nil {
		return
	}
	c := call{base: b.base, method: http.MethodPost, path: "/v1/consume", body: body}
	c.header = withHeader(nil, "Content-Type", wire.ContentTypeJSON)
	ans, err := t.exchange(ctx, c)
	t.noteOutcome(b.base, err)
	switch refusal, _ := errors.AsType[*Error](err); {
	case err == nil:
		b.err = t.readShared(c, ans, b)
	case !isUnanswered(err):
		// An invalid check concerns only this batch, but a proxy or a quota refuses all of them.
		if !strings.HasPrefix(refusal.Problem.Field, "checks") {
			t.sharing.refusedAt.Store(new(time.Now()))
		}
	case !hadNoEffect(err) && !errors.Is(err, ErrUnreachable):
		b.err = err
	}
}

func (t *transport) readShared(c call, ans response, b *sharedBatch) error {
	var out struct {
		Results []wire.SharedDecision `json:"results"`
	}
	out.Results = make([]wire.SharedDecision, 0, len(b.checks))
	if err := ans.decode(c, &out); err != nil {
		return err
	}
	if len(out.Results) != len(b.checks) {
		return c.wrap(errors.New("the response lacks decisions"))
	}
	b.results = out.Results
	for i := range b.results {
		if b.results[i].Deferred {
			t.sharing.noteDeferred(b.checks[i].Agent)
		}
	}
	return nil
}

func (s *sharing) noteDeferred(agent string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deferred == nil || len(s.deferred) >= maxDeferred {
		s.deferred = make(map[string]struct{})
	}
	s.deferred[agent] = struct{}{}
}
