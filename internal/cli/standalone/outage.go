package standalone

import (
	"context"
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/sidecar"
)

// whyANode completes the message of each verdict that needs a node. The name of the agent follows.
var whyANode = map[fallback.Verdict]string{
	fallback.Strict:  "only a node can apply the strict limit of",
	fallback.Unknown: "this sidecar does not know the limits of",
	fallback.Paid:    "only a node can apply the limit of money of",
}

// decideLocally returns no denial if a call may take place although no node answers.
func (l *limiter) decideLocally(h *sidecar.Hold) (d *sidecar.Denial, needsNode bool) {
	const outage = "clawd cannot be reached"
	unavailable := func(why string) *sidecar.Denial {
		return &sidecar.Denial{Message: outage + ", and " + why + " " + h.Agent, Wait: time.Second, Unavailable: true}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mode == Deny || l.local.IsStopped(h.Agent) {
		return &sidecar.Denial{Message: outage, Wait: time.Second}, false
	}
	if l.reporter.pending.Load() >= maxWaiting {
		return unavailable("this sidecar has no room to remember the usage of"), false
	}
	switch verdict, wait := l.local.Decide(h.Agent, amountsOf(h), time.Now()); {
	case verdict.NeedsNode():
		return unavailable(whyANode[verdict]), true
	case verdict != fallback.Granted:
		return &sidecar.Denial{Message: outage + ", and " + h.Agent + " has no budget left for the time without it", Wait: wait}, false
	}
	return nil, false
}

// amountsOf returns what a call takes from the limits while no node answers.
func amountsOf(h *sidecar.Hold) fallback.Amounts {
	need := fallback.Amounts{Tokens: h.Tokens, Requests: 1, Slots: 1}
	if h.Call != nil {
		need.Input = min(h.Call.InputTokens, h.Tokens)
		need.Output = h.Tokens - need.Input
		need.IsPaid = !h.Call.Free
	}
	return need
}

func (l *limiter) available() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !time.Now().Before(l.down)
}

// failed keeps the nodes from being asked for a while.
func (l *limiter) failed(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pause == 0 {
		l.log.Warn("clawd cannot be reached", "error", err, "mode", l.mode)
		l.restart.Begin(time.Now())
	}
	l.pause = nextPause(l.pause)
	l.down = time.Now().Add(l.pause)
}

// withNodeTimeout gives a silent node half of the sidecar's timeout. The rest is for another node.
func (l *limiter) withNodeTimeout(ctx context.Context) context.Context {
	return fallback.WithNodeTimeout(ctx, l.timeout/2)
}
