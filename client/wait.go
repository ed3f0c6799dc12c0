package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"
)

// ConsumeWithin is ConsumeAmounts for a call that may wait for its tokens, for at most a minute. The node serves the waiting
// calls of an agent in their order of arrival. It denies a call at once if its tokens cannot be available in time.
//
// If the client has several addresses, the call leaves a node that is silent for Options.Timeout,
// and waits at the next one for the rest of its time. It counts once.
func (a *Agents) ConsumeWithin(ctx context.Context, agent string, wait time.Duration, in ConsumeRequest) (Decision, error) {
	c, ans, err := a.t.decideWithin(ctx, agentPath(agent, "/consume"), wait, in)
	if err != nil {
		return Decision{}, err
	}
	var d Decision
	if ans.status == http.StatusTooManyRequests {
		d, err = ans.denial(c)
	} else {
		err = ans.decode(c, &d.Decision)
	}
	return d, err
}

// CreateWithin is Create for a hold that may wait for its tokens, as in Agents.ConsumeWithin.
func (h *Holds) CreateWithin(ctx context.Context, agent string, wait time.Duration, in HoldRequest) (HoldDecision, error) {
	return h.open(ctx, agent, in, func(ctx context.Context, path string, in any) (call, response, error) {
		return h.t.decideWithin(ctx, path, wait, in)
	})
}

// decideWithin is decide for a call that may wait. The time limit of a call begins after that.
func (t *transport) decideWithin(ctx context.Context, path string, wait time.Duration, in any) (call, response, error) {
	c, err := decisionCall(path, in)
	if err != nil {
		return c, response{}, err
	}
	if wait > 0 {
		c.waitEnd = time.Now().Add(wait)
		if len(t.addresses.urls) > 1 && c.idempotencyKey(ctx) == "" { // Only a call with a key can move.
			ctx = withRetryKey(ctx)
		}
	}
	r, err := t.do(ctx, c)
	return c, r, err
}

// A node sends nothing while a call waits in its line, so a paused node looks like a healthy one.
// Waiting in short requests would tell them apart, but each would begin at the end of the line. The
// client therefore probes a node beside the calls that wait there, and ends their attempts if the
// probe gets no answer. A single address is not probed: its calls have nowhere to go, and behind a
// load balancer, the probe would be about another node.

// lines are the attempts that wait at nodes.
type lines struct {
	mu sync.Mutex
	// byNode has an entry while a goroutine probes that node.
	byNode map[string]map[*waitingAttempt]bool
}

type waitingAttempt struct {
	base   string
	cancel context.CancelCauseFunc
}

// waitInLine gives an attempt the rest of its call's wait, and returns the context of the attempt.
func (t *transport) waitInLine(ctx context.Context, c *call) (context.Context, context.CancelFunc) {
	// Even a wait that has ended is stated, so that a node takes the attempt for the call's last one.
	wait := max(time.Until(c.waitEnd).Round(time.Millisecond), time.Millisecond)
	c.query = url.Values{"wait_ms": {strconv.FormatInt(wait.Milliseconds(), 10)}}
	timeout := t.timeoutOf(ctx)
	ctx, stopTimer := withTimeout(ctx, wait+timeout)
	if len(t.addresses.urls) == 1 || wait <= timeout {
		return ctx, stopTimer
	}
	ctx, cancel := context.WithCancelCause(ctx)
	attempt := &waitingAttempt{base: c.base, cancel: cancel}
	if t.lines.enter(attempt) {
		t.background.start(func(ctx context.Context) { t.watchLine(ctx, attempt.base, timeout) })
	}
	return ctx, func() {
		t.lines.leave(attempt)
		cancel(nil)
		stopTimer()
	}
}

// watchLine probes a node while calls wait there. Only silence counts: a node that drains refuses
// connections or is not ready, but still answers its waiting calls.
func (t *transport) watchLine(ctx context.Context, base string, timeout time.Duration) {
	for sleep(ctx, timeout/timeoutSteps) && !t.lines.dropIfEmpty(base) {
		bounded, cancel := withTimeout(ctx, timeout)
		_, err := t.exchange(bounded, call{method: http.MethodGet, path: "/livez", base: base, slow: true})
		if err != nil && hasTimedOut(bounded) {
			t.lines.giveUp(base)
		}
		cancel()
	}
}

// enter reports whether the node of the attempt needs a goroutine that probes it.
func (l *lines) enter(a *waitingAttempt) (isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byNode == nil {
		l.byNode = make(map[string]map[*waitingAttempt]bool)
	}
	isFirst = l.byNode[a.base] == nil
	if isFirst {
		l.byNode[a.base] = make(map[*waitingAttempt]bool)
	}
	l.byNode[a.base][a] = true
	return isFirst
}

func (l *lines) leave(a *waitingAttempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byNode[a.base], a)
}

func (l *lines) dropIfEmpty(base string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isEmpty := len(l.byNode[base]) == 0
	if isEmpty {
		delete(l.byNode, base)
	}
	return isEmpty
}

func (l *lines) giveUp(base string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for a := range l.byNode[base] {
		a.cancel(errTimedOut)
	}
}
