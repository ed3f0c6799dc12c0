// Package errkind has the kinds of errors that all layers share. An error gets its kind where it arises, and each listener maps
// the kinds to its own protocol. Callers test for a kind with errors.Is, never by the text.
//
// The text of an error with a kind reaches the client, so it must not contain secrets.
package errkind

import "errors"

// Kind is a class of errors that a client can react to. It is an error itself, so that %w can add it.
type Kind string

// The kinds.
const (
	Invalid       Kind = "invalid request"
	Forbidden     Kind = "forbidden"
	Quota         Kind = "quota of the tenant"
	NotFound      Kind = "not found"
	Conflict      Kind = "conflict"
	Gap           Kind = "gap"  // a merge page does not continue the known state
	Gone          Kind = "gone" // the object existed, and was removed permanently
	Precondition  Kind = "precondition failed"
	TooLarge      Kind = "too large"
	Unprocessable Kind = "cannot be done" // the request is well-formed, but not possible in the current state
	Unsupported   Kind = "unsupported media type"
	Throttled     Kind = "too many requests" // a peer pushes too fast; the denial of a limit is not an error
	Unavailable   Kind = "unavailable"       // this node cannot do it at present
	Unknown       Kind = "outcome unknown"   // a write may have taken effect, or may still do so
)

// Postponed is Unavailable for one request, which depends on another node. This node is healthy.
var Postponed = New(Unavailable, string(Unavailable))

func (k Kind) Error() string { return string(k) }

// New returns an error with exactly the given text. kind is a Kind, or a more general error that has one.
func New(kind error, text string) error { return &kindError{kind, text} }

type kindError struct {
	kind error
	text string
}

func (e *kindError) Error() string { return e.text }

// Unwrap returns the kind.
func (e *kindError) Unwrap() error { return e.kind }

// Cause returns the cause of an error that fmt.Errorf("%w: %w", kind, cause) has made, for a message that states the kind in
// its own words. It returns any other error as it is.
func Cause(err, kind error) error {
	for e := err; e != nil; e = errors.Unwrap(e) {
		if both, ok := e.(interface{ Unwrap() []error }); ok {
			if parts := both.Unwrap(); len(parts) == 2 && errors.Is(kind, parts[0]) {
				return parts[1]
			}
		}
	}
	return err
}
