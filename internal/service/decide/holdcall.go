package decide

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/denial"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// maxRepeats bounds how often the node decides one call again. Parallel calls can take what was left a moment ago.
const maxRepeats = 4

// openModelHold opens the hold of a call that the node prices. pool is "" for a call outside of pools.
func (s *Decider) openModelHold(ctx context.Context, q *hold.Request, once *api.Once, pool string) (out api.HoldDecision, err error) {
	p, offer, err := s.sizeModelCall(q)
	if err != nil {
		return out, err
	}
	if r := s.refusalOf(&p, &offer); r.cause != ratelimit.NoCause {
		return s.refuse(ctx, q, r)
	}
	for n, flushed := 0, false; ; n++ {
		out = api.HoldDecision{}
		q.PoolTokens = drawOf(q.Model, q.Input, q.Tokens)
		if q.Call != nil {
			out.Call = p.quote.Describe(&offer)
			out.Call.Pool = pool
			out.Call.ReadsUsage = !isOfSidecar(q)
		} else {
			out.Estimate = estimateOf(&p.forecast, offer.OutputTokens)
		}
		if err = s.decideHold(ctx, q, once, &out); err != nil || out.Allowed || n == maxRepeats {
			break
		}
		if next, smaller := s.nextOffer(&p, &offer, &out.Decision); smaller {
			offer = next
			p.apply(&offer)
			continue
		}
		if flushed || !slices.ContainsFunc(out.Limits, lacksOnlyRights) {
			break
		}
		// A hold that has just ended returns its rights with the next flush.
		if flushed, err = true, s.node.Wait(ctx, s.replica.Node.RequestFlush()); err != nil {
			break
		}
	}
	if field, ok := errors.AsType[*api.FieldError](translate.Error(err)); ok && field.Field == "tokens" && q.Call != nil {
		return s.refuse(ctx, q, refusal{cause: ratelimit.CauseTooLarge, detail: "the call may use more than " + q.Agent + " can ever have: " + field.Error()})
	}
	if err != nil {
		return out, err
	}
	if !out.Allowed {
		least := p.quote.Least(&offer)
		s.explainDenial(q, &out, func(r *ratelimit.Rule) int64 { return least.Amount(q.Request, r) })
	}
	return out, nil
}

// sizeModelCall prices a model call, and puts the amounts of its first offer into its request.
func (s *Decider) sizeModelCall(q *hold.Request) (p pricedCall, offer modelcall.Offer, err error) {
	call := q.Call
	if call == nil {
		call = &ratelimit.ModelCall{Model: q.Model, InputTokens: q.Input / ratelimit.Token, MaxOutputTokens: q.MaxOutput / ratelimit.Token}
	}
	if p, err = s.priceCall(q, call); err != nil {
		return p, offer, err
	}
	offer = s.firstOffer(&p)
	q.IsOpenCall = q.Call != nil && !p.quote.IsBounded() && !modelcall.IsBatch(call) && q.TTL <= longestOpenCall
	q.WaitsForCalls = q.WaitsForCalls && q.IsOpenCall
	p.apply(&offer)
	q.Free = p.free && q.Money == 0
	return p, offer, nil
}

// longestOpenCall is the longest lifetime of a hold for which parallel calls wait. A longer one is for a
// response in the background, which would keep them waiting for hours.
const longestOpenCall = time.Hour

// apply puts the amounts of an offer into the request.
func (p *pricedCall) apply(o *modelcall.Offer) {
	o.Apply(&p.request.Request)
	if p.request.IsOpenCall {
		p.request.Unreserved = p.quote.Unreserved(o)
	}
}

func lacksOnlyRights(l ratelimit.LimitState) bool { return l.LacksRights && l.Rule.Budget != nil }

// refusal is a denial for which the node asks no limit.
type refusal struct {
	cause  ratelimit.Cause
	detail string
	rule   *ratelimit.Rule // the limit that is too small, or nil
}

// refusalOf returns why no state of the limits would allow a call, if so.
func (s *Decider) refusalOf(p *pricedCall, offer *modelcall.Offer) refusal {
	q := p.request
	if s.isUncovered(p) {
		return refusal{cause: ratelimit.CauseUncovered, detail: uncoveredText(q.Agent)}
	}
	similar := offer.Held.Unpriced && p.quote.SetsMoney && similarModel(p.names).Like != ""
	if cause, detail := p.quote.Refusal(offer, q.Agent, similar); cause != "" {
		return refusal{cause: denial.Named(cause), detail: detail}
	}
	r := s.tooSmallLimit(p, offer)
	if r == nil || q.Call == nil { // an estimate that is too large is an invalid request, like any other amount
		return refusal{}
	}
	least := p.quote.Least(offer)
	need := s.amountText(q.Tenant, r.Unit, least.Amount(q.Request, r))
	most := s.amountText(q.Tenant, r.Unit, s.mostWithTopUps(q, r))
	if r.Label == "" {
		return refusal{cause: ratelimit.CauseMaxMoney, detail: fmt.Sprintf("%s has %s left, and this call may use %s", q.Agent, most, need)}
	}
	detail := fmt.Sprintf("the call may use %s, which is more than %s can ever have: limit %s allows %s; "+
		"shorten the input, lower max_tokens, or raise the limit", need, q.Agent, r.Label, most)
	return refusal{cause: ratelimit.CauseTooLarge, detail: detail, rule: r}
}

// refusalPause is the RetryAfter of a call that only an operator or another request can help.
const refusalPause = time.Minute

// refuse denies a call without asking its limits. The decision has their states, like any other.
func (s *Decider) refuse(ctx context.Context, q *hold.Request, r refusal) (out api.HoldDecision, err error) {
	nothing := ratelimit.Request{Tenant: q.Tenant, Agent: q.Agent, Session: q.Session, Inline: q.Inline}
	if out.Decision, err = s.Standing(ctx, &nothing); err != nil {
		return out, err
	}
	out.Allowed = false
	out.RetryAfter = refusalPause
	out.Tokens = q.Tokens / ratelimit.Token
	out.Decision.Cause = r.cause
	out.Detail = r.detail
	var limit *ratelimit.LimitState
	if r.rule != nil {
		limit = new(stateOf(&out.Decision, r.rule.Label))
	}
	s.describeDenial(q, &out, limit)
	return out, nil
}
