package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// ConsumeWithin is ConsumeAmounts for a call that may wait for its tokens, for at most a minute. The node serves the waiting
// calls of an agent in their order of arrival. It denies a call at once if its tokens cannot be available in time.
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
	a.t.replaced.check(ctx, in.Policy, &d.Decision, timingOf(ans.header).window)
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
	c.slow = true
	if ms := wait.Milliseconds(); ms > 0 {
		c.query = url.Values{"wait_ms": {strconv.FormatInt(ms, 10)}}
	}
	ctx, cancel := withTimeout(ctx, wait+t.opts.Timeout)
	defer cancel()
	r, err := t.do(ctx, c)
	return c, r, err
}
