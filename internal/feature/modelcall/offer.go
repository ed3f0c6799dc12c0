package modelcall

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// What a cautious estimate expects the provider to add to a call.
const (
	addedInput    = 20_000 // tokens: the results of a search, or a document of ten pages
	addedSearches = 3
	addedRuns     = 3    // of a further model
	addedOutput   = 4096 // tokens of each of these runs, at least: the maximum of the request does not apply to an advisor
)

// size selects an offer.
type size struct {
	most, estimate int64       // the maximum and the expected output of each choice
	left           rating.Nano // see Quote.First
}

func (s size) withMost(most int64) size {
	s.most = most
	return s
}

func (s size) withEstimate(estimate int64) size {
	s.estimate = estimate
	return s
}

// Offer is what a hold takes for one size of the output.
type Offer struct {
	Held wire.HeldCall
	// InputTokens and OutputTokens are taken from the limits of tokens.
	InputTokens, OutputTokens int64

	size
	setsMoney bool
	// unpriced and unbounded are a cause with its remedy, or "". assumable reports that unknown_cost=assume could remove unpriced.
	unpriced, unbounded string
	assumable           bool
}

// Apply sets the amounts of a request.
func (o *Offer) Apply(r *ratelimit.Request) {
	r.Tokens = max(o.InputTokens+o.OutputTokens, 1) * ratelimit.Token
	r.Classes = ratelimit.Classes{Input: o.InputTokens * ratelimit.Token, Output: o.OutputTokens * ratelimit.Token}
	if o.setsMoney {
		r.Money = int64(o.Held.Money)
	}
}

// Amount returns what a request takes of a limit with the offer.
func (o *Offer) Amount(r ratelimit.Request, rule *ratelimit.Rule) int64 {
	o.Apply(&r)
	return r.AmountOf(rule)
}

func (q *Quote) offer(s size) Offer {
	c, most := &q.call, s.most
	o := Offer{size: s, setsMoney: q.SetsMoney, unbounded: q.unbounded}
	input, output := c.InputTokens, s.estimate
	if q.strictTokens {
		input, output = q.mostInput, q.output.most
	}
	if q.output.lowers {
		output = min(output, most)
	}
	o.InputTokens = input
	o.OutputTokens = min(c.Output(output), ratelimit.MaxTokens-input)
	o.Held = wire.HeldCall{Model: q.tariff.Model, InputTokens: o.InputTokens, OutputTokens: o.OutputTokens, Unpriced: !c.Free}
	if q.output.lowers && (most < q.output.most || q.output.needed) {
		o.Held.MaxOutputTokens = most
	}
	switch {
	case c.Route == ratelimit.RouteStorage: // A budget is spent if it has less than this left.
		o.Held.Unpriced = false
		if !c.Free {
			o.Held.Money = cent
		}
	case q.strictMoney:
		o.Held.InputTokens = q.mostInput
		o.Held.OutputTokens = c.Output(most)
		q.price(&o, q.usage(q.mostInput, c.Output(most)))
		q.assumeBound(&o)
		q.capHosts(&o)
	case q.countsMoney || q.tariff.Priced():
		q.price(&o, q.usage(c.InputTokens, c.Output(min(s.estimate, most))))
	}
	o.Held.Bounded = (q.strictMoney || q.strictTokens) && q.unbounded == "" && !o.Held.Allowance
	return o
}

// usage returns the tokens with the other units of the call.
func (q *Quote) usage(input, output int64) rating.Usage {
	c := &q.call
	u := rating.Usage{InputTokens: uint64(input), OutputTokens: uint64(output), Requests: uint64(max(c.Requests, 1))}
	u.Units = rating.Units{Images: uint64(c.Images), Seconds: uint64(c.Seconds), Characters: uint64(c.Characters), Searches: uint64(c.Searches)}
	u.ServiceTier = c.ServiceTier
	if c.Route == ratelimit.RouteUnknown && LacksUnits(q.tariff, &u) {
		assumeUnits(q.tariff, &u)
	}
	if !q.strictMoney {
		return u
	}
	if c.LongCacheWrite {
		u.CacheWriteHourTokens = u.InputTokens
	}
	if c.Audio {
		u.AudioInputTokens, u.AudioOutputTokens = u.InputTokens, u.OutputTokens
	}
	if c.ImageTokens {
		u.ImageInputTokens, u.ImageOutputTokens = u.InputTokens, u.OutputTokens
	}
	return u
}

