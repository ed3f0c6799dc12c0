package waiting

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// capacity turns what the calls of a queue report into the slots and the quotas of the upstream.
type capacity struct {
	slots                    mlrefill.Slots
	stated, tokens, requests mlrefill.Quota
	pausedUntil              int64

	unjudged []*call // calls whose first token has just arrived
	recent   []*call // calls that have ended, the last one last
}

// observation is what capacity keeps of a running call.
type observation struct {
	open       int   // the calls that ran when it started, with itself
	firstToken int64 // 0 = none yet
	answered   bool
	epoch      int
	draws      struct{ stated, tokens, requests mlrefill.Draw }
}

const (
	// reportDelay is how much the reports of two calls may differ from the order at the server.
	reportDelay = int64(10 * time.Millisecond)
	// promptOverhead is the work of a call beside its prompt, in tokens.
	promptOverhead = 64
	maxRecent      = 256
	// statusOverloaded is Anthropic's form of 503.
	statusOverloaded = 529
)

// adopt marks a call whose start this queue has not seen, so that its times say nothing.
func (c *call) adopt() {
	c.stream = false
	c.answered = true
}

func (k *capacity) allows(now int64, tokens float64) bool {
	return now >= k.pausedUntil && k.stated.Allows(now, tokens) && k.tokens.Allows(now, tokens) && k.requests.Allows(now, 1)
}

func (k *capacity) begin(now int64, c *call, open int) {
	c.open = open
	c.epoch = k.slots.Begin(open)
	c.draws.stated = k.stated.Take(now, c.expected)
	c.draws.tokens = k.tokens.Take(now, c.expected)
	c.draws.requests = k.requests.Take(now, 1)
}

// observe takes a report about a running call.
func (k *capacity) observe(now int64, c *call, t *wire.Turn) {
	if t.Status != 0 && !c.answered {
		c.answered = true
		hearQuota(now, &k.tokens, c.draws.tokens, t.Headers, "tokens")
		hearQuota(now, &k.requests, c.draws.requests, t.Headers, "requests")
	}
	if k.isProvider() {
		k.slots.Set(maxCalls)
		return
	}
	if t.Generating && c.stream && c.firstToken == 0 && t.State == wire.TurnRunning {
		c.firstToken = now
		k.unjudged = append(k.unjudged, c)
	}
}

// isProvider reports whether the upstream states a quota. It then has any number of slots.
func (k *capacity) isProvider() bool { return k.tokens.Stated() || k.requests.Stated() }

// hearQuota reads the headers of OpenAI and its imitators, and those of Anthropic.
func hearQuota(now int64, q *mlrefill.Quota, d mlrefill.Draw, headers map[string]string, unit string) {
	number := func(what string) (float64, bool) {
		text := cmp.Or(headers["x-ratelimit-"+what+"-"+unit], headers["anthropic-ratelimit-"+unit+"-"+what])
		n, err := strconv.ParseUint(text, 10, 48)
		return float64(n), err == nil
	}
	limit, hasLimit := number("limit")
	remaining, hasRemaining := number("remaining")
	if hasLimit && hasRemaining && limit > 0 {
		q.Hear(now, d, limit, remaining)
	}
}

// judge learns from the first tokens for which all related reports have arrived. It reports whether
// the server may have more slots than assumed.
func (k *capacity) judge(now int64, running []*call) (more bool) {
	for len(k.unjudged) > 0 && now >= k.unjudged[0].firstToken+reportDelay {
		c := k.unjudged[0]
		k.unjudged = k.unjudged[1:]
		served := 1 + c.countServed(running) + c.countServed(k.recent)
		perToken := float64(c.firstToken-c.started) / float64(c.input+promptOverhead)
		// Calls that were sent at the same moment may still be without their first tokens. Only an end
		// can have made c wait.
		open := min(c.open, served+c.countEnded(k.recent))
		more = k.slots.Observe(open, served, perToken) || more
	}
	return more
}

// countEnded counts the other calls that have ended while c had no token.
func (c *call) countEnded(others []*call) (n int) {
	for _, other := range others {
		if other != c && other.ended > c.started && other.ended <= c.firstToken+reportDelay {
			n++
		}
	}
	return n
}

// countServed counts the other calls on which the server worked at the first token of c. A server begins
// calls in their order of arrival, which tells about those without a stream.
func (c *call) countServed(others []*call) (n int) {
	for _, other := range others {
		sentBefore := other.started+2*reportDelay < c.started
		hadBegun := sentBefore || other.firstToken != 0 && other.firstToken <= c.firstToken
		if other != c && hadBegun && (other.ended == 0 || other.ended > c.firstToken+reportDelay) {
			n++
		}
	}
	return n
}

// end takes the last report of a call, and reports whether the upstream has rejected the call.
func (k *capacity) end(now int64, c *call, t *wire.Turn, running []*call) (rejected bool) {
	used := float64(t.InputTokens + t.OutputTokens)
	k.stated.Settle(now, c.draws.stated, used)
	k.tokens.Settle(now, c.draws.tokens, used)
	k.requests.Settle(now, c.draws.requests, min(used, 1))
	if len(k.recent) == maxRecent {
		k.recent = slices.Delete(k.recent, 0, 1)
	}
	k.recent = append(k.recent, c)
	if !k.isProvider() {
		k.slots.End(c.epoch, float64(cmp.Or(t.OutputTokens, t.InputTokens)), time.Duration(now-c.started).Seconds())
	}
	if !Rejected(t.Status) {
		return false
	}
	k.pausedUntil = max(k.pausedUntil, now+int64(retryAfter(t.Headers)))
	if t.Status == http.StatusTooManyRequests {
		k.tokens.Reject(now, c.draws.tokens)
	} else if served := c.countServed(running); served > 0 && !k.isProvider() {
		k.slots.Observe(maxCalls, served, math.Inf(1))
	}
	return true
}

// Rejected reports whether an upstream says with a status that it has too much work.
func Rejected(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable || status == statusOverloaded
}

// retryAfter is the pause after a rejection.
func retryAfter(headers map[string]string) time.Duration {
	seconds, err := strconv.ParseUint(headers["retry-after"], 10, 31)
	if err != nil {
		return 250 * time.Millisecond
	}
	return min(time.Duration(seconds)*time.Second, time.Minute)
}
