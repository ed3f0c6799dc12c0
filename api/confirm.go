package api

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

type creditTakenKey struct{}

// WithCreditTaken lets the changes of policies with a context take or hide credit that customers have bought.
func WithCreditTaken(ctx context.Context) context.Context {
	return context.WithValue(ctx, creditTakenKey{}, true)
}

// MayTakeCredit reports whether ctx comes from WithCreditTaken, as that of a request with wire.ConfirmCredit does.
func MayTakeCredit(ctx context.Context) bool { return ctx.Value(creditTakenKey{}) != nil }

// withConfirmation returns the context of a request that may change policies.
func withConfirmation(r *http.Request) context.Context {
	if r.Header.Get(wire.HeaderConfirm) == wire.ConfirmCredit {
		return WithCreditTaken(r.Context())
	}
	return r.Context()
}
