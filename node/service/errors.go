package service

import (
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/node/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// amountFields are the fields of a request with the amount of each unit.
var amountFields = map[ratelimit.Unit]string{
	ratelimit.Tokens: "tokens", ratelimit.Requests: "amounts.requests", ratelimit.Money: "amounts.money",
	ratelimit.InputTokens: "amounts.input_tokens", ratelimit.CachedTokens: "amounts.cached_input_tokens", ratelimit.OutputTokens: "amounts.output_tokens",
}

// notFoundError adds the kind without repeating the text, because errors of the replica already state that something was not
// found.
type notFoundError struct{ error }

func (e notFoundError) Unwrap() []error { return []error{api.ErrNotFound, e.error} }

// sessionsError is a conflict that ends when sessions expire.
type sessionsError struct {
	cause *replica.TooManySessionsError
}

func (e *sessionsError) Error() string   { return api.ErrConflict.Error() + ": " + e.cause.Error() }
func (e *sessionsError) Unwrap() []error { return []error{api.ErrConflict, e.cause} }

// RetryAfter returns when to retry.
func (e *sessionsError) RetryAfter() time.Duration { return e.cause.Wait }

// apiError adds the kind of package api to an error of the replica.
func apiError(err error) error {
	if err == nil {
		return nil // before the targets of errors.As, which are allocated
	}
	var limit *replica.LimitError
	var bound *access.BoundError
	var sessions *replica.TooManySessionsError
	switch {
	case errors.As(err, &bound):
		return &api.QuotaError{Tenant: bound.Tenant, Quota: bound.Quota.String(), Wait: bound.Wait}
	case errors.As(err, &limit):
		return api.Invalid(amountFields[limit.Rule.Unit], "is %s", err)
	case errors.Is(err, replica.ErrSession):
		return api.Invalid("session", "%s", err)
	case errors.As(err, &sessions):
		return &sessionsError{sessions}
	case errors.Is(err, replica.ErrLimit):
		return api.Invalid("tokens", "is %s", err)
	case errors.Is(err, replica.ErrTooManyInline), errors.Is(err, replica.ErrConflict), errors.Is(err, replica.ErrSelf), errors.Is(err, replica.ErrParent),
		errors.Is(err, hold.ErrClosed), errors.Is(err, replica.ErrPriceFrozen), errors.Is(err, replica.ErrEventConflict):
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	case errors.Is(err, replica.ErrNotFound):
		return notFoundError{err}
	case errors.Is(err, replica.ErrKeyReused), errors.Is(err, replica.ErrCurrency), errors.Is(err, replica.ErrTooLate), errors.Is(err, replica.ErrFuture), errors.Is(err, rating.ErrTooMuch),
		errors.Is(err, replica.ErrTooDetailed):
		return fmt.Errorf("%w: %w", api.ErrUnprocessable, err)
	case errors.Is(err, hold.ErrUsed):
		return api.Invalid("tokens", "is %s", err)
	case errors.Is(err, hold.ErrExpired):
		return fmt.Errorf("%w: %w", api.ErrGone, err)
	case errors.Is(err, hold.ErrFull), errors.Is(err, replica.ErrCrowded):
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	case errors.Is(err, replica.ErrPrecondition):
		return fmt.Errorf("%w: %w", api.ErrPrecondition, err)
	}
	return err
}