// price sets the money of an offer, or why it is unknown.
func (q *Quote) price(o *Offer, u rating.Usage) {
	c := &q.call
	var err error
	o.Held.Money, err = q.money(u)
	assumesFees := c.ToolFees && q.assumesFees()
	lacksOnlyPrice := c.ToolFees && q.AssumesPrice && c.Model != "" && err != nil
	switch {
	case c.Free:
	case c.Unmetered != "" && !assumesFees && !lacksOnlyPrice:
		o.unpriced = c.Unmetered
		o.assumable = c.ToolFees && (c.Model != "" || NeedsNoModel(c))
	case c.Model == "":
		o.unpriced = "the request names no model: name one, or map the deployment to a model"
	case err != nil:
		o.unpriced = err.Error() + q.deploymentRemedy()
		o.assumable = c.Searches > 0 && hasFees(q.tariff)
	}
	o.Held.Unpriced = o.unpriced != ""
}

// deploymentRemedy returns a clause for a name that is probably a deployment on Azure, or "".
func (q *Quote) deploymentRemedy() string {
	c := &q.call
	if q.tariff.Priced() || !strings.HasPrefix(modelname.Provider(cmp.Or(c.Host, c.Provider)), "azure") {
		return ""
	}
	return "; if the name is a deployment, give clawd run or the sidecar its model with --model-map " + shell.Quote(c.Provider+"/"+c.Model+"=MODEL")
}

func (q *Quote) assumesFees() bool {
	return q.AssumesPrice && (hasFees(q.tariff) || q.lacksModel() && q.tariff.Priced())
}

func (q *Quote) lacksModel() bool { return q.call.Model == catalog.UnknownRoute }

// assumesSearchFee reports whether the call searches, and an assumed fee replaces the price of a search.
func (q *Quote) assumesSearchFee() bool {
	return q.call.Searches > 0 && q.assumesFees() && LacksSearchPrice(q.tariff)
}

// money returns the bound of a usage under a strict limit of money, and otherwise its cost.
func (q *Quote) money(u rating.Usage) (amount rating.Nano, err error) {
	var fees rating.Nano
	if q.assumesSearchFee() {
		fees = rating.Nano(min(u.Searches, rating.MaxToolUse)) * searchFee
		u.Searches = 0
	}
	switch {
	case !q.call.ToolFees || !q.assumesFees() || q.lacksModel():
	case q.call.Route == ratelimit.RouteUnknown:
		fees += otherToolFee
	default:
		fees += toolsAllowance
	}
	amount, err = q.moneyAt(Rate{q.tariff, q.percent}, &u)
	further, furtherErr := q.dearest(u)
	return min(q.atDearestHost(amount+further)+fees, hold.MaxAmount), cmp.Or(err, furtherErr)
}

func (q *Quote) moneyAt(r Rate, u *rating.Usage) (amount rating.Nano, err error) {
	if q.strictMoney {
		amount, err = r.Bound(u)
	} else {
		amount, err = r.Cost(u)
	}
	if errors.Is(err, rating.ErrTooMuch) {
		return hold.MaxAmount, nil
	}
	return scaled(amount, r.percent), err
}

// dearest returns what the most expensive further model adds to a call with a usage. That model reads the same request.
func (q *Quote) dearest(u rating.Usage) (most rating.Nano, err error) {
	u.InputTokens = min(u.InputTokens, uint64(q.visibleInput()))
	if q.strictMoney {
		u.OutputTokens = max(u.OutputTokens, addedOutput)
	}
	u.Units = rating.Units{}
	for _, r := range q.reached {
		amount, err := q.moneyAt(r, &u)
		if err != nil {
			return 0, err
		}
		most = max(most, amount)
	}
	runs := min(max(q.call.Requests-1, 1), addedRuns)
	return most * rating.Nano(runs), nil
}

// atDearestHost raises an amount at the listed price to the most that a router may charge.
func (q *Quote) atDearestHost(amount rating.Nano) rating.Nano {
	if q.hostPercent == 0 {
		return amount
	}
	return (min(amount, hold.MaxAmount)/100 + min(amount%100, 1)) * rating.Nano(q.hostPercent)
}

