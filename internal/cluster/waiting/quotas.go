package waiting

import (
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// The units in which providers state quotas.
const (
	requests = iota
	allTokens
	projectTokens
	inputTokens
	outputTokens
	units
)

type quotaHeaders struct {
	unit                    int
	limit, remaining, reset string
}

func openAIHeaders(unit int, name string) quotaHeaders {
	return quotaHeaders{unit, "x-ratelimit-limit-" + name, "x-ratelimit-remaining-" + name, "x-ratelimit-reset-" + name}
}

func anthropicHeaders(unit int, name string) quotaHeaders {
	prefix := "anthropic-ratelimit-" + name
	return quotaHeaders{unit: unit, limit: prefix + "-limit", remaining: prefix + "-remaining"}
}

var knownHeaders = []quotaHeaders{
	openAIHeaders(requests, "requests"),
	openAIHeaders(allTokens, "tokens"),
	openAIHeaders(projectTokens, "project-tokens"),
	anthropicHeaders(requests, "requests"),
	anthropicHeaders(allTokens, "tokens"),
	anthropicHeaders(inputTokens, "input-tokens"),
	anthropicHeaders(outputTokens, "output-tokens"),
}

// read returns a quota for a minute, or a limit of 0. Groq uses the same headers for the requests
// of a day, which only the time until the reset reveals.
func (h *quotaHeaders) read(headers map[string]string) (limit, remaining float64) {
	limit, _ = number(headers[h.limit])
	remaining, isKnown := number(headers[h.remaining])
	if !isKnown {
		return 0, 0
	}
	if text := headers[h.reset]; text != "" {
		reset, _ := time.ParseDuration(text) // Another form says nothing about the period.
		if reset.Hours()*limit > 12*max(limit-remaining, 1) {
			return 0, 0
		}
	}
	return limit, remaining
}

func number(text string) (n float64, ok bool) {
	if text == "" {
		return 0, false
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= 0 && n < 1<<48) {
		return 0, false
	}
	return n, true
}

func readQuotas(headers map[string]string) (r reading) {
	for i := range knownHeaders {
		h := &knownHeaders[i]
		if limit, remaining := h.read(headers); limit > 0 {
			r.limits[h.unit] = limit
			r.remaining[h.unit] = remaining
		}
	}
	return r
}

// statedQuotas are the quotas that headers state, by unit.
type statedQuotas [units]mlrefill.Quota

func (s *statedQuotas) allow(now int64, amounts [units]float64) bool {
	for unit, amount := range amounts {
		if s[unit].Stated() && !s[unit].Allows(now, amount) {
			return false
		}
	}
	return true
}

func (s *statedQuotas) take(now int64, amounts [units]float64) (drawn [units]mlrefill.Draw) {
	for unit, amount := range amounts {
		drawn[unit] = s[unit].Take(now, amount)
	}
	return drawn
}

func (s *statedQuotas) hear(now int64, drawn *[units]mlrefill.Draw, r *reading) {
	for unit, limit := range r.limits {
		if limit > 0 {
			s[unit].Hear(now, drawn[unit], limit, r.remaining[unit])
		}
	}
}

func (s *statedQuotas) settle(now int64, drawn *[units]mlrefill.Draw, used [units]float64) {
	for unit, amount := range used {
		s[unit].Settle(now, drawn[unit], amount)
	}
}

// quotas are what a provider allows for one model.
type quotas struct {
	stated     statedQuotas
	last       reading
	guessed    mlrefill.Quota // for the rejections that no header explains
	acceptedAt int64          // the start of the newest accepted call
}

// draws are what a call has taken of the quotas.
type draws struct {
	stated   [units]mlrefill.Draw
	host     *lane // of the call's lane at its start, or nil
	hosted   [units]mlrefill.Draw
	guessed  mlrefill.Draw
	answered bool // the status has arrived
	accepted bool
}

func amounts(input, output float64) [units]float64 {
	sum := input + output
	return [units]float64{requests: min(sum, 1), allTokens: sum, projectTokens: sum, inputTokens: input, outputTokens: output}
}

// guessedAmount is known when a call starts, so a guess keeps its unit when long answers end.
func (c *call) guessedAmount() float64 { return float64(c.input) + firstOutput }

// countedInput returns what a provider counts of a call with so much uncached input. Anthropic, which
// alone states a quota for input, leaves out what it reads from its cache. OpenAI does not.
func (k *quotas) countedInput(c *call, uncached float64) float64 {
	if k.stated[inputTokens].Stated() {
		return uncached
	}
	return max(float64(c.input), uncached)
}

func (k *quotas) expected(c *call) [units]float64 {
	return amounts(k.countedInput(c, c.expectedInput()), c.expectedOutput())
}

// allows reports whether a call fits.
func (k *quotas) allows(now int64, c *call) bool {
	expected := k.expected(c)
	if host := c.lane.host; host != nil && !host.quotas.stated.allow(now, expected) {
		return false
	}
	return k.stated.allow(now, expected) && k.guessed.Allows(now, c.guessedAmount())
}

func (k *quotas) take(now int64, c *call) {
	expected := k.expected(c)
	c.draws.stated = k.stated.take(now, expected)
	if host := c.lane.host; host != nil {
		c.draws.host = host
		c.draws.hosted = host.quotas.stated.take(now, expected)
	}
	c.draws.guessed = k.guessed.Take(now, c.guessedAmount())
}

// areStated reports whether the upstream states a quota. It then has any number of slots.
func (k *quotas) areStated() bool {
	for unit := range k.stated {
		if k.stated[unit].Stated() {
			return true
		}
	}
	return false
}

// observe takes a report about a running call, and reports whether its headers state a quota.
func (k *quotas) observe(now int64, c *call, t *wire.Turn) (heard bool) {
	// A rejection comes at once, so a silent call has been accepted.
	isWorking := t.Generating || t.OutputTokens > 0 || now-c.started >= int64(wire.TurnRenewal)
	isAccepted := t.Status == http.StatusOK || t.Status == 0 && isWorking
	if isAccepted && !c.draws.accepted {
		c.draws.accepted = true
		k.acceptedAt = max(k.acceptedAt, c.started)
		c.inLane.rejections.accept(c)
	}
	if t.Status == 0 || c.draws.answered || c.adopted || c.exempt {
		return false
	}
	c.draws.answered = true
	r := readQuotas(t.Headers)
	for unit, limit := range r.limits {
		q := &k.stated[unit]
		if isOfOtherKey := t.Status != http.StatusOK && q.Stated() && limit != q.PerMinute(now); isOfOtherKey {
			r.limits[unit] = 0
		}
	}
	if r.limits == [units]float64{} {
		return false
	}
	k.last = r
	k.stated.hear(now, &c.draws.stated, &r)
	if host := c.draws.host; host != nil && r.matches(&host.quotas.last) {
		host.quotas.stated.hear(now, &c.draws.hosted, &r)
	}
	return true
}

// settle takes the last report of a call.
func (k *quotas) settle(now int64, c *call, t *wire.Turn) {
	if !c.exempt {
		k.settleDraws(now, c, t)
	}
	if !Rejected(t.Status) {
		return
	}
	isOwn := c.inLane.rejections.add(now, c, k.acceptedAt, retryAfter(t.Headers))
	if isOwn || c.exempt || t.Status != http.StatusTooManyRequests {
		return
	}
	isExplained := false
	r := readQuotas(t.Headers)
	for unit := range units {
		if r.isScarce(unit) {
			k.stated[unit].Reject(now, c.draws.stated[unit])
			isExplained = true
		}
	}
	if !isExplained {
		k.guessed.Reject(now, c.draws.guessed)
	}
}

func (k *quotas) settleDraws(now int64, c *call, t *wire.Turn) {
	var used [units]float64
	if t.InputTokens+t.OutputTokens > 0 {
		used = amounts(k.countedInput(c, float64(t.InputTokens)), float64(t.OutputTokens))
	} else if t.Status != http.StatusOK {
		k.guessed.Settle(now, c.draws.guessed, 0)
	}
	k.stated.settle(now, &c.draws.stated, used)
	if host := c.draws.host; host != nil {
		host.quotas.stated.settle(now, &c.draws.hosted, used)
	}
}
