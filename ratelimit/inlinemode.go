package ratelimit

import (
	"cmp"
	"slices"
)

// The inline mode of a policy says what applies to a call that brings a limit of its own. An
// independent limit ignores the mode, because its calls never meet a policy.
const (
	InlineBoth    = "both"    // the call must fit its own limit and the policy
	InlinePolicy  = "policy"  // the policy replaces the call's limit
	InlineRequest = "request" // the call's limit replaces the policy
)

// StatedInlineMode returns the inline mode that the policy states, or "".
func (p *Policy) StatedInlineMode() string {
	if p.InlineMode == "" && p.AllowInline != nil && *p.AllowInline {
		return InlineRequest
	}
	return p.InlineMode
}

// InlineAllowed reports whether the limit that a caller sends with its request
// replaces this stored policy.
func (p Policy) InlineAllowed() bool { return p.StatedInlineMode() == InlineRequest }

// SetInlineMode writes a mode in the form in which nodes show it. That form omits InlineBoth, and
// repeats InlineRequest in AllowInline.
func (p *Policy) SetInlineMode(mode string) {
	p.InlineMode = mode
	switch {
	case mode == InlineRequest:
		p.AllowInline = new(true)
	case p.AllowInline != nil && *p.AllowInline:
		p.AllowInline = nil
	}
	if mode == InlineBoth {
		p.InlineMode = ""
	}
}

// InlineModeAfter returns the mode that a write of p stores in place of an earlier policy. A write that
// states none keeps InlinePolicy, so that older files and programs do not lower a plan to the limits in
// requests. InlineRequest lets callers bypass the policy, and lasts only while each write states it.
func (p *Policy) InlineModeAfter(earlier *Policy) string {
	if earlier.InlineMode == InlinePolicy {
		return cmp.Or(p.StatedInlineMode(), InlinePolicy)
	}
	return cmp.Or(p.StatedInlineMode(), InlineBoth)
}

func (p *Policy) validateInlineMode() error {
	switch {
	case p.InlineMode == "":
		return nil
	case p.InlineMode != InlineBoth && p.InlineMode != InlinePolicy && p.InlineMode != InlineRequest:
		return fieldError("inline", "must be %s, %s or %s", InlineBoth, InlinePolicy, InlineRequest)
	case p.AllowInline != nil && *p.AllowInline != (p.InlineMode == InlineRequest):
		return fieldError("inline", "contradicts allow_inline: remove allow_inline")
	}
	return nil
}

// ImpliedInlineMode returns the mode of a policy whose author could not state one. find returns the
// policy of a name, or nil.
//
// A plan with a rate or a budget of tokens or requests counts what a request's limit counts, and
// replaces that limit. Otherwise, a customer who pays for 1,000 calls a minute would fall to the 100
// in the program. Any other plan, such as a budget of money, applies beside the request's limit.
func (p *Policy) ImpliedInlineMode(find func(name string) *Policy) string {
	countsCalls := func(s LimitSpec) bool { return s.Unit != Money && s.Unit != Concurrency }
	for at, n := p, 0; at != nil && n < MaxChain; at, n = find(at.Parent), n+1 {
		if at.Capacity > 0 || slices.ContainsFunc(at.Limits, countsCalls) {
			return InlinePolicy
		}
	}
	return InlineBoth
}

func (pl *planner) find(name string) *Policy {
	if name == "" {
		return nil
	}
	return pl.policies[name]
}

// inlineModeOf returns the mode in force for the agents of a policy. No request replaces a strict
// limit, which such a policy can have from a parent.
func (pl *planner) inlineModeOf(c *Compiled) string {
	mode := cmp.Or(c.Policy.StatedInlineMode(), InlineBoth)
	if mode == InlineRequest && slices.ContainsFunc(c.Plan.Rules, func(r *Rule) bool { return r.Strict }) {
		return c.Policy.ImpliedInlineMode(pl.find)
	}
	return mode
}

// compileDefault compiles the policy of the agents that no other one matches. A plain rate only
// stands in for a missing limit, so a request's limit replaces it.
func (pl *planner) compileDefault(p *Policy) *Compiled {
	c := pl.compile(p)
	switch {
	case p.StatedInlineMode() != "":
	case p.AllowInline == nil && !p.Several():
		c.InlineMode = InlineRequest
	default:
		c.InlineMode = p.ImpliedInlineMode(pl.find)
	}
	return c
}

// InlineMode returns the mode in force for an agent.
func (t *Table) InlineMode(agent string) string {
	c, _ := t.Lookup(agent)
	return c.InlineMode
}

// InlineDecidesAlone reports whether a request has a limit of its own, and meets no policy.
func (t *Table) InlineDecidesAlone(q *Request) bool {
	return q.Inline.Capacity > 0 && (q.Inline.Independent || t.InlineMode(q.Agent) == InlineRequest)
}
