package sidecar

import (
	"net/http"
	"regexp"
	"strings"
)

// cost is how the sidecar determines what a request costs.
type cost int

const (
	unknown cost = iota // no reader knows the route: it may cost anything
	metered             // a reader bounds the request, and reads the usage of the answer
	free                // it costs nothing, and an agent may call it with the credential of the upstream
	own                 // it generates nothing, but manages the account or prepares later work: it needs the caller's own credential
	storage             // it runs no model, but the provider charges later for what it stores
	refused             // a model works on files or over another connection, so that its usage cannot be determined
)

// endpoint is what the sidecar knows about a route.
type endpoint struct {
	cost       cost
	read       func(*request) // reads the body, unless the cost is free, own, storage or refused
	model      string         // as the path names it
	deployment bool           // the owner of the account has chosen that name
	keyHeader  string         // where the interface expects a key; "" = Authorization
	// ownKey reports that only a further request gets the result, for which the credential is never lent.
	ownKey bool
	// count returns the request for the provider's free token counter, or no body if there is none. It may be nil.
	count func(r *request, escapedPath string) (path string, body []byte)
	// isFree exempts a request by its body. It may be nil.
	isFree func(body []byte) bool
}

// routePath is a path in the forms that readers match.
type routePath struct {
	clean string // see cleanPath
	lower string // the same in small letters
	own   string // the same without what precedes the provider's own path
}

// ownPrefix is what may precede the provider's own path: a gateway, a version.
var ownPrefix = regexp.MustCompile(`^(.*/)?(v\d+\w*|openai)/`)

// reader knows the routes of one interface. Its patterns match routePath.own, and may be nil.
type reader struct {
	keyHeader string
	// paid returns the endpoint of a route that has a model generate something.
	paid func(p routePath) (endpoint, bool)
	// free, own and storage match writes with these costs, and freeReads matches the other requests that are free.
	free, freeReads, own, storage, refused *regexp.Regexp
}

// readers are asked in this order. Compatible servers offer several interfaces, so the path selects one, not the upstream.
var readers = [...]*reader{&bedrockReader, &geminiReader, &ollamaReader, &openAIReader, &anthropicReader}

func matches(pattern *regexp.Regexp, path string) bool {
	return pattern != nil && pattern.MatchString(path)
}

// endpointOf classifies a request. A route is free only if it is listed and spelt plainly, whereas a paid or refused route is
// recognised in every spelling that a lenient server may accept.
func endpointOf(method, path string, hasBody bool) endpoint {
	if method == http.MethodPost { // most calls need none of the expressions
		switch path {
		case "/v1/chat/completions":
			return chatEndpoint
		case "/v1/responses":
			return responsesEndpoint
		case "/v1/messages":
			return messagesEndpoint
		case "/v1/embeddings":
			return embeddingsEndpoint
		}
	}
	p := routePath{clean: cleanPath(path)}
	p.lower = strings.ToLower(p.clean)
	p.own = ownPrefix.ReplaceAllString(p.lower, "/")
	plain := p.clean == strings.TrimSuffix(path, "/") && !strings.Contains(path, "%")
	if !hasBody && isRead(method) {
		return readEndpoint(method, p, plain)
	}
	for _, r := range readers {
		if plain && method == http.MethodPost && matches(r.free, p.own) {
			return endpoint{cost: free, keyHeader: r.keyHeader}
		}
	}
	for _, r := range readers {
		if matches(r.refused, p.own) && (!plain || !endsWork.MatchString(p.own)) {
			return endpoint{cost: refused}
		}
		if e, ok := r.paid(p); ok {
			return e
		}
	}
	if plain && (method == http.MethodDelete || endsWork.MatchString(p.own)) {
		return endpoint{cost: own}
	}
	for _, r := range readers {
		switch {
		case plain && matches(r.storage, p.own):
			return endpoint{cost: storage}
		case plain && matches(r.own, p.own):
			return endpoint{cost: own}
		}
	}
	return unknownEndpoint(p)
}

// endsWork are routes that only end what another route has started.
var endsWork = regexp.MustCompile(`[/:](cancel|stop|terminate|close|clear|pause|suspend|deactivate|archive|(bulk-)?delete|(self-)?revoke|hangup|reject)$`)

// isRead reports whether a method generates nothing, unless the request has a body.
func isRead(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodDelete || method == http.MethodOptions
}

func readEndpoint(method string, p routePath, plain bool) endpoint {
	if method == http.MethodGet && strings.HasPrefix(p.own, "/realtime") { // a WebSocket
		return endpoint{cost: refused}
	}
	for _, r := range readers {
		if plain && method != http.MethodDelete && matches(r.freeReads, p.own) {
			return endpoint{cost: free, keyHeader: r.keyHeader}
		}
	}
	if plain && method == http.MethodDelete && deletable.MatchString(p.own) {
		return endpoint{cost: free}
	}
	return endpoint{cost: own}
}

// deletable are the things that a program creates through free or metered routes, and so may remove.
var deletable = regexp.MustCompile(`^/(files|responses|interactions|cachedcontents|conversations|conversations/[^/]+/items)/[^/]+$`)

// overridesMethod reports whether a request asks the provider to treat it as one with another method.
func overridesMethod(r *http.Request) bool {
	if r.Header["X-Http-Method-Override"] != nil || r.Header["X-Http-Method"] != nil || r.Header["X-Method-Override"] != nil {
		return true
	}
	if r.URL.RawQuery == "" {
		return false
	}
	query := r.URL.Query()
	return query.Has("$httpMethod") || query.Has("_method")
}
