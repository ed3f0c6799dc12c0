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

// quotas are what a provider allows for one model.
type quotas struct {
	stated     [units]mlrefill.Quota
	guessed    mlrefill.Quota // for the rejections that no header explains
	acceptedAt int64          // the start of the newest accepted call
}

// draws are what a call has taken of the quotas.
type draws struct {
	stated   [units]mlrefill.Draw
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

// allows reports whether a call fits.
func (k *quotas) allows(now int64, c *call) bool {
	for unit, amount := range amounts(float64(c.input), c.expectedOutput()) {
		if q := &k.stated[unit]; q.Stated() && !q.Allows(now, amount) {
			return false
		}
	}
	return k.guessed.Allows(now, c.guessedAmount())
}

func (k *quotas) take(now int64, c *call) {
	for unit, amount := range amounts(float64(c.input), c.expectedOutput()) {
		c.draws.stated[unit] = k.stated[unit].Take(now, amount)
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

// observe takes a report about a running call.
func (k *quotas) observe(now int64, c *call, t *wire.Turn) {
	// A rejection comes at once, so a silent call has been accepted.
	isWorking := t.Generating || t.OutputTokens > 0 || now-c.started >= int64(wire.TurnRenewal)
	isAccepted := t.Status == http.StatusOK || t.Status == 0 && isWorking
	if isAccepted && !c.draws.accepted {
		c.draws.accepted = true
		k.acceptedAt = max(k.acceptedAt, c.started)
		c.seat.rejections.accept(c)
	}
	if t.Status == 0 || c.draws.answered || c.adopted || c.exempt {
		return
	}
	c.draws.answered = true
	for i := range knownHeaders {
		h := &knownHeaders[i]
		q := &k.stated[h.unit]
		limit, remaining := h.read(t.Headers)
		isOfOtherKey := Rejected(t.Status) && q.Stated() && limit != q.PerMinute(now)
		if limit > 0 && !isOfOtherKey {
			q.Hear(now, c.draws.stated[h.unit], limit, remaining)
		}
	}
}

// settle takes the last report of a call.
func (k *quotas) settle(now int64, c *call, t *wire.Turn) {
	if !c.exempt {
		for unit, used := range amounts(float64(t.InputTokens), float64(t.OutputTokens)) {
			k.stated[unit].Settle(now, c.draws.stated[unit], used)
		}
		if t.InputTokens+t.OutputTokens == 0 && t.Status != http.StatusOK {
			k.guessed.Settle(now, c.draws.guessed, 0)
		}
	}
	if !Rejected(t.Status) {
		return
	}
	isOwn := c.seat.rejections.add(now, c, k.acceptedAt, retryAfter(t.Headers))
	if isOwn || c.exempt {
		return
	}
	isExplained := false
	for i := range knownHeaders {
		h := &knownHeaders[i]
		if limit, remaining := h.read(t.Headers); remaining < limit/3 {
			k.stated[h.unit].Reject(now, c.draws.stated[h.unit])
			isExplained = true
		}
	}
	if !isExplained {
		k.guessed.Reject(now, c.draws.guessed)
	}
}
