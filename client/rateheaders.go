package client

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// timing has the parameters w and t of a node's headers, in seconds. An answer in a shared request has
// no t.
type timing struct{ window, effectiveWindow int64 }

// timedDecision is a decision with what the node has said about its limit beside the body.
type timedDecision struct {
	HoldDecision
	timing
}

func timingOf(h http.Header) timing {
	return timing{window: parameterOf(h.Get("Ratelimit-Policy"), ";w="), effectiveWindow: parameterOf(h.Get("Ratelimit"), ";t=")}
}

// parameterOf returns 0 if the field lacks the parameter. The name of a policy comes first, and may
// contain any text.
func parameterOf(field, prefix string) int64 {
	at := strings.LastIndex(field, prefix)
	if at < 0 {
		return 0
	}
	digits, _, _ := strings.Cut(field[at+len(prefix):], ";")
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n
}

// effectiveWindowMS is the parameter t by the rule of the nodes, or 0. For a bucket, it is the time in
// which the remaining amount refills, so that a caller who spreads that amount over t keeps to the rate.
func effectiveWindowMS(l *wire.LimitState, capacity, remaining int64) int64 {
	refillOf := func(amount int64) float64 { return float64(l.WindowMS) * float64(amount) / float64(capacity) }
	switch {
	case l.NextTokenMS > 0:
		return l.NextTokenMS
	case l.WindowMS == 0 || capacity == 0:
		return cmp.Or(l.RetryAfterMS, l.ResetMS)
	case l.Fixed:
		return max(l.ResetMS, 1)
	case remaining > 0:
		return int64(math.Ceil(refillOf(min(remaining, capacity))))
	}
	return cmp.Or(l.RetryAfterMS, max(l.ResetMS-int64(refillOf(capacity-1)), 1))
}

// setSingleRateHeaders describes an agent's only enforced limit. The decision lists it, or else is about it.
func setSingleRateHeaders(h http.Header, d *timedDecision, listed []wire.LimitState, own *InlinePolicy) {
	only := wire.LimitState{
		RetryAfterMS: d.RetryAfterMS, ResetMS: d.ResetMS, NextTokenMS: d.NextTokenMS, WindowMS: d.window * 1000,
		Fixed: own != nil && own.Algorithm == ratelimit.FixedWindow,
	}
	if len(listed) > 0 {
		only = listed[0]
	}
	state := fmt.Sprintf(`"default";r=%d`, d.Remaining)
	if t := cmp.Or(d.effectiveWindow, secondsAbove(effectiveWindowMS(&only, d.Limit, d.Remaining))); t > 0 {
		state += fmt.Sprintf(";t=%d", t)
	}
	h.Set("RateLimit", state)
	h.Set("RateLimit-Policy", fmt.Sprintf(`"default";q=%d`, d.Limit))
}

// setRateHeaders writes RateLimit and RateLimit-Policy, with one item for each enforced limit.
func setRateHeaders(h http.Header, d *timedDecision, own *InlinePolicy) {
	limits := slices.DeleteFunc(slices.Clone(d.Limits), func(l wire.LimitState) bool { return l.Shadow })
	if len(limits) < 2 {
		if d.Limit > 0 {
			setSingleRateHeaders(h, d, limits, own)
		}
		return
	}
	var states, quotas []string
	for _, l := range limits {
		name := wire.AppendHeaderString(nil, l.Policy+"/"+l.Name)
		grain := wire.HeaderGrain(l.Unit)
		capacity := l.Unit.Amount(l.Limit) / grain
		remaining := max(0, l.Unit.Amount(l.Remaining)/grain)
		state := fmt.Sprintf("%s;r=%d", name, remaining)
		quota := fmt.Sprintf("%s;q=%d", name, capacity)
		if wait := effectiveWindowMS(&l, capacity, remaining); wait > 0 && l.Unit != ratelimit.Concurrency {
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
