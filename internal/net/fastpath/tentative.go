package fastpath

import "context"

type tentativeKey struct{}

// Tentative marks the context of a call whose error nobody sees, because the call is then made again
// on the general path. The context that a [Handler] gets has this mark.
func Tentative(ctx context.Context) context.Context {
	return context.WithValue(ctx, tentativeKey{}, true)
}

// IsTentative reports whether a context has the mark of [Tentative].
func IsTentative(ctx context.Context) bool { return ctx.Value(tentativeKey{}) != nil }
