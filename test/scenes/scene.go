package scenes

import (
	"fmt"
	"math"
	"math/rand/v2"
)

// The mechanisms under test.
const (
	upstreamPool = "pool with an upstream"
	ratePool     = "pool of rates"
	agentRates   = "agents' rates"
)

type scene struct {
	seed      uint64
	mechanism string
	reports   string // how callers report to the mechanisms for rates
	nodes     int    // in front of a rate; one node keeps a queue
	seconds   float64
	evicts    bool // only one model fits into the server's memory
	// isBusy lets the server prepare the calls of a burst side by side, which changes their order, and
	// report some ends late. The real Ollama and llama.cpp do both when they lack processor time.
	isBusy bool
	models []*model
	agents []*agent
}

type model struct {
	name string
	// A mean call has so many tokens, and takes so long on an idle server.
	input, output, seconds float64
	// reading and thinking are the parts of that time before the first token.
	reading, thinking float64
	// width is the number of calls at once that exhausts the slots or the quota.
	width float64

	slots    int     // 0 at a provider
	slowdown float64 // with all slots in use, a call takes 1+slowdown times as long
	loading  float64 // seconds

	quota      string // the unit that runs out first, or ""
	headers    string
	windows    bool // the quota begins anew each minute, instead of refilling continuously
	retryAfter bool
	strays     float64 // the part of all calls that gets 429 under any load
	sharesWith *model  // whose quota it draws on, or nil
	cached     float64 // the part of each prompt that the provider has cached
}

type agent struct {
	name        string
	number      int
	model       *model
	from, until float64
	// Each worker makes one call after the other, with a pause if the agent is a chat. Without
	// workers, calls arrive at random, perSecond on average.
	workers                int
	pause, ramp, perSecond float64
	search                 *model  // embeds each question first
	size, spread           float64 // of its calls: the factor to the model's mean, and the log's deviation
	streams                float64 // part of its calls
	timeout                float64 // until the first byte; 0 = none
	retries                int
	noCredit               bool
}

func (a *agent) isChat() bool { return a.pause > 0 }

// demand is the mean number of calls that the agent keeps open on an idle upstream.
func (a *agent) demand() float64 {
	call := a.size * a.model.seconds
	return a.perSecond*call + float64(a.workers)*call/(call+a.pause)
}

type dice struct{ *rand.Rand }

func newDice(seed, stream uint64) dice {
	const scatter = 0x9e3779b97f4a7c15
	return dice{rand.New(rand.NewPCG(seed*scatter, stream*scatter))}
}

func (d dice) chance(p float64) bool { return d.Float64() < p }

// between is uniform on a logarithmic scale.
func (d dice) between(low, high float64) float64 { return low * math.Pow(high/low, d.Float64()) }

// factor has a log-normal distribution with the mean 1.
func (d dice) factor(spread float64) float64 {
	return math.Exp(spread*d.NormFloat64() - spread*spread/2)
}

func oneOf[T any](d dice, values ...T) T { return values[d.IntN(len(values))] }

// mostCallsPerSecond bounds the capacity of a model, and thereby the cost of a scene.
const mostCallsPerSecond = 20

// drawSmall returns a scene with one node, few agents, a quota for each model, and no cache.
func drawSmall(seed uint64) *scene {
	d := newDice(seed, 0)
	s := &scene{seed: seed, mechanism: upstreamPool, nodes: 1}
	models := oneOf(d, 1, 1, 2, 3)
	if d.chance(0.25) {
		s.mechanism = oneOf(d, ratePool, agentRates)
		s.reports = oneOf(d, withDurations, withDurations, withoutDurations)
		models = 1
	}
	if s.mechanism == ratePool && d.chance(0.3) {
		s.reports = byTurns
	}
	seconds := d.between(0.05, 300)
	s.seconds = max(600, 60*seconds)
	isProvider := d.chance(0.45)
	for i := range models {
		m := &model{name: fmt.Sprint("model", i), input: d.between(100, 20_000), output: d.between(50, 2000)}
		m.seconds = seconds
		m.reading = d.between(0.01, 0.3)
		switch {
		case i == 1 && d.chance(0.6): // embeddings
			m.seconds = max(0.05, seconds/20)
			m.reading = 1
			m.output = 0
		case d.chance(0.25):
			m.thinking = d.between(0.2, 0.65)
		}
		m.width = math.Round(d.between(1, min(256, mostCallsPerSecond*m.seconds*600/s.seconds)))
		if isProvider {
			m.drawProvider(d)
		} else {
			m.slots = int(m.width)
			m.slowdown = oneOf(d, 0, d.between(0.2, 2))
			m.loading = oneOf(d, 0, d.between(2, 30))
		}
		s.models = append(s.models, m)
	}
	s.evicts = !isProvider && models > 1 && d.chance(0.25)
	s.drawAgents(d)
	s.isBusy = !isProvider && d.chance(0.3)
	return s
}

