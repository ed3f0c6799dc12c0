package decide

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/internal/service/sizing"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// pricedCall is the request for the hold of a model call, with what the node knows about its cost.
type pricedCall struct {
	free     bool
	request  *hold.Request
	names    rating.ModelNames
	quote    modelcall.Quote
	forecast sizing.Forecast
}

// isFreeOnOwnServer reports whether a self-hosted model has no price of its own.
func (s *Decider) isFreeOnOwnServer(tenant string, names rating.ModelNames) bool {
	t, err := s.tariff(tenant, names, false)
	return err == nil && strings.HasPrefix(t.Model, rating.FreeProvider+"/")
}

// priceCall looks up the limits, the price and the history of a call.
func (s *Decider) priceCall(q *hold.Request, call *ratelimit.ModelCall) (p pricedCall, err error) {
	p.request = q
	p.names = rating.ModelNames{Provider: hold.ProviderOf(call.Provider, call.Free), Host: call.Host, Requested: call.Model}
	if call.Host == rating.SelfHosted && s.isFreeOnOwnServer(q.Tenant, p.names) {
		call = new(*call)
		call.Free = true
		p.names.Provider = rating.FreeProvider
	}
	p.free = call.Free
	rules, err := s.rulesOfCall(q, call, p.names)
	if err != nil {
		return p, err
	}
	statesMoney := q.Money != 0 && q.Marks&hold.Priced == 0
	limits := modelcall.ReadLimits(rules, call, statesMoney)
	if limits.AssumesPrice && modelcall.NeedsNoModel(call) {
		call = modelcall.WithoutModel(*call)
		p.names.Requested = call.Model
	}
	tariff, err := s.tariffOrSimilar(q.Tenant, p.names, limits.SetsMoney, limits.AssumesPrice)
	if err != nil {
		return p, err
	}
	var reached []modelcall.Rate
	for model := range strings.FieldsSeq(call.Reaches) {
		t, err := s.tariffOrSimilar(q.Tenant, atSameServer(p.names, model), limits.SetsMoney, limits.AssumesPrice)
		if err != nil {
			return p, err
		}
		reached = append(reached, modelcall.RateOf(t, catalog.IncludedFacts.Of(p.names.Server(), model).Percent))
	}
	if limits.SetsMoney {
		q.Marks |= hold.Priced
	}
	if q.Call != nil {
		q.Model, q.Input = "", micro(call.InputTokens)
		if !call.NoOutput && call.Choices <= 1 && call.Model != "" { // only single answers make up the history
			q.Model = tariff.Model
		}
	}
	p.quote = modelcall.NewQuote(call, limits, tariff, reached)
	p.forecast = s.sizes.forecast(sizing.Kind{Tenant: q.Tenant, Agent: q.Agent, Model: q.Model}, p.quote.MostOutput())
	p.quote.Expect(p.forecast.Tokens, p.forecast.Longest, p.forecast.Source != sizing.FromBound)
	return p, nil
}

// atSameServer returns the names of a further model of a call.
func atSameServer(names rating.ModelNames, model string) rating.ModelNames {
	return rating.ModelNames{Provider: names.Provider, Host: names.Host, Requested: model}
}

// tariffOrSimilar is tariff. With assumes, a model without a price gets that of a similar one.
func (s *Decider) tariffOrSimilar(tenant string, names rating.ModelNames, limited, assumes bool) (*rating.Tariff, error) {
	t, err := s.tariff(tenant, names, limited)
	if err == nil && assumes && !t.Priced() {
		return s.assumedTariff(tenant, names, t)
	}
	return t, err
}

