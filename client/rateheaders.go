package client

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// setRateHeaders writes RateLimit and RateLimit-Policy, with one item for each enforced limit.
func setRateHeaders(h http.Header, d *Decision) {
	limits := slices.DeleteFunc(slices.Clone(d.Limits), func(l wire.LimitState) bool { return l.Shadow })
	if len(limits) < 2 {
		if d.Limit > 0 {
			h.Set("RateLimit", fmt.Sprintf(`"default";r=%d;t=%d`, d.Remaining, secondsAbove(cmp.Or(d.RetryAfterMS, d.ResetMS))))
			h.Set("RateLimit-Policy", fmt.Sprintf(`"default";q=%d`, d.Limit))
		}
		return
	}
	var states, quotas []string
	for _, l := range limits {
		name := wire.AppendHeaderString(nil, l.Policy+"/"+l.Name)
		grain := wire.HeaderGrain(l.Unit)
		state := fmt.Sprintf("%s;r=%d", name, max(0, l.Unit.Amount(l.Remaining)/grain))
		quota := fmt.Sprintf("%s;q=%d", name, l.Unit.Amount(l.Limit)/grain)
		if wait := cmp.Or(l.RetryAfterMS, l.ResetMS); wait > 0 && l.Unit != ratelimit.Concurrency {
			state += fmt.Sprintf(";t=%d", secondsAbove(wait))
		}
		if l.WindowMS > 0 {
			quota += fmt.Sprintf(";w=%d", secondsAbove(l.WindowMS))
		}
		states = append(states, state)
		quotas = append(quotas, quota+wire.HeaderUnit(l.Unit))
	}
	h.Set("RateLimit", strings.Join(states, ", "))
	h.Set("RateLimit-Policy", strings.Join(quotas, ", "))
}
