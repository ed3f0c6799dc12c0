package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/format/document"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/protocol/envoy/descriptor"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	// maxRules bounds the descriptors and the policies of an import.
	maxRules = 10_000
	// maxName is the maximum length of the name of an agent or a policy, in bytes.
	maxName = 128

	day = 86400 // seconds
)

// units are the periods of limits. Those from an hour to a month are calendar budgets, and the others fixed windows.
var units = map[string]struct {
	seconds int64
	window  ratelimit.CalendarUnit
}{
	"second": {1, ""}, "minute": {60, ""}, "hour": {3600, ratelimit.Hourly}, "day": {day, ratelimit.Daily},
	"week": {7 * day, ratelimit.Weekly}, "month": {30 * day, ratelimit.Monthly}, "year": {365 * day, ""},
}

// Import is the translation of some files.
type Import struct {
	// Policies are named by their pattern, or by its abbreviation.
	Policies []ratelimit.Policy
	Remarks  []Remark

	domains, names map[string]bool
}

// Outdates reports whether an earlier import has stored a policy for a domain of the files, which do not contain it any more.
func (i *Import) Outdates(p *ratelimit.Policy) bool {
	// Imports of version 0.2.0 have no mark.
	if p.Envoy == nil || !p.Envoy.Imported && (p.Name != p.Match || !p.InlineAllowed()) {
		return false
	}
	pattern := p.Match
	if len(p.Envoy.Alias) > maxName {
		pattern = p.Envoy.Alias
	}
	domain, _, _ := strings.Cut(pattern, "/")
	return i.domains[domain] && !i.names[p.Name]
}

