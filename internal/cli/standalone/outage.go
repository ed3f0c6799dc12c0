package standalone

import (
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/sidecar"
)

// decideLocally returns nil if a call may take place although no node answers.
func (l *limiter) decideLocally(h *sidecar.Hold) *sidecar.Denial {
	const outage = "clawd cannot be reached"
	needsNode := func(why string) *sidecar.Denial {
		return &sidecar.Denial{Message: outage + ", and " + why + " " + h.Agent, Wait: time.Second, Unavailable: true}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mode == Deny || l.local.IsStopped(h.Agent):
		return &sidecar.Denial{Message: outage, Wait: time.Second}
	case l.local.NeedsNode(h.Agent):
		return needsNode("only a node can apply the strict limit of")
	case l.mode == Allow:
		return nil
	case !l.local.HasLimits(h.Agent):
		return needsNode("this sidecar does not know the limits of")
	case h.Call != nil && !h.Call.Free && l.local.LimitsMoney(h.Agent):
		return needsNode("only a node can apply the limit of money of")
	}
	if ok, wait := l.local.Take(h.Agent, amountsOf(h), time.Now()); !ok {
		return &sidecar.Denial{Message: outage + ", and " + h.Agent + " has no budget left for the time without it", Wait: wait}
	}
	return nil
}

// amountsOf returns what a call takes from the limits while no node answers.
func amountsOf(h *sidecar.Hold) fallback.Amounts {
	need := fallback.Amounts{Tokens: h.Tokens, Requests: 1, Slots: 1}
	if h.Call != nil {
		need.Input = min(h.Call.InputTokens, h.Tokens)
		need.Output = h.Tokens - need.Input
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
	}
	l.pause = nextPause(l.pause)
	l.down = time.Now().Add(l.pause)
}
