package scenes

import (
	"fmt"
	"math"
	"net/http"

	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// How callers report the outcomes of their calls.
const (
	withDurations    = "with durations"    // a service, or the Python SDK up to 0.6.0
	withoutDurations = "without durations" // only calls and errors
	byTurns          = "by turns"          // a sidecar
)

// rateLimiter consumes tokens before each call, as a node's buckets do. The policies and the pool are
// generous, so only what clawd learns protects the upstream.
type rateLimiter struct {
	*play
	adapts     bool
	controller *refill.Controller
	buckets    map[*agent]*bucket
}

type bucket struct {
	ratelimit.Bucket
	*refill.Agent
	outcome refill.Outcome
}

// cost is one token for each call in half of the scenes, and otherwise the tokens of the call.
func (s *scene) cost(tokens float64) float64 {
	if s.seed%2 == 0 {
		return 1
	}
	return math.Ceil(tokens)
}

func decimal(x float64) ratelimit.Decimal { return ratelimit.Decimal(math.Ceil(x * ratelimit.Token)) }

func newRateLimiter(p *play, adapts bool) *rateLimiter {
	l := &rateLimiter{play: p, adapts: adapts, buckets: make(map[*agent]*bucket)}
	l.controller = refill.New(refill.Options{Self: 1, Seed: p.seed, Model: forecastModel})
	m := p.models[0]
	each := p.cost(m.input + m.output)
	capacity := each * m.width / m.seconds
	if p.mechanism == ratePool {
		// The pool's bucket holds at least ten calls.
		delay := min(max(1000*10*each/(4*capacity), ratelimit.DefaultQueueDelayMS), ratelimit.MaxQueueDelayMS)
		l.openPool(&ratelimit.Pool{Name: "pool", CapacityPerSecond: decimal(4 * capacity), MaxQueueDelayMS: new(int64(delay))})
	}
	for _, a := range p.agents {
		rate := 3 * each * a.demand() / (a.size * m.seconds)
		policy := ratelimit.Policy{Capacity: int64(max(15*each, 2*rate)), RefillRate: decimal(rate), IntervalSeconds: decimal(1)}
		if p.mechanism == ratePool {
			policy.Pool = "pool"
			policy.RefillRate = decimal(capacity / float64(len(p.agents)))
		} else {
			policy.MinRate = decimal(rate / 20)
			policy.MaxRate = decimal(2.5 * rate)
		}
		compiled := &ratelimit.Compiled{Policy: policy, Limit: policy.Limit(), Adaptive: true}
		b := &bucket{Agent: l.controller.Bind(nil, "tenant\x00"+a.name, compiled, p.mono(), nil)}
		b.Bucket = ratelimit.NewBucket(p.mono(), &b.Policy().Limit, nil)
		l.buckets[a] = b
	}
	if adapts || p.mechanism == ratePool {
		p.every(1, l.tick)
	}
	return l
}

func (l *rateLimiter) openPool(spec *ratelimit.Pool) {
	l.controller.SetPool(l.mono(), "tenant", spec.Name, spec)
	write, _ := l.controller.Begin("tenant", spec.Name)
	beginning, err := refill.ParseBeginning(write.Value)
	if err != nil {
		panic(err)
	}
	l.controller.SetLedger(l.mono(), "tenant", spec.Name, 1, beginning)
}

func (l *rateLimiter) tick() {
	for _, a := range l.agents {
		if b := l.buckets[a]; b.outcome.Requests > 0 {
			l.controller.ReportAgent(l.mono(), b.Agent, b.outcome)
			b.outcome = refill.Outcome{}
		}
	}
	l.controller.Tick(l.mono())
}

func (l *rateLimiter) ask(r *request) {
	b := l.buckets[r.agent]
	now := l.mono()
	if b.Moved() {
		old, since := b.Renew()
		b.Relimit(min(now, since), &old, &b.Policy().Limit, nil)
	}
	limit := &b.Policy().Limit
	tokens := int64(l.cost(r.input+r.output)) * ratelimit.Token
	if !b.Take(now, refill.Draw{Tokens: tokens, Fits: b.Level(now, limit, nil) >= tokens}, nil).OK {
		l.deny(r, 0)
		return
	}
	b.Admit(now, limit, nil, tokens)
	l.forward(r)
}

func (l *rateLimiter) observe(r *request) {
	if !l.adapts || !r.ended || !r.sent {
		return
	}
	b := l.buckets[r.agent]
	if l.reports == byTurns {
		if r.status != 0 {
			b.Pool().ReportCall(l.mono(), r.agent.name, r.status)
		}
		return
	}
	b.outcome.Requests++
	if r.status != http.StatusOK {
		b.outcome.Errors++
	}
	if l.reports == withDurations {
		b.outcome.LatencySum += l.now - r.askedAt
	}
}

// String gives the rates as parts of the upstream's nominal capacity.
func (l *rateLimiter) String() (text string) {
	m := l.models[0]
	capacity := l.cost(m.input+m.output) * m.width / m.seconds
	if pool := l.controller.Pool("tenant", "pool"); pool != nil {
		return fmt.Sprintf("%.2f", pool.View(l.mono()).Estimate/capacity)
	}
	for _, a := range l.agents {
		text += fmt.Sprintf("%.2f ", l.buckets[a].Show(l.mono()).Rate/capacity)
	}
	return text
}
