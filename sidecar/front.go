package sidecar

import (
	"context"
	"net/http"
	"net/url"
	"strings"
)

// Direction is what Options.Front has found out about a request. The path of the request still names the upstream, whose name
// selects the prices.
type Direction struct {
	// Origin is the scheme and the host that the program has addressed. It replaces the URL of the upstream. nil = that URL.
	Origin *url.URL
	// OwnCredential keeps the credential of the request, even if the upstream has one.
	OwnCredential bool
	// OutsideAPI reports that the path belongs to another service of the host, such as login or telemetry. A route that no reader
	// knows then costs nothing.
	OutsideAPI bool
	// Unchanged reports that the provider accepts neither an edited request nor a question about its tokens.
	Unchanged bool
	// OnAnswer may change an answer before the sidecar reads its body. For a call of a model, it may also change h.Call.Free, which
	// decides whether the call is billed.
	OnAnswer func(h *Hold, answer *http.Response)
	// OnUncapped gets the upstream and the path of a call that may have started paid work. Default: the sidecar logs a warning.
	OnUncapped func(route string)
}

type directionKey struct{}

// WithDirection returns the context for a request that Options.Front passes on. A caller on the network cannot set a Direction.
func WithDirection(ctx context.Context, d Direction) context.Context {
	return context.WithValue(ctx, directionKey{}, d)
}

func directionOf(r *http.Request) Direction {
	d, _ := r.Context().Value(directionKey{}).(Direction)
	return d
}

// directed returns the upstream as it applies to one request.
func (u *upstream) directed(d Direction) *upstream {
	if d.Origin == nil && !d.OwnCredential {
		return u
	}
	changed := *u
	if d.OwnCredential {
		changed.credential = nil
	}
	if d.Origin != nil {
		if d.Origin.Host != u.url.Host {
			changed.self = nil
		}
		changed.url = d.Origin
		changed.dialect = dialectOf(u.name, d.Origin)
		changed.free = u.free && d.Origin.Hostname() == u.url.Hostname() // a local server may have the name of a provider
	}
	return &changed
}

// keepsSignature reports whether a call goes out with the program's own signature of AWS. The signature covers the path and the
// body, so the sidecar can neither edit the request nor derive another one from it.
func (c *call) keepsSignature(r *http.Request) bool {
	return c.lentIn == "" && strings.HasPrefix(r.Header.Get(authorization), signatureScheme)
}
