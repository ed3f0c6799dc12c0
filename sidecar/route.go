package sidecar

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// agentSegment starts a path that names the agent: /agent/NAME/UPSTREAM/…
const agentSegment = "agent"

var (
	// prefix is what may precede the provider's own path: a gateway, a version.
	prefix = regexp.MustCompile(`^(.*/)?(v\d+\w*|openai)/`)
	// free are paths that generate nothing, except those that starts matches. All others are metered.
	free = regexp.MustCompile(`^/((organizations?|files|uploads|vector_stores|containers|conversations|skills|webhook_endpoints|vaults` +
		`|assistants|compliance|tunnels|user_profiles|environments|memory_stores|agents/(environments|history_stores|memory_stores)` +
		`|projects/[^/]+/(groups|roles|users))(/.*)?` +
		`|(agents|evals|deployments)(/[^/]+)?|threads(/[^/]+(/messages(/.*)?)?)?|chat/completions/[^/]+` +
		`|.*[/:](count_tokens|countTokens|input_tokens|validate|cancel|archive|pause|hangup|reject))$`)
	starts = regexp.MustCompile(`^/(threads/runs|agents/(sessions|automations))$`)
	// unmeterable are paths after which a model works on files or over another connection.
	unmeterable = regexp.MustCompile(`^/(batches|fine_tuning/jobs(/[^/]+/resume)?|evals/[^/]+/runs|(realtime|live|chatkit)(/.*)?)$`)
)

// route is the destination of a request.
type route struct {
	agent    string
	upstream string
	path     string // below the upstream, decoded
	escaped  string // the same as the program sent it
}

// parseRoute reads /UPSTREAM/… and /agent/NAME/UPSTREAM/…
func parseRoute(escaped string) (r route, ok bool) {
	segment, rest, _ := strings.Cut(strings.TrimPrefix(escaped, "/"), "/")
	if segment == agentSegment {
		name, after, found := strings.Cut(rest, "/")
		agent, err := url.PathUnescape(name)
		if !found || err != nil || agent == "" {
			return route{}, false
		}
		r.agent = agent
		segment, rest, _ = strings.Cut(after, "/")
	}
	r.upstream, r.escaped = segment, "/"+rest
	var err error
	r.path, err = url.PathUnescape(r.escaped)
	return r, segment != "" && err == nil && !hasDotSegment(r.path)
}

// hasDotSegment reports whether an upstream may resolve a path to another one, which could have another
// cost or lie outside of the configured URL.
func hasDotSegment(path string) bool {
	for segment := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' || r == '\\' }) {
		if name, _, _ := strings.Cut(segment, ";"); name == "." || name == ".." {
			return true
		}
	}
	return false
}

// kind is how the tokens of a request are determined.
type kind int

const (
	forwarded kind = iota // costs nothing
	generates             // the model reports its usage
	refused               // the usage cannot be determined
)

func kindOf(method, path string) kind {
	switch path {
	case "/v1/chat/completions", "/v1/responses", "/v1/messages", "/v1/embeddings":
		if method == http.MethodPost {
			return generates // most calls need none of the expressions
		}
	}
	path = prefix.ReplaceAllString(strings.TrimRight(path, "/"), "/")
	switch method {
	case http.MethodGet:
		if strings.HasPrefix(path, "/realtime") { // a WebSocket
			return refused
		}
		return forwarded
	case http.MethodHead, http.MethodDelete, http.MethodOptions:
		return forwarded
	}
	switch {
	case free.MatchString(path) && !starts.MatchString(path):
		return forwarded
	case unmeterable.MatchString(path):
		return refused
	}
	return generates
}

// hasOutput reports whether a call of a model generates tokens.
func hasOutput(path string) bool {
	return !strings.HasSuffix(path, "/embeddings") && !strings.HasSuffix(path, "/moderations")
}
