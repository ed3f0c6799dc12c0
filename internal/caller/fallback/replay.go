package fallback

import "context"

type replayKey struct{}

// WithReplayOnly makes a request with ctx ask only for the answer to an earlier attempt, which an
// outage has lost. See wire.HeaderReplayOnly.
func WithReplayOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, replayKey{}, true)
}

// IsReplayOnly reports whether ctx comes from WithReplayOnly.
func IsReplayOnly(ctx context.Context) bool { return ctx.Value(replayKey{}) != nil }
