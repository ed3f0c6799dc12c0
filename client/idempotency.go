package client

import (
	"context"
	"crypto/rand"
)

type idempotencyKey struct{}

// WithIdempotencyKey makes calls with ctx that consume, refund, report usage or write to the
// store take effect once in the cluster, however often they are repeated: nodes store the
// response to a key for 24 hours and return it again. The client therefore also repeats such a
// call after a lost response. Use a new key for each call, such as a UUID, with 1 to 255
// visible ASCII characters. If a key was used for a different call, the node returns 422. Other
// calls ignore the key.
func WithIdempotencyKey(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, idempotencyKey{}, key)
}

// withRetryKey gives a reservation a key that covers only the attempts of one call. Its prefix
// lets the nodes forget the key after ten minutes.
func withRetryKey(ctx context.Context) context.Context {
	return WithIdempotencyKey(ctx, retryKeyPrefix+rand.Text())
}

const retryKeyPrefix = "clawd-retry:"

// idempotencyKey returns the idempotency key of a call, or "".
func (c call) idempotencyKey(ctx context.Context) string {
	if !c.idempotent {
		return ""
	}
	key, _ := ctx.Value(idempotencyKey{}).(string)
	return key
}
