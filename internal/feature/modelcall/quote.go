package modelcall

import (
	"cmp"
	"math"
	"sort"
	"strings"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Numbers of output tokens, for each choice.
const (
	// shortOutput is the least that a call reserves of a forecast, and the forecast for a request without a maximum.
	shortOutput = 512
	// AmpleOutput is enough for nearly every answer. A lowered maximum leaves money for parallel calls only beyond it.
	AmpleOutput = 16_384
	// commonOutput is the highest maximum that the node adds for a model whose own is unknown. Providers reject a request for more
	// than the model can generate. It is also the least that a request without a maximum is assumed to generate.
	commonOutput = 8192
)

// fairParts is how many parts of what a limit has left a call leaves to other calls, with its own.
const fairParts = 4

// Quote knows what a hold takes for a call of a model, for each maximum of the output. Tokens are an upper bound if a strict limit
// counts tokens, and money is one if a strict limit counts money and assumes nothing. Otherwise, each is an estimate.
type Quote struct {
	Limits
	call    ratelimit.ModelCall
	tariff  *rating.Tariff
	reached []Rate // of ModelCall.Reaches
	// hostPercent and percent are as in catalog.Facts.
	hostPercent, percent int64

	mostInput int64
	output    outputRange
	unbounded string // a cause with its remedy, or ""
}

// outputRange is what a call may generate, in tokens for each choice.
type outputRange struct {
	// If lowers is set, the node may reduce the maximum from most to least, and the caller changes the request.
	most, least int64
	lowers      bool
	// The node may shrink the estimate from forecast to short. assumed is for Quote.Unreserved.
	forecast, short, assumed int64
	// guessed reports that neither the request nor the price list states most. stated is the highest maximum that the node may
	// then put into the request.
	guessed bool
	stated  int64
	needed  bool // nothing else bounds the output, so the request must get a maximum
}

// NewQuote bounds a call. reached has the prices of its further models. Call Expect before any query.
func NewQuote(call *ratelimit.ModelCall, limits Limits, tariff *rating.Tariff, reached []Rate) Quote {
	q := Quote{Limits: limits, call: *call, tariff: tariff, reached: reached}
	facts := FactsOf(call)
	ApplyFacts(&q.call, &facts)
	if limits.strictMoney && tariff.Price().Included() { // a price of the operator replaces what the router charges
		q.hostPercent = facts.HostPercent
	}
	q.percent = RateOf(tariff, facts.Percent).percent
	q.unbounded = q.call.Unbounded
	if !q.IsBounded() {
		q.call = usualWork(q.call)
	}
	q.boundInput()
	q.boundOutput()
	return q
}

func (q *Quote) window() int64 { return int64(min(q.tariff.ContextWindow, ratelimit.MaxTokens)) }

// visibleInput bounds the input that the request shows. The context window does not reduce it: a header can select a larger window
// than the price list has.
func (q *Quote) visibleInput() int64 { return max(q.call.MaxInputTokens, q.call.InputTokens) }

func (q *Quote) boundInput() {
	q.mostInput = q.visibleInput()
	if !q.call.StoredInput {
		return
	}
	q.mostInput = max(q.mostInput, min(q.window()*max(q.call.Requests, 1), ratelimit.MaxTokens))
	if q.window() == 0 {
		q.unbounded = "the provider adds input to this call, and the context window of the model is unknown: add context_window to its price"
	}
}

func (q *Quote) boundOutput() {
	c, o := &q.call, &q.output
	listed := int64(min(q.tariff.MaxOutputTokens, ratelimit.MaxTokens))
	o.most = cmp.Or(c.MaxOutputTokens, listed, q.window())
	o.stated = o.most
	o.lowers = (q.strictMoney || q.strictTokens) && c.MinOutputTokens > 0 && !c.NoOutput
	o.guessed = c.MaxOutputTokens == 0 && !c.NoOutput && (listed == 0 || listed == q.window() && !o.lowers)
	if !o.guessed {
		return
	}
	o.stated = max(commonOutput, c.MinOutputTokens)
	if q.assumesBound && !q.strictTokens {
		o.lowers = false // an allowance is better than a guess in the request
	}
	switch {
	case o.most > 0:
	case o.lowers:
		o.most = o.stated
		o.needed = true
	default:
		o.most = ratelimit.MaxTokens
		q.unbounded = cmp.Or(q.unbounded, "the request has no maximum output, and that of the model is unknown: "+
			"set max_tokens in the request, or add max_output_tokens to the price")
	}
}

// MostOutput bounds the output of each choice.
func (q *Quote) MostOutput() int64 { return q.output.most }

// Expect sets the forecast of each choice's output. learned is false if earlier calls do not support
// it. longest is the longest recent answer.
func (q *Quote) Expect(tokens, longest int64, learned bool) {
	c, o := &q.call, &q.output
	o.forecast = tokens
	if !learned && c.MaxOutputTokens == 0 {
		o.forecast = min(cmp.Or(c.DefaultOutputTokens, shortOutput), o.most)
	}
	o.short = min(o.forecast, shortOutput)
	if IsBatch(c) { // Nothing but its hold bounds a batch, and the hold is its bill if nobody reads its results.
		o.short = o.forecast
	}
	o.assumed = min(cmp.Or(c.MaxOutputTokens, max(commonOutput, longest, o.forecast)), o.most)
	if o.guessed && o.most == ratelimit.MaxTokens {
		o.most = o.forecast
		if q.assumesBound {
			o.most = max(o.forecast, AmpleOutput)
		}
	}
	o.least = o.most
	if o.lowers {
		o.least = min(c.MinOutputTokens, o.most)
	}
}

// IsBatch reports whether a call submits a batch, on which the provider works for hours.
func IsBatch(c *ratelimit.ModelCall) bool { return strings.HasPrefix(c.ServiceTier, "batch") }

// usualWork replaces the most that a provider's tools may do in a call with what they usually do.
func usualWork(c ratelimit.ModelCall) ratelimit.ModelCall {
	if c.StoredInput && c.Requests > 1 && !IsBatch(&c) { // these are runs of the model in one call
		c.Choices = max(c.Choices/c.Requests, 1)
		c.Requests = 1
	}
	c.Searches = min(c.Searches, addedSearches)
	return c
}

// NeedsLeft reports whether the offers depend on the money that the limits have left.
func (q *Quote) NeedsLeft() bool {
	return q.strictMoney && (q.output.lowers && q.output.most > AmpleOutput || q.mayAssumeBound())
}

// Unlimited is the money that is left if no strict limit counts money, or if NeedsLeft is false.
const Unlimited = rating.Nano(math.MaxInt64)

// First returns the offer to ask the limits for. A generous maximum takes only a fair part of the money that is left, so that
// parallel calls need not wait.
func (q *Quote) First(left rating.Nano) Offer {
	o := q.offer(size{most: q.output.most, estimate: q.output.forecast, left: left})
	fair := func(o *Offer) bool { return o.Held.Money <= left/fairParts }
	if !q.output.lowers || q.output.guessed || fair(&o) {
		return o
	}
	least := q.ampleOutput()
	if least >= o.most {
		return o
	}
	return q.offer(o.withMost(q.statable(max(q.largest(least, &o, fair), least))))
}

// ampleOutput returns the lowest maximum that does not cut ordinary answers short. The least output may be a budget for reasoning,
// which the answer follows.
func (q *Quote) ampleOutput() int64 {
	if q.output.least <= AmpleOutput {
		return AmpleOutput
	}
	return q.output.least + commonOutput
}

// Least returns the smallest offer with which the call can run.
func (q *Quote) Least(o *Offer) Offer {
	return q.offer(size{most: q.output.least, estimate: q.output.short, left: o.left})
}

// Reduce lowers the maximum output of an offer until it fits, and returns false if none does. Beyond AmpleOutput, it leaves half to other
// calls. With ample, it does not go below AmpleOutput if the request would change.
func (q *Quote) Reduce(o *Offer, ample bool, fits func(*Offer) bool) (Offer, bool) {
	least := q.output.least
	if ample && q.output.lowers {
		least = max(least, AmpleOutput)
	}
	most := q.largest(least, o, fits)
	if most < least {
		return *o, false
	}
	return q.offer(o.withMost(q.statable(max(most/2, min(most, AmpleOutput), least)))), true
}

// largest returns the largest output from least to below that of an offer that fits, or a number below least.
func (q *Quote) largest(least int64, o *Offer, fits func(*Offer) bool) int64 {
	fitting := sort.Search(int(max(o.most-least, 0)), func(n int) bool {
		return !fits(new(q.offer(o.withMost(least + int64(n)))))
	})
	return least + int64(fitting) - 1
}

// statable limits a lowered maximum to what the model certainly allows.
func (q *Quote) statable(output int64) int64 {
	if !q.output.lowers {
		return output
	}
	return min(output, q.output.stated)
}