// rulesOfCall returns the limits that count a call, and sets the names in its request by which they select it.
func (s *Decider) rulesOfCall(q *hold.Request, call *ratelimit.ModelCall, names rating.ModelNames) ([]*ratelimit.Rule, error) {
	policy, _ := s.replica.Buckets.Policies().Table(q.Tenant).Lookup(q.Agent)
	q.ModelName = call.Model
	q.Provider = cmp.Or(call.Host, call.Provider)
	if err := policy.Plan.PermitCall(q.Agent, call); err != nil { // before a refusal can ask for a price that would not help
		return nil, err
	}
	if !policy.Plan.Models {
		return policy.Plan.Rules, nil
	}
	t, err := s.tariff(q.Tenant, names, false)
	if err != nil {
		return nil, err
	}
	q.PricedAs = t.Model
	q.Reaches = call.Reaches
	return slices.DeleteFunc(slices.Clone(policy.Plan.Rules), func(r *ratelimit.Rule) bool { return !r.AppliesTo(&q.Request) }), nil
}

// similarModel returns the model of a call that resembles a listed one. Its Like is empty if there is none.
func similarModel(names rating.ModelNames) rating.Estimate {
	provider := names.Server()
	for _, model := range [...]string{names.Answered, names.Requested} {
		if model == "" {
			continue
		}
		like := catalog.IncludedFacts.Of(provider, model).Like
		if like == "" {
			like = catalog.Included.Similar(provider, model)
		}
		if like != "" {
			return rating.Estimate{Model: model, Like: like}
		}
	}
	return rating.Estimate{}
}

// assumedTariff returns the tariff of a similar model, or else unpriced, whose errors name the model of the call.
func (s *Decider) assumedTariff(tenant string, names rating.ModelNames, unpriced *rating.Tariff) (*rating.Tariff, error) {
	similar := similarModel(names)
	if similar.Like == "" || unpriced.HasVariants() {
		return unpriced, nil
	}
	t, err := s.tariff(tenant, rating.ModelNames{Requested: similar.String()}, true)
	if err == nil && !t.Priced() { // the tenant has another currency
		return unpriced, nil
	}
	return t, err
}

// budgetOf returns the state of a budget. After an error it is empty, and the decision reports the error.
func (s *Decider) budgetOf(q *hold.Request, r *ratelimit.Rule) ratelimit.LimitState {
	l, _ := s.replica.Buckets.Budget(s.node.Now(), &q.Request, r)
	return l
}

// moneyLeft returns the least that a strict limit of money has left for a call, if its quote depends
// on that. The budget of a run counts, too. It is never strict, but a hold takes the same amount from
// each limit, and a fair part of the agent's budget can exceed the whole budget of a run.
func (s *Decider) moneyLeft(p *pricedCall) rating.Nano {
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
func (s *Decider) firstOffer(p *pricedCall) modelcall.Offer {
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
func (s *Decider) enforcedLimits(q *hold.Request) []ratelimit.LimitState {
	nothing := q.Request
	nothing.Tokens, nothing.Money, nothing.Classes, nothing.WaitsForCalls = 0, 0, ratelimit.Classes{}, false
	d, err := s.replica.Buckets.Standing(s.node.Now(), &nothing)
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
func (s *Decider) tooSmallLimit(p *pricedCall, o *modelcall.Offer) *ratelimit.Rule {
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

func (s *Decider) mostWithTopUps(q *hold.Request, r *ratelimit.Rule) int64 {
	if r.Budget == nil {
		return r.Size
	}
	return r.Budget.Most(r.Size + s.budgetOf(q, r).ToppedUp)
}

// nextOffer returns smaller amounts after a denial, and false if there are none, or if waiting for open holds is better.
func (s *Decider) nextOffer(p *pricedCall, denied *modelcall.Offer, d *ratelimit.Decision) (modelcall.Offer, bool) {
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
func (p *pricedCall) lacksEstimate(l ratelimit.LimitState) bool {
	return !l.WouldAllow && !l.Rule.Shadow && l.Amount > l.Left && p.quote.Estimates(l.Rule.Unit)
}

// deniesByAmount reports whether a budget has less left than a call takes.
func deniesByAmount(l *ratelimit.LimitState) bool {
	return !l.WouldAllow && !l.Rule.Shadow && l.Rule.Budget != nil && !l.LacksRights
}