// Translate returns the policies for some files. An error is about a file that is not valid.
func Translate(files ...*document.File) (*Import, error) {
	var r reader
	for _, f := range files {
		r.file = f.Name
		for i := 0; i < len(f.Documents) && r.err == nil; i++ {
			r.domain(&f.Documents[i])
		}
	}
	if r.err != nil {
		return nil, r.err
	}
	t := translator{remarks: r.remarks, taken: map[string]bool{}}
	domains := map[string]bool{}
	for _, domain := range r.root.children {
		domains[domain.segment] = true
		t.domain(domain)
	}
	if t.full() {
		return nil, fmt.Errorf("the files need more than %d policies: use fewer nested descriptors", maxRules)
	}
	slices.SortStableFunc(t.remarks, func(a, b Remark) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
	return &Import{Policies: t.policies, Remarks: slices.Compact(t.remarks), domains: domains, names: t.taken}, nil
}

// translator collects policies.
type translator struct {
	policies []ratelimit.Policy
	remarks  []Remark
	taken    map[string]bool // names of policies
}

func (t *translator) full() bool { return len(t.taken) > maxRules }

func (t *translator) unsupported(d *rule, format string, args ...any) {
	t.remarks = append(t.remarks, Remark{
		Error: document.Error{File: d.file, Line: d.line, Field: "the descriptor", Reason: fmt.Sprintf(format, args...)},
	})
}

func (t *translator) domain(domain *rule) {
	named := map[string][]string{} // policies by the name of their limit
	domain.walk(nil, func(at path) {
		if l := at.last().limit; l != nil && l.name != "" {
			named[l.name] = append(named[l.name], nameOf(at.pattern()))
		}
	})
	domain.walk(nil, func(at path) {
		if d := at.last(); d.limit != nil {
			p := policyOf(at.pattern(), d.limit, t.shared(at))
			p.Shadow, p.Envoy.Replaces = d.shadow, t.replaced(d, named)
			t.add(d, p)
		}
	})
	domain.walk(nil, t.separate)
}

func (t *translator) add(d *rule, p ratelimit.Policy) {
	if t.full() {
		return
	}
	t.taken[p.Name] = true
	if err := p.Validate(); err != nil {
		t.unsupported(d, "gets no policy: %v", err)
		return
	}
	t.policies = append(t.policies, p)
}

// replaced returns the policies that the limit of a rule replaces.
func (t *translator) replaced(d *rule, named map[string][]string) (policies []string) {
	for _, name := range d.limit.replaces {
		if named[name.Text] == nil {
			reason := fmt.Sprintf("is ignored: no limit of the domain has the name %q", name.Text)
			t.remarks = append(t.remarks, Remark{document.Error{File: d.file, Line: int(name.Line), Field: "replaces", Reason: reason}, true})
		}
		if len(policies) < maxRules { // else it is invalid already
			policies = append(policies, named[name.Text]...)
		}
	}
	return policies
}

// shared reports whether all descriptors that match a path have one limit together.
func (t *translator) shared(at path) bool {
	if !slices.ContainsFunc(at, func(d *rule) bool { return d.shared }) {
		return false
	}
	if slices.ContainsFunc(at, func(d *rule) bool { return !d.shared && glob.IsPattern(d.segment) }) {
		t.unsupported(at.last(), "has share_threshold for only some of its wildcards, which is not supported: each value gets a limit of its own")
		return false
	}
	return true
}

// nameOf returns the name of the policy for a pattern.
func nameOf(pattern string) string {
	if len(pattern) <= maxName {
		return pattern
	}
	short, _ := descriptor.Abbreviation(pattern, maxName)
	return short
}

func policyOf(pattern string, l *limit, shared bool) ratelimit.Policy {
	// In envoyproxy/ratelimit, the limit in a descriptor wins.
	terms := &ratelimit.EnvoyTerms{Imported: true, Name: l.name}
	p := ratelimit.Policy{Name: nameOf(pattern), Match: nameOf(pattern), AllowInline: new(true), Envoy: terms}
	terms.Alias, _ = descriptor.Abbreviation(pattern, maxName)
	if p.Match != pattern {
		terms.Alias = pattern
	}
	unit, size := units[l.unit], l.requests
	switch { // a policy needs a limit even if Envoy never asks it
	case l.unlimited:
		terms.Always = ratelimit.AlwaysAllow
		unit = units["second"]
		size = ratelimit.MaxTokens
	case size == 0:
		terms.Always, p.RefillRate, p.IntervalSeconds = ratelimit.AlwaysDeny, ratelimit.Whole(1), ratelimit.Whole(unit.seconds)
		p.SetCapacity(0)
		return p
	default:
		terms.FixedWindow = unit.window == ""
	}
	var window *ratelimit.Window
	refill, seconds := size, unit.seconds
	if unit.window != "" {
		window = &ratelimit.Window{Unit: unit.window}
		refill = 0
		seconds = 0
	}
	if shared {
		p.Limits = []ratelimit.LimitSpec{{
			Name: "shared", Scope: ratelimit.ScopeGroup, Capacity: ratelimit.WholeQuantity(size),
			RefillRate: ratelimit.WholeQuantity(refill), IntervalSeconds: ratelimit.Whole(seconds), Terms: ratelimit.Terms{Window: window},
		}}
		return p
	}
	p.Capacity, p.RefillRate, p.IntervalSeconds, p.Window = size, ratelimit.Whole(refill), ratelimit.Whole(seconds), window
	return p
}

// separate looks at the children of a rule that match the same entries. envoyproxy/ratelimit follows one of them and never
// returns, but an agent gets any policy that matches. So the limits below the other child need exemptions below the first.
// These match all values, and therefore lose against each real limit there.
func (t *translator) separate(at path) {
	children := at.last().children
	misplaced := make([]bool, len(children))
	for j, wide := range children {
		if !glob.IsPattern(wide.segment) {
			continue
		}
		above, shapes := at.pattern()+"/", wide.shapes()
		for i, narrow := range children {
			if t.full() || !overlap(narrow.segment, wide.segment) || glob.ComparePaths(narrow.segment, wide.segment) >= 0 {
				continue
			}
			if glob.IsPattern(narrow.segment) && !wide.keyOnly && j < i && !misplaced[i] {
				misplaced[i] = true
				t.unsupported(narrow, "wins over the wildcard in line %d, because it is more specific: move it before that one", wide.line)
			}
			for _, shape := range shapes {
				if pattern := above + narrow.segment + shape; !t.taken[nameOf(pattern)] {
					t.add(narrow, policyOf(pattern, &limit{unlimited: true}, false))
				}
			}
		}
	}
}
