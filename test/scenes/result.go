package scenes

import (
	"math"
	"slices"
)

// result is what the callers and the upstream have seen in a play.
type result struct {
	answered    int
	deniedChats int // by the limiter
	// work is the throughput: what the answered calls have used, in seconds of their model's slots or quota.
	work       float64
	calls      map[*agent]*tally
	chatWaits  []*float64
	overloaded map[*model]bool // a call has waited for a slot, or has exceeded a quota
	// These count while the demand exceeds the quota of the first model.
	quotaCalls tally
	quotaUsed  float64 // minutes of quota
}

type tally struct{ all, failed float64 }

func (t *tally) add(failed bool) {
	t.all++
	if failed {
		t.failed++
	}
}

func (t *tally) failures() float64 { return t.failed / max(t.all, 1) }

func newResult(s *scene) result {
	r := result{calls: make(map[*agent]*tally), overloaded: make(map[*model]bool)}
	for _, a := range s.agents {
		r.calls[a] = new(tally)
	}
	return r
}

func (r *result) countCall(c *call, answered bool) {
	r.calls[c.agent].add(!answered)
	if !answered {
		return
	}
	r.answered++
	if m := c.model; m.quota != "" {
		r.work += 60 * amount(m.quota, c.input, c.output) / m.perMinute(m.quota)
	} else {
		r.work += c.seconds / m.width
	}
}

// countQuestion returns the place for the wait of a chat, which is endless without an answer.
func (p *play) countQuestion() *float64 {
	wait := new(math.Inf(1))
	if from, until := p.peak(); p.now >= from && p.now < until {
		p.chatWaits = append(p.chatWaits, wait)
	}
	return wait
}

// chatWait is the median time to the first token during the peak. It is endless without an answer.
func (r *result) chatWait() float64 {
	if len(r.chatWaits) == 0 {
		return math.Inf(1)
	}
	var waits []float64
	for _, wait := range r.chatWaits {
		waits = append(waits, *wait)
	}
	slices.Sort(waits)
	return waits[(len(waits)-1)/2]
}

// peak is the time in which all batches of the first model run.
func (s *scene) peak() (from, until float64) {
	until = s.seconds
	for _, a := range s.agents {
		if a.model.account() == s.models[0] && !a.isChat() && !a.noCredit {
			from = max(from, a.from)
			until = min(until, a.until)
		}
	}
	return from, until
}

// quotaMinutes are the whole minutes of the peak after its first one, in which no limiter can know
// the quota yet, and the callers use what the provider has saved up.
func (s *scene) quotaMinutes() (from, until float64) {
	from, until = s.peak()
	return math.Ceil(from/60) + 1, math.Floor(until / 60)
}

func (p *play) countQuota(r *request, rejected bool) {
	from, until := p.quotaMinutes()
	if r.model.account() != p.models[0] || p.now < 60*from || p.now >= 60*until {
		return
	}
	p.quotaCalls.add(rejected)
	if !rejected {
		p.quotaUsed += amount(r.model.quota, r.input, r.output) / r.model.perMinute(r.model.quota)
	}
}
