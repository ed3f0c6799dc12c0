package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/openclaw/clawd/ratelimit"
)

// legacyOptions returns the options of a middleware with a Limit beside a node of release 0.9.0, which
// knows neither names of limits nor windows. The name of the agent then keeps limits apart.
func legacyOptions(o MiddlewareOptions) MiddlewareOptions {
	limit := InlinePolicy{Capacity: o.Limit.Capacity, RefillRate: o.Limit.RefillRate, IntervalSeconds: o.Limit.IntervalSeconds}
	if isWindow(o.Limit) {
		limit.RefillRate = ratelimit.Whole(limit.Capacity)
	}
	suffix := ""
	if o.Limit.Name != "" {
		suffix = "#" + o.Limit.Name
	} else if o.Key == nil {
		suffix = fmt.Sprintf("#%d/%v/%v", limit.Capacity, limit.RefillRate, limit.IntervalSeconds)
	}
	keyOf := withDefaultKey(o).Key
	o.Key = func(r *http.Request) string {
		if key := keyOf(r); key != "" {
			return key + suffix
		}
		return ""
	}
	o.Limit = &limit
	return o
}

// noteOldNode reports whether err is the refusal of such a node, and m.legacy serves from now on. The
// middleware does not change back, because each change would begin its counts again.
func (m *middleware) noteOldNode(ctx context.Context, err error) bool {
	refusal, isRefusal := errors.AsType[*Error](err)
	if !isRefusal || m.legacy == nil {
		return false
	}
	field := refusal.Problem.Field
	isNewField := field == "policy.name" || field == "policy.algorithm"
	if !isNewField || refusal.Problem.Detail != field+" is not a known field" {
		return false
	}
	if !m.hasOldNodes.Swap(true) {
		slog.WarnContext(ctx, "a node of clawd runs release 0.9.0 or older, so a window acts as a token bucket, "+
			"and the agent's name contains the limit: upgrade all nodes, and then restart this process")
	}
	return true
}
