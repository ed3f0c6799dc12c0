package api

import (
	"fmt"
	"net/http"
	"strings"
)

// Condition is the content of the If-Match and If-None-Match headers. The zero value is always met. Its elements are the
// versions in the entity tags, or "*" for any; weak tags start with W/.
type Condition struct {
	Match     []string // nil = no header
	NoneMatch []string
}

// Check returns ErrPrecondition unless the current state meets the condition. Backends call it with the write lock held.
func (c Condition) Check(exists bool, version string) error {
	if c.Match != nil && !(exists && matches(c.Match, version)) {
		return fmt.Errorf("%w: If-Match does not hold", ErrPrecondition)
	}
	if c.NoneMatch != nil && exists && matchesWeakly(c.NoneMatch, version) {
		return fmt.Errorf("%w: If-None-Match does not hold", ErrPrecondition)
	}
	return nil
}

// matches is the strong comparison of RFC 9110, section 8.8.3.2: a weak tag matches nothing.
func matches(tags []string, version string) bool {
	for _, t := range tags {
		if t == "*" || t == version {
			return true
		}
	}
	return false
}

// matchesWeakly is the weak comparison.
func matchesWeakly(tags []string, version string) bool {
	for _, t := range tags {
		if t == "*" || strings.TrimPrefix(t, "W/") == version {
			return true
		}
	}
	return false
}

// etag returns the entity tag of a version.
func etag(version string) string { return `"` + version + `"` }

// unmodified evaluates the conditions of a GET for content with the version. done reports that the client has this version,
// and that the response was written. It ignores malformed headers.
func unmodified(w http.ResponseWriter, r *http.Request, version string) (done bool, err error) {
	match, err := parseTags("If-Match", r.Header["If-Match"])
	if err == nil && match != nil && !matches(match, version) {
		return false, fmt.Errorf("%w: If-Match does not hold", ErrPrecondition)
	}
	none, err := parseTags("If-None-Match", r.Header["If-None-Match"])
	if err != nil || none == nil || !matchesWeakly(none, version) {
		return false, nil
	}
	w.WriteHeader(http.StatusNotModified)
	return true, nil
}

// withoutConditions refuses a request to the store that has a header which h cannot check. Suppose
// that a former owner renews its lease with /expire and If-Match. If the node ignored the header,
// that request would extend the lease of the next owner.
func withoutConditions(h handler, headers ...string) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		for _, header := range headers {
			if r.Header.Get(header) != "" {
				return Invalid(header, "cannot be checked on this route, so nothing was done: remove the header, "+
					"or use PUT or DELETE of one key (in a batch, if_match or if_none_match of an operation)")
			}
		}
		return h(w, r)
	}
}

// parseTags reads the value of If-Match or If-None-Match: "*" or a list of entity tags. An absent header is nil.
func parseTags(field string, values []string) ([]string, error) {
	if len(values) == 0 {
		return nil, nil
	}
	joined := strings.TrimSpace(strings.Join(values, ","))
	if joined == "*" {
		return []string{"*"}, nil
	}
	tags := []string{}
	for rest := joined; ; {
		rest = strings.TrimLeft(rest, " \t,")
		if rest == "" {
			break
		}
		weak := ""
		if after, ok := strings.CutPrefix(rest, "W/"); ok {
			weak, rest = "W/", after
		}
		if !strings.HasPrefix(rest, `"`) {
			return nil, Invalid(field, "is not * or a list of quoted entity tags")
		}
		end := strings.IndexByte(rest[1:], '"')
		if end < 0 {
			return nil, Invalid(field, "has an entity tag without its closing quote")
		}
		tags = append(tags, weak+rest[1:1+end])
		rest = rest[2+end:]
		if rest = strings.TrimLeft(rest, " \t"); rest != "" && rest[0] != ',' {
			return nil, Invalid(field, "has entity tags that are not separated by commas")
		}
	}
	if len(tags) == 0 {
		return nil, Invalid(field, "is empty")
	}
	return tags, nil
}