// capHosts tells the caller the highest prices that the hold covers. A call without a bound may use other models, which they would
// exclude.
func (q *Quote) capHosts(o *Offer) {
	if q.hostPercent == 0 || q.call.Unbounded != "" || rating.HasAssumedPrice(q.tariff.Model) {
		return
	}
	listed := q.tariff.Price()
	o.Held.MaxInputPrice = listed.InputPerMillion * rating.Nano(q.hostPercent) / 100
	o.Held.MaxOutputPrice = listed.OutputPerMillion * rating.Nano(q.hostPercent) / 100
}

// mayAssumeBound reports whether the provider adds work to the call, and an allowance may replace its bound.
func (q *Quote) mayAssumeBound() bool {
	return q.assumesBound && (q.unbounded != "" || q.call.StoredInput || q.call.ToolFees || q.output.guessed)
}

// assumeBound replaces a bound that is missing, or larger than a fair part of what is left, with an allowance: that part, but at
// least a cautious estimate.
func (q *Quote) assumeBound(o *Offer) {
	if !q.mayAssumeBound() || o.unpriced != "" {
		return
	}
	if q.lacksModel() { // its price is the allowance
		o.unbounded = ""
		o.Held.Allowance = true
		return
	}
	cautious := q.cautiousUsage(o.most)
	estimate, _ := q.money(cautious) // it has the prices of the bound
	allowance := min(max(estimate, o.left/fairParts), hold.MaxAmount)
	hasBound := q.unbounded == "" && !q.call.ToolFees
	if hasBound && o.Held.Money <= allowance {
		return
	}
	o.unbounded = ""
	o.Held.Money = allowance
	o.Held.Allowance = true
	o.Held.InputTokens = int64(cautious.InputTokens)
	o.Held.OutputTokens = int64(cautious.OutputTokens)
}

// cautiousUsage returns the bound of what the request shows, with what a provider usually adds.
func (q *Quote) cautiousUsage(most int64) rating.Usage {
	c := usualWork(q.call)
	if q.output.guessed {
		most = min(most, AmpleOutput)
	}
	input := q.visibleInput()
	if c.StoredInput || c.Unbounded != "" || c.ToolFees {
		input = min(input+addedInput*max(c.Requests, 1), ratelimit.MaxTokens)
	}
	u := q.usage(input, c.Output(most))
	u.Requests = uint64(max(c.Requests, 1))
	u.Searches = uint64(c.Searches)
	return u
}

// Describe completes what the caller learns about a granted offer.
func (q *Quote) Describe(o *Offer) *wire.HeldCall {
	held := o.Held
	assumed, _, marked := rating.ParseEstimate(held.Model)
	switch {
	case marked && assumed.Like != "":
		held.PricedLike = assumed.Like
		held.Assumed = fmt.Sprintf("%s has no price yet and was billed like %s", assumed.Model, assumed.Like)
	case q.call.Route == ratelimit.RouteUnknown && q.assumesFees():
		held.Assumed = "clawd does not know what this route costs"
	case q.call.ToolFees && q.assumesFees() || q.assumesSearchFee():
		held.Assumed = "the fees of the provider's tools are not listed"
	case held.Allowance:
		held.Assumed = "the cost of the call has no useful upper bound"
	}
	return &held
}

// Refusal returns why the limits cannot allow an offer in any state, or "". similar reports that the model has no price, but
// resembles one that has.
func (q *Quote) Refusal(o *Offer, agent string, similar bool) (wire.Cause, string) {
	for _, r := range q.Rules {
		switch {
		case !r.NeedsCost || !q.SetsMoney || q.call.Free:
		case o.unpriced != "":
			return wire.CauseUnpriced, fmt.Sprintf("%s has a limit of money, and the cost of this call is unknown: %s%s",
				agent, o.unpriced, q.remedy(o.assumable || similar && q.call.Unmetered == ""))
		case o.unbounded != "" && r.Strict:
			return wire.CauseUnbounded, fmt.Sprintf("%s has a strict limit of money, and the cost of this call has no upper bound: %s%s",
				agent, o.unbounded, q.remedy(true))
		}
	}
	return "", ""
}

// remedy names the value of unknown_cost with which the first limit that refuses a call would let it pass.
func (q *Quote) remedy(assumable bool) string {
	var label string
	for _, r := range q.Rules {
		if r.NeedsCost && (!assumable || !r.Assumes) {
			label = cmp.Or(label, r.Label)
		}
	}
	switch {
	case label == "":
		return ""
	case assumable:
		return "; to run such calls under a cautious assumption, set unknown_cost=assume in limit " + label
	}
	return "; to let such calls pass uncounted, set unknown_cost=allow in limit " + label
}
