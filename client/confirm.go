package client

import "context"

type creditTaken struct{}

// WithCreditTaken confirms that the changes of policies with the context may take or hide prepaid credit
// that customers have bought. Without it, such a change fails with ErrConflict, and has no effect.
func WithCreditTaken(ctx context.Context) context.Context {
	return context.WithValue(ctx, creditTaken{}, true)
}
