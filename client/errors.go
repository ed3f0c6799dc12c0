package client

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// Kinds of errors, for errors.Is. An *Error also contains the status and the problem document.
var (
	// ErrDenied reports that a limit denied the call. Nothing was consumed. The error for a call above
	// the whole limit is also an ErrInvalid.
	ErrDenied = errors.New("denied by the rate limit")
	// ErrInvalid reports that the node rejected the request (400, 405, 413, 415, 422). Repeating it has the
	// same result.
	ErrInvalid = errors.New("invalid request")
	// ErrUnauthorized reports that the API key is missing or invalid (401).
	ErrUnauthorized = errors.New("unauthorized")
	// ErrForbidden reports that the role of the API key does not allow the call (403).
	ErrForbidden = errors.New("forbidden")
	// ErrNotFound reports that the policy, key, member or other object does not exist (404).
	ErrNotFound = errors.New("not found")
	// ErrConflict reports that the state of the object does not allow the call (409).
	ErrConflict = errors.New("conflict")
	// ErrPrecondition: If-Match or If-None-Match did not match (412).
	ErrPrecondition = errors.New("precondition failed")
	// ErrUnavailable reports that the node cannot process the call now (502, 503, 504); another node may.
	ErrUnavailable = errors.New("node unavailable")
	// ErrOutcomeUnknown reports that a write may have taken effect, or may still do so. Such an
	// error is also an ErrUnavailable.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrUnreachable reports that no connection was established, so the node did not receive the call.
	ErrUnreachable = errors.New("node unreachable")
	// ErrPending accompanies the error of a settlement or a cancellation that the client goes on
	// repeating. Client.Close waits for it.
	ErrPending = errors.New("the client repeats the call in the background")
)

// Error is an unsuccessful response.
type Error struct {
	Method string // HTTP method of the call
	Path   string // path of the call, without host and query
	Status int    // HTTP status
	// Problem is the node's description of the error. Title and Detail are empty if the
	// response does not come from clawd, but for example from a gateway.
	Problem wire.Problem
	// RetryAfter is the time that the node asks callers to wait; 0 = not stated.
	RetryAfter time.Duration
	// Location is the target of a redirect, as scheme://host. The client does not follow
	// redirects.
	Location string
}

// Error returns the node's description in one sentence.
func (e *Error) Error() string {
	switch {
	case e.Problem.Detail != "":
		return e.Problem.Detail
	case e.Problem.Title != "":
		return e.Problem.Title
	case e.Location != "":
		return fmt.Sprintf("%s %s is redirected to %s (%d): the client sends the API key only to the configured address; "+
			"if the new address is correct, configure it",
			e.Method, e.Path, e.Location, e.Status)
	default:
		return fmt.Sprintf("%s %s answered %d %s", e.Method, e.Path, e.Status, http.StatusText(e.Status))
	}
}

// Is reports whether the status belongs to a kind, so that errors.Is(err, ErrNotFound) works.
func (e *Error) Is(target error) bool {
	if target == ErrOutcomeUnknown {
		return e.Status == http.StatusBadGateway || e.Status == http.StatusGatewayTimeout || e.Problem.Code == wire.CodeOutcomeUnknown
	}
	return kindOf(e.Status) == target || (target == ErrDenied && e.isAboveLimit())
}

// isAboveLimit reports a call that needs more than a limit ever allows.
func (e *Error) isAboveLimit() bool { return e.Problem.Code == wire.CodeAboveLimit }

func kindOf(status int) error {
	switch status {
	case http.StatusTooManyRequests:
		return ErrDenied
	case http.StatusUnauthorized:
		return ErrUnauthorized
	case http.StatusForbidden:
		return ErrForbidden
	case http.StatusNotFound:
		return ErrNotFound
	case http.StatusConflict:
		return ErrConflict
	case http.StatusPreconditionFailed:
		return ErrPrecondition
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ErrUnavailable
	}
	if status >= 400 && status < 500 {
		return ErrInvalid
	}
	return nil
}