func (m *model) drawProvider(d dice) {
	m.strays = oneOf(d, 0, d.between(0.002, 0.1))
	m.retryAfter = d.chance(0.5)
	if d.chance(0.3) {
		return
	}
	const leastCallsPerMinute = 20
	m.width = max(m.width, leastCallsPerMinute*m.seconds/60)
	m.headers = oneOf(d, "", "", openAI, anthropic)
	m.quota = oneOf(d, requests, inputTokens, outputTokens)
	if m.quota == outputTokens && m.output == 0 {
		m.quota = inputTokens
	}
	if m.quota != requests && m.headers == openAI {
		m.quota = allTokens
	}
	m.windows = m.headers == "" && d.chance(0.3)
}

func (s *scene) drawAgents(d dice) {
	isCalm := d.chance(0.25)
	for _, m := range s.models {
		load := d.between(1.2, 6)
		if s.mechanism != upstreamPool {
			load = d.between(1.2, 3)
		}
		if isCalm {
			load = d.between(0.1, 0.7)
		}
		batches := oneOf(d, 1, 1, 2, 4)
		for i := range batches {
			a := s.addAgent(d, "batch", m)
			open := min(load*m.width, 500) / float64(batches)
			if s.mechanism == upstreamPool {
				a.workers = int(math.Ceil(open))
				a.ramp = oneOf(d, 0.005, 2, 2*m.seconds)
			} else {
				a.perSecond = open / m.seconds
			}
			a.from = oneOf(d, 0, 0.3*d.Float64()) * s.seconds
			if i > 0 || m != s.models[0] {
				a.until = oneOf(d, 1, d.between(0.5, 1)) * s.seconds
			}
		}
	}
	first := s.models[0]
	for range oneOf(d, 0, 1, 1, 3) {
		a := s.addAgent(d, "chat", first)
		a.workers = 1
		a.size = d.between(0.1, 1)
		a.pause = max(d.between(3, 30), 2*a.size*first.seconds)
		a.streams = oneOf(d, 1.0, 1, 1, 0)
		a.from = oneOf(d, 0, 0.4*d.Float64()) * s.seconds
		if len(s.models) > 1 && s.models[1].output == 0 && d.chance(0.5) {
			a.search = s.models[1]
		}
	}
	if first.slots == 0 && d.chance(0.2) {
		a := s.addAgent(d, "unpaid", first)
		a.workers = oneOf(d, 1, 8)
		a.noCredit = true
		a.from = 0.5 * d.Float64() * s.seconds
		a.until = a.from + 300
	}
}

func (s *scene) addAgent(d dice, kind string, m *model) *agent {
	a := &agent{
		name: fmt.Sprint(kind, len(s.agents)), number: len(s.agents), model: m, until: s.seconds, size: 1,
		spread: oneOf(d, 0.1, 0.5, 0.8), streams: oneOf(d, 0, 0.75, 1), retries: oneOf(d, 0, 2),
	}
	if d.chance(0.5) { // A user chooses a timeout that the calls meet on an idle upstream.
		a.timeout = max(oneOf(d, 60.0, 600), 6*m.seconds*(1+m.slowdown))
	}
	s.agents = append(s.agents, a)
	return a
}
