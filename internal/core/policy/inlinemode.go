package policy

import (
	"cmp"

	"github.com/openclaw/clawd/ratelimit"
)

// A record has the inline mode of its policy as the register stores it, and a Set has the mode as nodes
// show it. The two forms differ, because a register without a mode is from an earlier release:
//
//	mode      stored               shown
//	both      inline: both         nothing
//	policy    inline: policy       inline: policy
//	request   allow_inline: true   inline: request, allow_inline: true
//	implied   nothing              as the mode that ratelimit.Policy.ImpliedInlineMode returns

// withStoredInlineMode converts a policy to the stored form.
func withStoredInlineMode(p ratelimit.Policy) ratelimit.Policy {
	p.InlineMode = cmp.Or(p.StatedInlineMode(), ratelimit.InlineBoth)
	if p.InlineMode == ratelimit.InlineRequest {
		p.InlineMode, p.AllowInline = "", new(true)
	}
	return p
}

// showInlineModes converts the tenant's policies to the shown form.
func (t *tenant) showInlineModes() {
	find := func(name string) *ratelimit.Policy { return t.byName[name].policy }
	for i := range t.policies {
		p := &t.policies[i]
		mode := p.StatedInlineMode()
		if mode == "" {
			mode = p.ImpliedInlineMode(find)
		}
		p.SetInlineMode(mode)
	}
}
