package sidecar

import (
	"net/url"
	"regexp"
	"strings"
)

// agentSegment starts a path that names the agent: /agent/NAME/UPSTREAM/…
const agentSegment = "agent"

var twoVersions = regexp.MustCompile(`^/v1/v\d+/`)

// route is the destination of a request.
type route struct {
	key, agent, session, tag string // for programs that can set only a base URL
	upstream                 string
	path                     string // below the upstream, decoded
	escaped                  string // the same as the program sent it
}

// parseRoute reads /UPSTREAM/…, after any of /key/KEY, /agent/NAME, /session/ID and /tag/TAG. The name of an upstream takes
// precedence over these words.
func parseRoute(escaped string, upstreams map[string]*upstream) (r route, ok bool) {
	segment, rest, _ := strings.Cut(strings.TrimPrefix(escaped, "/"), "/")
	for upstreams[segment] == nil {
		field := r.field(segment)
		text, after, found := strings.Cut(rest, "/")
		value, err := url.PathUnescape(text)
		if field == nil || *field != "" || !found || err != nil || value == "" {
			return r, false
		}
		*field = value
		segment, rest, _ = strings.Cut(after, "/")
	}
	r.upstream, r.escaped = segment, "/"+rest
	if upstreams[segment].dialect.anthropic && (rest == "messages" || rest == "messages/count_tokens") {
		r.escaped = "/v1" + r.escaped // some clients expect the version in their base URL
	}
	if upstreams[segment].dialect.together && twoVersions.MatchString(r.escaped) {
		r.escaped = strings.TrimPrefix(r.escaped, "/v1")
	}
	if upstreams[segment].hasVersion && strings.HasPrefix(r.escaped, "/v1/") {
		r.escaped = strings.TrimPrefix(r.escaped, "/v1")
	}
	var err error
	r.path, err = url.PathUnescape(r.escaped)
	return r, err == nil && !hasDotSegment(r.path)
}

func (r *route) field(segment string) *string {
	switch segment {
	case "key":
		return &r.key
	case agentSegment:
		return &r.agent
	case "session":
		return &r.session
	case "tag":
		return &r.tag
	}
	return nil
}

func isSeparator(r rune) bool { return r == '/' || r == '\\' }

// hasDotSegment reports whether an upstream may resolve a path to another one, which could have another
// cost or lie outside of the configured URL.
func hasDotSegment(path string) bool {
	for segment := range strings.FieldsFuncSeq(path, isSeparator) {
		if name, _, _ := strings.Cut(segment, ";"); name == "." || name == ".." {
			return true
		}
	}
	return false
}

// cleanPath returns a path as a lenient server reads it: without empty segments, parameters of segments, and whatever follows
// a character that ends a path.
func cleanPath(path string) string {
	if end := strings.IndexFunc(path, func(r rune) bool { return r < ' ' || r == '?' || r == '#' }); end >= 0 {
		path = path[:end]
	}
	var clean strings.Builder
	for segment := range strings.FieldsFuncSeq(path, isSeparator) {
		name, _, _ := strings.Cut(segment, ";")
		if name = strings.TrimSpace(name); name != "" {
			clean.WriteString("/")
			clean.WriteString(name)
		}
	}
	return clean.String()
}
