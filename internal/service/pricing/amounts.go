package pricing

import (
	"slices"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// This file fits the amounts of a call to what its limits have left.

// budgetOf returns the state of a budget. After an error it is empty, and the decision reports the error.
func (s *Pricer) budgetOf(q *hold.Request, r *ratelimit.Rule) ratelimit.LimitState {
	l, _ := s.replica.Buckets.Budget(s.now(), &q.Request, r)
	return l
}

// moneyLeft returns the least that a strict limit of money has left for a call, if its quote depends
// on that. The budget of a run counts, too. It is never strict, but a hold takes the same amount from
// each limit, and a fair part of the agent's budget can exceed the whole budget of a run.
func (s *Pricer) moneyLeft(p *Call) rating.Nano {
	left := modelcall.Unlimited
	if !p.quote.NeedsLeft() {
		return left
	}
	for _, r := range p.quote.Rules {
		sizesHold := r.Strict || r.PerRun() && !r.Shadow && !r.Flag
		switch {
		case r.Unit != ratelimit.Money || !sizesHold || s.replica.Buckets.Waivers.Covers(p.request.Tenant, r):
		case r.Budget != nil:
			left = min(left, rating.Nano(s.budgetOf(p.request, r).Remaining))
		default:
			left = min(left, rating.Nano(r.Size))
		}
	}
	return left
}

// firstOffer returns the amounts to ask for, lowered to what each limit can ever allow if that is possible.
func (s *Pricer) firstOffer(p *Call) modelcall.Offer {
	offer := p.quote.First(s.moneyLeft(p))
	if p.quote.MayShrink(&offer) {
		offer = p.quote.Shrink(&offer, &p.request.Request, s.enforcedLimits(p.request))
	}
	if s.tooSmallLimit(p, &offer) != nil {
		offer, _ = p.quote.Reduce(&offer, false, func(o *modelcall.Offer) bool { return s.tooSmallLimit(p, o) == nil })
	}
	return offer
}

// enforcedLimits returns the present states of the limits that can deny a call. After an error it
// returns none, and the decision reports the error.
func (s *Pricer) enforcedLimits(q *hold.Request) []ratelimit.LimitState {
	nothing := q.Request
	nothing.Tokens, nothing.Money, nothing.Classes, nothing.WaitsForCalls = 0, 0, ratelimit.Classes{}, false
	d, err := s.replica.Buckets.Standing(s.now(), &nothing)
	if err != nil {
		return nil
	}
	if len(d.Limits) == 0 {
		return []ratelimit.LimitState{{Rule: &onlyLimit, Remaining: d.Remaining}}
	}
	return slices.DeleteFunc(d.Limits, func(l ratelimit.LimitState) bool {
		return l.Rule.Shadow || l.Rule.Flag || !l.Rule.AppliesTo(&q.Request)
	})
}

// onlyLimit stands for the bucket of an agent that has no other limit.
var onlyLimit = ratelimit.Rule{Unit: ratelimit.Tokens}

// tooSmallLimit returns a limit that never allows an offer, or nil.
func (s *Pricer) tooSmallLimit(p *Call, o *modelcall.Offer) *ratelimit.Rule {
	for _, r := range p.quote.Rules {
		denies := r.Size > 0 && !r.Shadow && !r.Flag && (r.Strict || !r.Own())
		amount := o.Amount(p.request.Request, r)
		if denies && !s.replica.Buckets.Waivers.Covers(p.request.Tenant, r) && amount > mostOf(r) && amount > s.mostWithTopUps(p.request, r) {
			return r
		}
	}
	return nil
}

// mostOf returns the most that a limit can have without top-ups.
func mostOf(r *ratelimit.Rule) int64 {
	if r.Budget != nil {
		return r.Budget.Most(r.Size)
	}
	return r.Size
}

func (s *Pricer) mostWithTopUps(q *hold.Request, r *ratelimit.Rule) int64 {
	if r.Budget == nil {
		return r.Size
	}
	return r.Budget.Most(r.Size + s.budgetOf(q, r).ToppedUp)
}

// nextOffer returns smaller amounts after a denial, and false if there are none, or if waiting for open holds is better.
func (s *Pricer) nextOffer(p *Call, denied *modelcall.Offer, d *ratelimit.Decision) (modelcall.Offer, bool) {
	fits := func(o *modelcall.Offer) bool {
		return !slices.ContainsFunc(d.Limits, func(l ratelimit.LimitState) bool {
			return deniesByAmount(&l) && o.Amount(p.request.Request, l.Rule) > l.Left
		})
	}
	if p.quote.MayShrink(denied) && slices.ContainsFunc(d.Limits, p.lacksEstimate) { // parallel calls have come first
		return p.quote.Shortest(denied), true
	}
	if !fits(denied) && p.quote.NeedsLeft() { // parallel calls have taken what was left a moment ago
		if fresh := s.firstOffer(p); fresh.Held.Money < denied.Held.Money && fits(&fresh) {
			return fresh, true
		}
	}
	var spent, held bool
	for i := range d.Limits {
		if l := &d.Limits[i]; deniesByAmount(l) {
			spent = spent || l.Amount > l.Left+l.Held
			held = held || l.Held > 0
		}
	}
	if !spent {
		return *denied, false
	}
	return p.quote.Reduce(denied, held, fits) // a short answer is worse than waiting for what the holds return
}

// lacksEstimate reports whether a limit has less left than the estimate that a call would take.
func (p *Call) lacksEstimate(l ratelimit.LimitState) bool {
	return !l.WouldAllow && !l.Rule.Shadow && l.Amount > l.Left && p.quote.Estimates(l.Rule.Unit)
}

// deniesByAmount reports whether a budget has less left than a call takes.
func deniesByAmount(l *ratelimit.LimitState) bool {
	return !l.WouldAllow && !l.Rule.Shadow && l.Rule.Budget != nil && !l.LacksRights
}
