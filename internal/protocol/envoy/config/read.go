// Package config translates the configuration files of envoyproxy/ratelimit into policies. It reports each line that the policies
// do not express. It has no state.
package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/format/document"
	"github.com/openclaw/clawd/internal/protocol/envoy/descriptor"
)

// Remark is about a line that the policies do not express.
type Remark struct {
	document.Error
	// Harmless reports that the decisions are the same without the line.
	Harmless bool
}

// rule is a domain or a descriptor of a file.
type rule struct {
	file     string
	line     int
	segment  string // of a pattern: key=value
	keyOnly  bool   // there is no value, so that it applies if no other rule does
	shadow   bool
	shared   bool
	limit    *limit
	children []*rule
}

// limit is a rate_limit.
type limit struct {
	requests  int64
	unit      string
	unlimited bool
	name      string
	replaces  []*document.Value
}

// reader reads files into one tree. It keeps the first error.
type reader struct {
	file    string
	root    rule // its children are the domains
	rules   int
	remarks []Remark
	err     error
}

func (r *reader) fail(v *document.Value, field, format string, args ...any) {
	if r.err == nil {
		r.err = &document.Error{File: r.file, Line: int(v.Line), Field: field, Reason: fmt.Sprintf(format, args...)}
	}
}

func (r *reader) remark(v *document.Value, field, reason string, harmless bool) {
	r.remarks = append(r.remarks, Remark{document.Error{File: r.file, Line: int(v.Line), Field: field, Reason: reason}, harmless})
}

// object checks that a value is a map, and reports its unknown members.
func (r *reader) object(v *document.Value, what string, known ...string) bool {
	if v.Kind != document.Map {
		r.fail(v, what, "must be a map with %s", known[0])
		return false
	}
	seen := map[string]bool{}
	for name, member := range v.Members {
		switch {
		case seen[name]:
			r.fail(member, name, "is given twice")
		case !slices.Contains(known, name):
			r.remark(member, name, "is not known"+document.Suggest(name, slices.Values(known)), false)
		}
		seen[name] = true
	}
	return true
}

// member returns a member of a kind, or an empty value.
func (r *reader) member(v *document.Value, name string, kind document.Kind) *document.Value {
	m := v.Member(name)
	switch {
	case m == nil || m.Kind == document.Null:
	case m.Kind == kind:
		return m
	case kind == document.List:
		r.fail(m, name, "must be a list")
	default:
		r.fail(m, name, "must be a single value")
	}
	return &document.Value{Line: v.Line}
}

func (r *reader) text(v *document.Value, name string) string {
	return r.member(v, name, document.Scalar).Text
}

// flag reads a boolean of YAML 1.1, as envoyproxy/ratelimit does.
func (r *reader) flag(v *document.Value, name string) bool {
	switch strings.ToLower(r.text(v, name)) {
	case "true", "yes", "y", "on":
		return true
	case "", "false", "no", "n", "off":
	default:
		r.fail(v.Member(name), name, "must be true or false")
	}
	return false
}

func (r *reader) domain(v *document.Value) {
	if !r.object(v, "the file", "domain", "descriptors", "name") {
		return
	}
	name := string(descriptor.Append(nil, r.text(v, "domain")))
	if name == "" {
		r.fail(v, "domain", "is missing: pass a configuration file of envoyproxy/ratelimit, not of Envoy or Kubernetes")
	}
	domain := r.root.child(name)
	if domain == nil { // else the files are merged
		domain = &rule{segment: name}
		r.add(v, &r.root, domain)
	}
	r.descriptors(v, domain)
}

func (r *reader) add(v *document.Value, parent, child *rule) {
	if r.rules++; r.rules > maxRules {
		r.fail(v, "descriptors", "are more than %d: use wildcards", maxRules)
	}
	parent.children = append(parent.children, child)
}

func (r *reader) descriptors(v *document.Value, parent *rule) {
	list := r.member(v, "descriptors", document.List).Items
	for i := 0; i < len(list) && r.err == nil; i++ {
		r.descriptor(&list[i], parent)
	}
}

