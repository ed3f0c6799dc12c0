package fallback

import (
	"context"
	"time"
)

type nodeTimeoutKey struct{}

// WithNodeTimeout makes a request with ctx move to the next node after a silence of d, instead of
// the client's timeout. A caller with a shorter deadline would otherwise spend all of it at one
// paused node, and take that for an outage.
func WithNodeTimeout(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, nodeTimeoutKey{}, d)
}

// NodeTimeout returns the value of WithNodeTimeout, or 0.
func NodeTimeout(ctx context.Context) time.Duration {
	d, _ := ctx.Value(nodeTimeoutKey{}).(time.Duration)
	return d
}
