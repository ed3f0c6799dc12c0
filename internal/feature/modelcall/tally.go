package modelcall

import (
	"cmp"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/rating"
)

// Tally adds up what a provider has stated about one call, in an answer or in the events of a stream.
type Tally struct {
	Usage rating.Usage
	Cost  StatedCost
	Tools ToolCount
	// Stated reports that Usage has tokens.
	Stated bool
	// Queries is as in Answer.
	Queries uint64

	tier, speed, region string
	searches            uint64 // that a stream has shown so far
}

// Add reads an event, or a part of a whole answer.
func (t *Tally) Add(a *Answer) {
	KeepLast(&t.tier, a.Tier)
	KeepLast(&t.speed, a.Speed)
	KeepLast(&t.region, a.Region)
	if a.Cost.Stated {
		t.Cost = a.Cost
	}
	t.Tools.Raise(&a.Tools)
	t.Queries = max(t.Queries, a.Queries)
	if a.Search {
		t.searches++
	}
	if restatesInput(&t.Usage, &a.Usage) {
		t.Usage.InputTokens = 0
	}
	if a.Stated || a.Usage.Units != (rating.Units{}) {
		raiseUsage(&t.Usage, &a.Usage)
	}
	t.Stated = t.Stated || a.Stated
}

// restatesInput reports whether a later usage has the whole input. Ollama begins a stream with an
// estimate, which may be too high. A usage that omits the cache has only a part of the input.
func restatesInput(earlier, later *rating.Usage) bool {
	hasCache := later.CachedInputTokens >= earlier.CachedInputTokens && later.CacheWriteTokens >= earlier.CacheWriteTokens
	hasUncached := later.InputTokens > later.CachedInputTokens+later.CacheWriteTokens
	return hasCache && hasUncached && later.OutputTokens > earlier.OutputTokens
}

// KeepLast keeps the last value that an answer has stated. It copies only a value that differs.
func KeepLast(kept *string, stated []byte) {
	if len(stated) > 0 && *kept != string(stated) {
		*kept = string(stated)
	}
}

// Total returns the stated usage with its tier and its searches. The parts of the result may still overlap.
func (t *Tally) Total() rating.Usage {
	u := t.Usage
	u.ServiceTier = TierName(t.tier, t.speed, t.region)
	shown := t.searches
	if t.Tools.final {
		shown = t.Tools.searches
	}
	u.Searches = max(u.Searches, shown)
	return u
}

// ReadProviderUsage reads the member provider_usage of a settlement. That member is the usage of an answer, or a list of answers or
// events without their content.
func ReadProviderUsage(text []byte) (t Tally) {
	s := &jsonlex.Scanner{Data: text}
	if s.Peek() == '[' {
		s.Array(func() { t.Add(new(ParseAnswer(s.Skip()))) })
		return t
	}
	var a Answer
	a.readUsage(s)
	if !a.Stated {
		a.readGeminiUsage(&jsonlex.Scanner{Data: text})
	}
	t.Add(&a)
	return t
}

// Correct replaces the counts of a caller with those that the provider has stated. It keeps what only the request tells: the number
// of requests, the class of all output, and whether seconds are billed. partial reports that the model has generated more than the
// provider has stated, so that a larger output of the caller counts.
func (t *Tally) Correct(own rating.Usage, partial bool) rating.Usage {
	stated := t.Total()
	u := own
	if t.Stated {
		u = stated
		u.Requests = own.Requests
		u.InputTokens = min(cmp.Or(stated.InputTokens, own.InputTokens), rating.MaxQuantity)
		u.OutputTokens = min(stated.OutputTokens, rating.MaxQuantity)
	}
	if own.ServiceTier == DecisionsTier { // The route selects this tier, and the answer does not name it.
		u.ServiceTier = cmp.Or(u.ServiceTier, DecisionsTier)
	}
	if partial {
		u.OutputTokens = max(u.OutputTokens, own.OutputTokens)
	}
	u.Images = cmp.Or(stated.Images, u.Images)
	u.Searches = stated.Searches
	if !t.Tools.final {
		u.Searches = max(stated.Searches, own.Searches)
	}
	u.Seconds = 0
	if own.Seconds > 0 || own.InputTokens == 0 && !t.Stated {
		u.Seconds = cmp.Or(stated.Seconds, own.Seconds)
	}
	if isAllOutput(&own, own.ImageOutputTokens) {
		u.ImageOutputTokens = cmp.Or(u.ImageOutputTokens, u.OutputTokens)
	}
	if isAllOutput(&own, own.AudioOutputTokens) {
		u.AudioOutputTokens = cmp.Or(u.AudioOutputTokens, u.OutputTokens)
	}
	u.Clamp()
	if u.Validate() != nil {
		u.ServiceTier = ""
	}
	return u
}

func isAllOutput(u *rating.Usage, class uint64) bool {
	return class > 0 && class+u.ReasoningTokens >= u.OutputTokens
}