func (r *reader) descriptor(v *document.Value, parent *rule) {
	if !r.object(v, "a descriptor", "key", "value", "rate_limit", "descriptors", "shadow_mode", "share_threshold",
		"detailed_metric", "value_to_metric", "quota_mode", "metadata") {
		return
	}
	key, value := r.text(v, "key"), r.text(v, "value")
	d := &rule{file: r.file, line: int(v.Line), keyOnly: value == "", shadow: r.flag(v, "shadow_mode"), shared: r.flag(v, "share_threshold")}
	d.segment = segmentOf(key, value)
	switch twin := parent.child(d.segment); {
	case key == "":
		r.fail(v, "key", "is missing")
	case strings.HasPrefix(key, descriptor.Reserved), strings.Contains(key, "*") && key != value:
		r.remark(v, "key", "begins with "+descriptor.Reserved+" or has a wildcard: rename it", false)
		return
	case d.shared && !strings.Contains(value, "*"):
		r.fail(v.Member("share_threshold"), "share_threshold", "needs a value with a wildcard")
	case twin != nil:
		r.fail(v, "the descriptor", "matches the same as that in %s:%d: remove one", twin.file, twin.line)
	}
	r.unsupported(v)
	if m := v.Member("rate_limit"); m != nil && m.Kind != document.Null {
		d.limit = r.limit(m)
	}
	r.add(v, parent, d)
	r.descriptors(v, d)
}

// segmentOf returns the pattern for an entry. Envoy Gateway writes the name of a route as key and as value. A '*' in it is part of
// the name, such as that of a host, and Envoy sends it as it is.
func segmentOf(key, value string) string {
	encoded := string(descriptor.Append(nil, cmp.Or(value, "*")))
	if key != value {
		encoded = strings.ReplaceAll(encoded, "%2A", "*")
	}
	return string(descriptor.Append(nil, key)) + "=" + encoded
}

// unsupported reports the members of a descriptor that policies do not have.
func (r *reader) unsupported(v *document.Value) {
	for _, name := range []string{"detailed_metric", "value_to_metric"} {
		if r.flag(v, name) {
			r.remark(v.Member(name), name, "is ignored: metrics do not name descriptors, but clawd top and the console show each", true)
		}
	}
	if r.flag(v, "quota_mode") {
		r.remark(v.Member("quota_mode"), "quota_mode", "is not supported: this limit alone denies a request", false)
	}
	if m := v.Member("metadata"); m != nil && m.Kind != document.Null && (m.Kind != document.Map || len(m.Items) > 0) {
		r.remark(m, "metadata", "is not supported: responses do not contain it", false)
	}
}

func (r *reader) limit(v *document.Value) *limit {
	if !r.object(v, "rate_limit", "unit", "requests_per_unit", "unlimited", "name", "replaces") {
		return nil
	}
	l := &limit{unit: strings.ToLower(r.text(v, "unit")), unlimited: r.flag(v, "unlimited"), name: r.text(v, "name")}
	if _, known := units[l.unit]; known == l.unlimited {
		r.fail(r.member(v, "unit", document.Scalar), "unit", "must be second, minute, hour, day, week, month or year, and absent with unlimited")
	}
	requests, err := strconv.ParseUint(cmp.Or(r.text(v, "requests_per_unit"), "0"), 0, 32)
	if err != nil {
		r.fail(v.Member("requests_per_unit"), "requests_per_unit", "must be a whole number between 0 and %d", uint32(math.MaxUint32))
	}
	l.requests = int64(requests)
	list := r.member(v, "replaces", document.List).Items
	for i := range list {
		if !r.object(&list[i], "an element of replaces", "name") {
			break
		}
		name := r.member(&list[i], "name", document.Scalar)
		if name.Text == "" || name.Text == l.name {
			r.fail(name, "replaces", "must name another limit")
		}
		l.replaces = append(l.replaces, name)
	}
	return l
}
