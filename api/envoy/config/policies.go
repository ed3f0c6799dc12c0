package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/document"
	"github.com/openclaw/clawd/internal/glob"
	"github.com/openclaw/clawd/ratelimit"
)

// maxRules bounds the descriptors and the policies of an import.
const maxRules = 10_000

// units are the periods of limits. clawd has calendar windows from an hour to a month; limits with other units refill.
var units = map[string]struct {
	seconds int64
	window  ratelimit.CalendarUnit
}{
	"second": {seconds: 1}, "minute": {seconds: 60}, "year": {seconds: 365 * 86400},
	"hour": {window: ratelimit.Hourly}, "day": {window: ratelimit.Daily}, "week": {window: ratelimit.Weekly},
	"month": {window: ratelimit.Monthly},
}

// Translate returns the policies for some files, each named by its pattern. An error is about a file that is not valid.
func Translate(files ...*document.File) ([]ratelimit.Policy, []Remark, error) {
	var r reader
	for _, f := range files {
		r.file = f.Name
		for i := 0; i < len(f.Documents) && r.err == nil; i++ {
			r.domain(&f.Documents[i])
		}
	}
	if r.err != nil {
		return nil, nil, r.err
	}
	t := translator{remarks: r.remarks, taken: map[string]bool{}}
	for _, domain := range r.root.children {
		t.domain(domain)
	}
	if t.full() {
		return nil, nil, fmt.Errorf("the files need more than %d policies: use fewer nested descriptors", maxRules)
	}
	slices.SortStableFunc(t.remarks, func(a, b Remark) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
	return t.policies, slices.Compact(t.remarks), nil
}

// translator collects policies.
type translator struct {
	policies []ratelimit.Policy
	remarks  []Remark
	taken    map[string]bool // patterns
}

func (t *translator) full() bool { return len(t.taken) > maxRules }

func (t *translator) unsupported(d *rule, format string, args ...any) {
	t.remarks = append(t.remarks, Remark{
		Error: document.Error{File: d.file, Line: d.line, Field: "the descriptor", Reason: fmt.Sprintf(format, args...)},
	})
}

func (t *translator) domain(domain *rule) {
	named := map[string][]string{} // patterns by the name of their limit
	domain.walk(nil, func(at path) {
		if l := at.last().limit; l != nil && l.name != "" {
			named[l.name] = append(named[l.name], at.pattern())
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

func policyOf(pattern string, l *limit, shared bool) ratelimit.Policy {
	// In envoyproxy/ratelimit, the limit in a descriptor wins.
	p := ratelimit.Policy{Name: pattern, Match: pattern, AllowInline: new(true), Envoy: &ratelimit.EnvoyTerms{}}
	unit, size := units[l.unit], l.requests
	switch { // a policy needs a limit even if Envoy never asks it
	case l.unlimited:
		p.Envoy.Always, unit, size = ratelimit.AlwaysAllow, units["second"], ratelimit.MaxTokens
	case size == 0:
		p.Envoy.Always, unit, size = ratelimit.AlwaysDeny, units["year"], 1
	}
	var window *ratelimit.Window
	refill := size
	if unit.window != "" {
		window, refill = &ratelimit.Window{Unit: unit.window}, 0
	}
	if shared {
		p.Limits = []ratelimit.LimitSpec{{
			Name: "shared", Scope: ratelimit.ScopeGroup, Capacity: ratelimit.WholeQuantity(size),
			RefillRate: ratelimit.WholeQuantity(refill), IntervalSeconds: ratelimit.Whole(unit.seconds), Terms: ratelimit.Terms{Window: window},
		}}
		return p
	}
	p.Capacity, p.RefillRate, p.IntervalSeconds, p.Window = size, ratelimit.Whole(refill), ratelimit.Whole(unit.seconds), window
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
				if pattern := above + narrow.segment + shape; !t.taken[pattern] {
					t.add(narrow, policyOf(pattern, &limit{unlimited: true}, false))
				}
			}
		}
	}
}
