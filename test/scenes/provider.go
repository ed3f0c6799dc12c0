package scenes

import (
	"math"
	"net/http"
	"strconv"
)

// The units of quotas, as headers name them.
const (
	requests     = "requests"
	allTokens    = "tokens"
	inputTokens  = "input-tokens"
	outputTokens = "output-tokens"
)

// The dialects of headers.
const (
	openAI    = "OpenAI"
	anthropic = "Anthropic"
)

// provider has any number of slots, and quotas for each model. OpenAI limits requests and tokens.
// Anthropic limits requests, input and output, rounds the remaining tokens to thousands, and also
// states the sum of input and output. OpenAI counts cached input, and Anthropic does not.
type provider struct {
	*play
	quotas map[*model][]*quota
}

type quota struct {
	unit                 string
	perMinute, level, at float64
}

func amount(unit string, input, output float64) float64 {
	switch unit {
	case requests:
		return 1
	case inputTokens:
		return input
	case outputTokens:
		return output
	}
	return input + output
}

func (m *model) perMinute(unit string) float64 {
	limit := math.Ceil(60 * m.width / m.seconds * max(amount(unit, m.input, m.output), 1))
	if unit != m.quota {
		return 5 * limit
	}
	return limit
}

func newProvider(p *play) *provider {
	v := &provider{play: p, quotas: make(map[*model][]*quota)}
	for _, m := range p.models {
		if m.quota == "" {
			continue
		}
		if m.sharesWith != nil {
			v.quotas[m] = v.quotas[m.sharesWith]
			continue
		}
		units := []string{requests, inputTokens, outputTokens}
		if m.headers == openAI {
			units = []string{requests, allTokens}
		}
		for _, unit := range units {
			v.quotas[m] = append(v.quotas[m], &quota{unit: unit, perMinute: m.perMinute(unit), level: m.perMinute(unit)})
		}
	}
	return v
}

// wait returns the time until the quota covers a request.
func (q *quota) wait(now float64, r *request) float64 {
	switch {
	case !r.model.windows:
		q.level = min(q.level+q.perMinute*(now-q.at)/60, q.perMinute)
	case int(now/60) != int(q.at/60):
		q.level = q.perMinute
	}
	q.at = now
	lack := max(amount(q.unit, r.input, r.output)-q.level, 0)
	if lack > 0 && r.model.windows {
		return 60 - math.Mod(now, 60)
	}
	return 60 * lack / q.perMinute
}

func (v *provider) receive(r *request) {
	if r.agent.noCredit || r.luck < r.model.strays {
		v.reject(r, 1)
		return
	}
	wait := 0.0
	for _, q := range v.quotas[r.model] {
		wait = max(wait, q.wait(v.now, r))
	}
	v.countQuota(r, wait > 0)
	if wait > 0 {
		v.overloaded[r.model.account()] = true
		v.addHeaders(r)
		v.reject(r, wait)
		return
	}
	for _, q := range v.quotas[r.model] {
		q.level -= amount(q.unit, r.input, r.output)
	}
	v.addHeaders(r)
	if r.stream {
		v.after(r.silence, func() { v.firstToken(r) })
	}
	v.after(r.seconds, func() { v.finish(r, http.StatusOK) })
}

func (*provider) cancel(*request) {}

func (v *provider) reject(r *request, wait float64) {
	const roundTrip = 0.04
	if r.model.retryAfter {
		r.retryAfter = math.Ceil(wait)
		v.setHeader(r, "retry-after", r.retryAfter)
	}
	v.after(roundTrip, func() { v.finish(r, http.StatusTooManyRequests) })
}

func (v *provider) addHeaders(r *request) {
	if !v.readsHeaders {
		return
	}
	var limits, levels float64
	for _, q := range v.quotas[r.model] {
		switch level := q.level; r.model.headers {
		case openAI:
			v.setHeader(r, "x-ratelimit-limit-"+q.unit, q.perMinute)
			v.setHeader(r, "x-ratelimit-remaining-"+q.unit, level)
		case anthropic:
			if q.unit != requests {
				level = 1000 * math.Round(level/1000)
				limits += q.perMinute
				levels += level
				v.setHeader(r, "anthropic-ratelimit-tokens-limit", limits)
				v.setHeader(r, "anthropic-ratelimit-tokens-remaining", levels)
			}
			v.setHeader(r, "anthropic-ratelimit-"+q.unit+"-limit", q.perMinute)
			v.setHeader(r, "anthropic-ratelimit-"+q.unit+"-remaining", level)
		}
	}
}

func (v *provider) setHeader(r *request, name string, value float64) {
	if !v.readsHeaders {
		return
	}
	if r.headers == nil {
		r.headers = make(map[string]string)
	}
	r.headers[name] = strconv.Itoa(int(value))
}
