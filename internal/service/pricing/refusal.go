package pricing

import (
	"fmt"

	"github.com/openclaw/clawd/internal/cluster/denial"
	"github.com/openclaw/clawd/ratelimit"
)

// Refusal is a denial for which a node need not ask any limit. The zero value is none.
type Refusal struct {
	Cause  ratelimit.Cause
	Detail string
	Rule   *ratelimit.Rule // the limit that is too small, or nil
}

// Refusal returns why no state of the limits would allow a call, if so.
func (p *Call) Refusal() Refusal {
	s, q, offer := p.pricer, p.request, &p.offer
	if s.isUncovered(p) {
		return Refusal{Cause: ratelimit.CauseUncovered, Detail: uncoveredText(q.Agent)}
	}
	similar := offer.Held.Unpriced && p.quote.SetsMoney && similarModel(p.names).Like != ""
	if cause, detail := p.quote.Refusal(offer, q.Agent, similar); cause != "" {
		return Refusal{Cause: denial.Named(cause), Detail: detail}
	}
	r := s.tooSmallLimit(p, offer)
	if r == nil || q.Call == nil { // an estimate that is too large is an invalid request, like any other amount
		return Refusal{}
	}
	need := s.AmountText(q.Tenant, r.Unit, p.Needs(r))
	most := s.AmountText(q.Tenant, r.Unit, s.mostWithTopUps(q, r))
	if r.Label == "" {
		return Refusal{Cause: ratelimit.CauseMaxMoney, Detail: fmt.Sprintf("%s has %s left, and this call may use %s", q.Agent, most, need)}
	}
	detail := fmt.Sprintf("the call may use %s, which is more than %s can ever have: limit %s allows %s; "+
		"shorten the input, lower max_tokens, or raise the limit", need, q.Agent, r.Label, most)
	return Refusal{Cause: ratelimit.CauseTooLarge, Detail: detail, Rule: r}
}
