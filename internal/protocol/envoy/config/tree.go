package config

import (
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/format/glob"
)

// path is a rule with those above it, the highest first.
type path []*rule

func (p path) last() *rule { return p[len(p)-1] }

func (p path) pattern() string {
	segments := make([]string, len(p))
	for i, d := range p {
		segments[i] = d.segment
	}
	return strings.Join(segments, "/")
}

// walk visits a rule and all below it. A path is valid during its visit.
func (d *rule) walk(above path, visit func(path)) {
	above = append(above, d)
	visit(above)
	for _, c := range d.children {
		c.walk(above, visit)
	}
}

// child returns the child with a segment, or nil.
func (d *rule) child(segment string) *rule {
	for _, c := range d.children {
		if c.segment == segment {
			return c
		}
	}
	return nil
}

// shapes returns the keys of the limits at and below a rule, as ends of patterns that match all values: "", "/path=*".
func (d *rule) shapes() (list []string) {
	d.walk(nil, func(below path) {
		if below.last().limit == nil {
			return
		}
		var shape strings.Builder
		for _, c := range below[1:] {
			key, _, _ := strings.Cut(c.segment, "=")
			shape.WriteString("/" + key + "=*")
		}
		list = append(list, shape.String())
	})
	slices.Sort(list)
	return slices.Compact(list)
}

// overlap reports whether some entry matches both a segment and a pattern.
func overlap(segment, pattern string) bool {
	if !glob.IsPattern(segment) {
		return glob.Match(pattern, segment)
	}
	ends := func(s string) (prefix, suffix string) {
		return s[:strings.IndexByte(s, '*')], s[strings.LastIndexByte(s, '*')+1:]
	}
	prefixA, suffixA := ends(segment)
	prefixB, suffixB := ends(pattern)
	return (strings.HasPrefix(prefixA, prefixB) || strings.HasPrefix(prefixB, prefixA)) &&
		(strings.HasSuffix(suffixA, suffixB) || strings.HasSuffix(suffixB, suffixA))
}
