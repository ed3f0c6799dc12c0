package api

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// problemOf converts an error into a problem document. internal reports that the error has no known kind: then its text
// belongs into the log, not into the response.
func problemOf(err error) (p wire.Problem, internal bool) {
	for _, s := range statuses {
		if errors.Is(err, s.kind) {
			p = blank(s.status)
			p.Type = s.typ
			p.Code = codeOf(err)
			p.Field, p.Detail = access.Mask(fieldOf(err)), access.Mask(detailOf(err))
			return p, false
		}
	}
	p = blank(http.StatusInternalServerError)
	p.Detail = "an internal error; the log tells more under the request id"
	return p, true
}

// blank returns the problem of a status, without details.
func blank(status int) wire.Problem {
	title := http.StatusText(status)
	if status == statusClientGone {
		title = "Client Closed Request"
	}
	return wire.Problem{Type: wire.ProblemBlank, Title: title, Status: status}
}

// fieldOf returns the field that an error names, or "".
func fieldOf(err error) string {
	var field *FieldError
	if errors.As(err, &field) {
		return field.Field
	}
	name, _, _ := foreignField(err)
	return name
}

// foreignField returns the field in a validation error of another package.
func foreignField(err error) (field, reason string, found bool) {
	var policy *ratelimit.FieldError
	if errors.As(err, &policy) {
		return policy.Field, policy.Reason, true
	}
	var price *rating.FieldError
	if errors.As(err, &price) {
		return price.Field, price.Reason, true
	}
	return "", "", false
}

// detailOf returns the text of an error. Field errors of other packages get the same form as FieldError.
func detailOf(err error) string {
	if field, reason, ok := foreignField(err); ok {
		return field + " " + reason
	}
	return err.Error()
}

// within prefixes the field of an error with its parent object: capacity becomes policy.capacity. An error without a field
// becomes one about the object.
func within(object string, err error) error {
	var field *FieldError
	if !errors.As(err, &field) {
		name, reason, ok := foreignField(err)
		if !ok {
			return err
		}
		field = &FieldError{Field: name, Reason: reason, Kind: ErrInvalid}
	}
	if field.Field != "" {
		object += "." + field.Field
	}
	return &FieldError{Field: object, Reason: field.Reason, Kind: field.Kind}
}

// inCheck is within for the i-th check of a batch. Errors about the JSON syntax remain about the body.
func inCheck(i int, err error) error {
	if fieldOf(err) == "body" {
		return err
	}
	return within("checks["+strconv.Itoa(i)+"]", err)
}

// RefusedConnection returns the complete response to a connection above the limit, for listeners without TLS.
func RefusedConnection() []byte {
	p := blank(http.StatusServiceUnavailable)
	p.Detail = "too many connections are open already (max-connections, max-connections-per-address)"
	body := appendJSON(nil, p)
	return fmt.Appendf(nil, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: %s\r\nRetry-After: 1\r\nConnection: "+
		"close\r\nContent-Length: %d\r\n\r\n%s",
		typeProblem[0], len(body), body)
}
