package modelcall

import (
	"sort"

	"github.com/openclaw/clawd/ratelimit"
)

// Under an ordinary limit, a hold takes an estimate, and a guess must never deny a call for good.
// Suppose that a run has $0.30 left, and that the forecast of its next call is $0.45. If the call were
// denied, it would stay denied, because no further answer corrects the forecast. So the estimate
// shrinks to a fair part of what is left, and only the input and a short answer have to fit. The call
// does not take all that is left, because its sub-agents may call while it is open.
//
// The hold then no longer shows what the call can cost. Unreserved has that difference, with which
// package bucket lets parallel calls wait.

// MayShrink reports whether an offer has a larger estimate than the call needs.
func (q *Quote) MayShrink(o *Offer) bool { return o.estimate > q.output.short && !q.call.NoOutput }

// Shrink lowers the estimate of an offer until it takes at most a fair part of what each limit has
// left, but not below a short answer. The limits are those that enforce their size on the request r.
func (q *Quote) Shrink(o *Offer, r *ratelimit.Request, limits []ratelimit.LimitState) Offer {
	isFair := func(o *Offer) bool {
		for i := range limits {
			if l := &limits[i]; q.Estimates(l.Rule.Unit) && o.Amount(*r, l.Rule) > l.Remaining/fairParts {
				return false
			}
		}
		return true
	}
	if isFair(o) {
		return *o
	}
	larger := sort.Search(int(o.estimate-q.output.short), func(n int) bool {
		return !isFair(new(q.offer(o.withEstimate(q.output.short + int64(n) + 1))))
	})
	return q.offer(o.withEstimate(q.output.short + int64(larger)))
}

// Shortest returns an offer with the estimate of a short answer.
func (q *Quote) Shortest(o *Offer) Offer { return q.offer(o.withEstimate(q.output.short)) }

// Unreserved returns by how much the assumed cost of a call exceeds an offer. The assumed output is
// the maximum of the request. Without one, it is commonOutput, or the longest recent answer.
func (q *Quote) Unreserved(o *Offer) ratelimit.Unreserved {
	c := &q.call
	output := c.Output(q.output.assumed)
	u := ratelimit.Unreserved{Output: max(output-o.OutputTokens, 0) * ratelimit.Token}
	if o.setsMoney && u.Output > 0 && !o.Held.Unpriced {
		assumed, _ := q.money(q.usage(c.InputTokens, output)) // the offer has the same prices
		u.Money = max(int64(assumed-o.Held.Money), 0)
	}
	return u
}
