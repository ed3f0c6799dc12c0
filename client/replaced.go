package client

import (
	"context"
	"log/slog"
	"math"
	"sync"

	"github.com/openclaw/clawd/api/wire"
)

// maxReplaced bounds the names about which a client warns.
const maxReplaced = 1000

// replacedLimits has the names of the limits that a stored policy has replaced. It is safe for
// concurrent use.
type replacedLimits struct {
	mu     sync.Mutex
	warned map[string]bool
}

// check warns once if a node's decision is not about a named limit. window is the number of seconds
// in which the deciding limit fills, or 0 if the node has not stated it.
func (r *replacedLimits) check(ctx context.Context, limit *InlinePolicy, d *wire.Decision, window int64) {
	if limit == nil || limit.Name == "" || d.Reason != "" || d.Limit == 0 {
		return
	}
	own := limit.IntervalSeconds.Float()
	if limit.RefillRate > 0 {
		own *= float64(limit.Capacity) / limit.RefillRate.Float()
	}
	hasOtherWindow := window > 0 && math.Abs(float64(window)-own) > 1+own/100
	isReplaced := len(d.Limits) > 0 || d.Limit != limit.Capacity || hasOtherWindow
	if isReplaced && r.add(limit.Name) {
		slog.WarnContext(ctx, "clawd: a stored policy has replaced a limit: to apply both, make the limit independent",
			"agent", d.Agent, "limit", limit.Name)
	}
}

// add reports whether a name is new, and has found room.
func (r *replacedLimits) add(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.warned[name] || len(r.warned) >= maxReplaced {
		return false
	}
	if r.warned == nil {
		r.warned = make(map[string]bool)
	}
	r.warned[name] = true
	return true
}
