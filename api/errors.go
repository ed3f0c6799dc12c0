package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Kinds of errors that a backend may return, usually wrapped with context by %w. The caller sees the context as the detail of
// the problem, so it must not contain secrets. Any other error becomes status 500, and only the log contains its text.
var (
	ErrInvalid       error = errkind.Invalid // prefer Invalid, which names the field
	ErrForbidden     error = errkind.Forbidden
	ErrQuota         error = errkind.Quota
	ErrNotFound      error = errkind.NotFound
	ErrConflict      error = errkind.Conflict
	ErrGap           error = errkind.Gap
	ErrGone          error = errkind.Gone
	ErrPrecondition  error = errkind.Precondition
	ErrTooLarge      error = errkind.TooLarge
	ErrUnprocessable error = errkind.Unprocessable
	ErrUnsupported   error = errkind.Unsupported
	ErrThrottled     error = errkind.Throttled
	ErrUnavailable   error = errkind.Unavailable

	// ErrOutcomeUnknown marks a write that may have taken effect. Another kind may accompany it.
	ErrOutcomeUnknown error = errkind.Unknown
	// ErrPostponed is an ErrUnavailable that says nothing about the health of this node.
	ErrPostponed = errkind.Postponed
	// ErrAboveLimit is an ErrInvalid for a call that needs more than a limit ever allows.
	ErrAboveLimit = errkind.New(ErrInvalid, "above the whole limit")
	// ErrTakesCredit is an ErrConflict for a change that takes or hides bought credit; see MayTakeCredit.
	ErrTakesCredit = errkind.New(ErrConflict, "nothing was changed")
)

// statuses maps each kind to a status. The first match counts.
var statuses = []struct {
	kind   error
	status int
	typ    string
}{
	{ErrInvalid, http.StatusBadRequest, wire.ProblemBlank},
	{ratelimit.ErrInvalidPolicy, http.StatusBadRequest, wire.ProblemBlank},
	{ratelimit.ErrInvalidPool, http.StatusBadRequest, wire.ProblemBlank},
	{rating.ErrInvalidPrice, http.StatusBadRequest, wire.ProblemBlank},
	{ErrUnauthorized, http.StatusUnauthorized, wire.ProblemBlank},
	{ErrForbidden, http.StatusForbidden, wire.ProblemBlank},
	{ErrNotFound, http.StatusNotFound, wire.ProblemBlank},
	{errMethod, http.StatusMethodNotAllowed, wire.ProblemBlank},
	{ErrConflict, http.StatusConflict, wire.ProblemBlank},
	{ErrGap, http.StatusConflict, wire.ProblemBlank},
	{ErrGone, http.StatusGone, wire.ProblemBlank},
	{ErrPrecondition, http.StatusPreconditionFailed, wire.ProblemBlank},
	{ErrTooLarge, http.StatusRequestEntityTooLarge, wire.ProblemBlank},
	{ErrUnprocessable, http.StatusUnprocessableEntity, wire.ProblemBlank},
	{ErrUnsupported, http.StatusUnsupportedMediaType, wire.ProblemBlank},
	{ErrQuota, http.StatusTooManyRequests, wire.ProblemQuotaExceeded},
	{ErrThrottled, http.StatusTooManyRequests, wire.ProblemBlank},
	{ErrUnavailable, http.StatusServiceUnavailable, wire.ProblemReducedCapacity},
	{errUnconfirmed, http.StatusGatewayTimeout, wire.ProblemBlank},
	{context.DeadlineExceeded, http.StatusServiceUnavailable, wire.ProblemReducedCapacity},
	{context.Canceled, statusClientGone, wire.ProblemBlank},
	{ErrOutcomeUnknown, http.StatusGatewayTimeout, wire.ProblemBlank},
}

// codes maps the causes that programs act on to their names on the wire.
var codes = map[string]error{
	wire.CodeEventTooOld:    rating.ErrTooOld,
	wire.CodeEventInFuture:  rating.ErrFuture,
	wire.CodeOutcomeUnknown: ErrOutcomeUnknown,
	wire.CodePostponed:      ErrPostponed,
	wire.CodeAboveLimit:     ErrAboveLimit,
	wire.CodeTakesCredit:    ErrTakesCredit,
}

func codeOf(err error) string {
	for code, cause := range codes {
		if errors.Is(err, cause) {
			return code
		}
	}
	return ""
}

// ErrUnderWay reports that another call with the same idempotency key is in progress. The client should retry.
var ErrUnderWay = fmt.Errorf("%w: a request with this Idempotency-Key is under way", ErrConflict)

// errMethod reports that the path exists, but not with this method.
var errMethod = errors.New("method not allowed")

// statusClientGone appears only in the metrics, for requests whose client disconnected before the response.
const statusClientGone = 499

// FieldError names the invalid part of a request. Field is a path into the body (checks[3].tokens), or the name of a query
// parameter, header or path parameter.
type FieldError struct {
	Field  string
	Reason string
	Kind   error // default ErrInvalid
}

// Invalid returns a FieldError of kind ErrInvalid.
func Invalid(field, format string, args ...any) error {
	return &FieldError{Field: field, Reason: fmt.Sprintf(format, args...), Kind: ErrInvalid}
}

// InvalidCheck is Invalid for a field of the i-th check of a batch.
func InvalidCheck(i int, field, format string, args ...any) error {
	return Invalid(fmt.Sprintf("checks[%d].%s", i, field), format, args...)
}

func (e *FieldError) Error() string { return e.Field + " " + e.Reason }

// Unwrap returns the kind.
func (e *FieldError) Unwrap() error { return e.Kind }

// unknown reports an unknown field or parameter. It repeats at most the start of the name; if the name is empty, the error is
// about the parent.
func unknown(holder, name, kind string) error {
	const longest = 64
	switch {
	case name == "":
		return Invalid(holder, "has a %s without a name", kind)
	case len(name) > longest:
		name = strings.ToValidUTF8(name[:longest], "") + "…"
	}
	return Invalid(name, "is not a known %s", kind)
}
