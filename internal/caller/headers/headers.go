// Package headers passes header fields from the sidecar to the requests of the Go client, whose
// public interface does not have them. Its functions may be called concurrently.
package headers

import (
	"context"
	"net/http"
)

type contextKey struct{}

type field struct {
	name, value string
	outer       *field
}

// With makes the requests with the returned context carry a further field.
func With(ctx context.Context, name, value string) context.Context {
	outer, _ := ctx.Value(contextKey{}).(*field)
	return context.WithValue(ctx, contextKey{}, &field{name, value, outer})
}

// Add adds the fields of a context to a header.
func Add(ctx context.Context, to http.Header) {
	for f, _ := ctx.Value(contextKey{}).(*field); f != nil; f = f.outer {
		to.Add(f.name, f.value)
	}
}
