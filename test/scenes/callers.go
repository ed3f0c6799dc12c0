package scenes

import (
	"math"
	"net/http"
)

// call is what an agent wants of a model. A worker's nth call is the same in all plays of a scene.
type call struct {
	agent            *agent
	model            *model
	input, output    float64
	silence, seconds float64 // until the first token and until the end, on an idle upstream
	stream           bool
	lucks            [3]float64 // for each attempt
	firstByteAt      float64
}

// prompt returns all tokens that the call sends, of which a quota counts c.input.
func (c *call) prompt() float64 {
	if c.model.headers == anthropic {
		return c.input / (1 - c.model.cached)
	}
	return c.input
}

func drawCall(d dice, a *agent, m *model) *call {
	input := a.size * d.factor(a.spread)
	output := a.size * d.factor(a.spread)
	c := &call{agent: a, model: m, input: math.Ceil(input * m.input), output: math.Ceil(output * m.output)}
	pace := m.seconds * d.factor(0.1)
	c.silence = pace * (input*m.reading + a.size*d.factor(a.spread)*m.thinking)
	c.seconds = c.silence + pace*output*(1-m.reading-m.thinking)
	c.stream = m.output > 0 && d.chance(a.streams)
	c.lucks = [3]float64{d.Float64(), d.Float64(), d.Float64()}
	return c
}

func (p *play) startAgent(a *agent, number uint64) {
	stream := (number + 1) << 16
	if a.workers == 0 {
		p.after(a.from, func() { p.arrive(a, newDice(p.seed, stream)) })
	}
	for i := range a.workers {
		d := newDice(p.seed, stream+uint64(i))
		p.after(a.from+a.ramp*d.Float64(), func() { p.work(a, d) })
	}
}

func (p *play) arrive(a *agent, d dice) {
	if p.now < a.until {
		p.attempt(drawCall(d, a, a.model), 0, func(bool) {})
		p.after(d.ExpFloat64()/a.perSecond, func() { p.arrive(a, d) })
	}
}

// work makes one call after the other. A worker rests after a failure.
func (p *play) work(a *agent, d dice) {
	if p.now >= a.until {
		return
	}
	c := drawCall(d, a, a.model)
	pause := a.pause * (0.5 + d.Float64())
	next := func(answered bool) {
		if !answered {
			pause = max(pause, 1, a.model.seconds/10)
		}
		p.after(pause, func() { p.work(a, d) })
	}
	limit := p.workers[a.model.account()]
	switch {
	case a.isChat():
		p.chat(c, d, next)
	case limit == nil || a.noCredit:
		p.attempt(c, 0, next)
	default:
		limit.acquire(func() {
			p.attempt(c, 0, func(answered bool) {
				limit.release()
				next(answered)
			})
		})
	}
}

func (p *play) chat(c *call, d dice, done func(answered bool)) {
	began := p.now
	wait := p.countQuestion()
	ask := func(bool) {
		p.attempt(c, 0, func(answered bool) {
			if answered {
				*wait = c.firstByteAt - began
			}
			done(answered)
		})
	}
	if c.agent.search == nil {
		ask(true)
		return
	}
	p.attempt(drawCall(d, c.agent, c.agent.search), 0, ask)
}

// attempt repeats a failed request as OpenAI's clients do.
func (p *play) attempt(c *call, number int, done func(answered bool)) {
	r := &request{call: c, luck: c.lucks[number], askedAt: p.now}
	r.done = func() {
		answered := r.status == http.StatusOK
		if answered || number == c.agent.retries {
			p.countCall(c, answered)
			done(answered)
			return
		}
		wait := r.retryAfter
		if wait <= 0 || wait > 60 {
			wait = 0.5 * float64(number+1) * (1 - r.luck/4)
		}
		p.after(wait, func() { p.attempt(c, number+1, done) })
	}
	p.limiter.ask(r)
	if c.agent.timeout > 0 && p.now+c.agent.timeout < p.seconds {
		p.after(c.agent.timeout, func() {
			if !r.ended && !r.generating {
				p.upstream.cancel(r)
				p.end(r, 0)
			}
		})
	}
}
