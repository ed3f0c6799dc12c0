package admin

import (
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// findCostlyExpiry warns of a prepaid limit whose policy does not choose what an expired reservation
// costs. By default, it costs all that it has reserved, which a balance never gets back.
func (c *comparison) findCostlyExpiry(is *ratelimit.Policy) {
	at := slices.IndexFunc(is.Limits, func(l ratelimit.LimitSpec) bool { return l.Prepaid && !l.Shadow })
	if at < 0 || is.Shadow || is.OnExpiry != "" {
		return
	}
	where := "in the policy"
	if is.Team || c.after.IsParent(is.Name) { // A member does not inherit the field.
		where = "in this policy and in that of each member"
	}
	c.add(wire.Effect{Kind: wire.EffectExpiryCosts, Owner: is.Name},
		"%s has a prepaid limit and no on_expiry, so a reservation that expires, as after a crash, costs its whole amount without a bill. "+
			"State on_expiry %s: cancel charges only the reported usage, and estimate keeps the whole amount, for callers that may not settle.",
		is.Name, where)
}
