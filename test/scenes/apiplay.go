package scenes

import (
	"fmt"
	"io"
	"math"
	"net/http"

	"github.com/openclaw/clawd/internal/cli/refillsim"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// The controls of an ordinary API are pools that get no reports.
const (
	noReports    = "no reports"
	trueCapacity = "true capacity" // which the pool is told at each moment
)

// aftermath is the time after an incident that a play covers, in seconds.
const aftermath = 60

// apiResult covers an incident and its aftermath.
type apiResult struct {
	timely float64
	sent   tally // during the incident; the calls with status 429 count as failed
	quiet  tally // the calls of the quiet customer beside a flood; the denied ones count as failed
	later  [aftermath]struct{ offered, timely float64 }
}

// recovery is the start of the first five seconds in which 85 % of the calls get a timely answer.
func (r *apiResult) recovery() int {
	const seconds, part = 5, 0.85
	for from := range aftermath - seconds + 1 {
		surplus := 0.0
		for _, second := range r.later[from : from+seconds] {
			surplus += second.timely - part*second.offered
		}
		if surplus >= 0 {
			return from
		}
	}
	return aftermath
}

// apiPlay is one run of an apiScene. A balancer sends each call to any node, which also gets its report.
type apiPlay struct {
	apiServer
	clock
	apiResult
	mechanism string
	cluster   *refillsim.Cluster[apiCall]
	outcomes  [][]refill.Outcome // by node, and by the second of their report
	trace     io.Writer
}

// play runs the scene with ratePool, agentRates or a control. trace may be nil.
func (a *apiScene) play(mechanism string, nodes int, trace io.Writer) *apiResult {
	p := &apiPlay{mechanism: mechanism, trace: trace}
	p.apiServer = apiServer{apiScene: a, free: make([]float64, int(math.Round(a.capacity*a.seconds)))}
	end := a.until + aftermath
	for range nodes {
		p.outcomes = append(p.outcomes, make([]refill.Outcome, int(end+a.timeout+a.longSeconds)+3))
	}
	agents := p.start(nodes)
	d := newDice(a.seed, 1)
	var page []apiCall
	for at := 0.0; at < end; at += float64(a.together) * d.ExpFloat64() / a.demand(at) {
		p.runUntil(at)
		p.now = at
		page = p.drawCalls(d, page[:0], a.together)
		p.offer(int(d.Float64()*float64(agents)), page)
	}
	return &p.apiResult
}

func (p *apiPlay) drawCalls(d dice, calls []apiCall, n int) []apiCall {
	for range n {
		calls = append(calls, apiCall{work: p.seconds * d.factor(p.spread), luck: d.Float64(), node: int(d.Float64() * float64(len(p.outcomes)))})
	}
	return calls
}

func (p *apiPlay) offer(agent int, calls []apiCall) {
	for _, c := range calls {
		if p.now >= p.until {
			p.later[int(p.now-p.until)].offered++
		}
		c.isQuiet = agent == p.agents
		p.cluster.Nodes[c.node].Offer(p.mono(), agent, ratelimit.Token, c)
	}
}

// addQuietCustomer adds an agent whose pages have at most one second of its guarantee. Without a
// pool, the only agent sends them.
func (p *apiPlay) addQuietCustomer(policy ratelimit.Policy) {
	const pause = 3.7
	guarantee := p.capacity / 10
	agent := 0
	if policy.Pool != "" {
		policy.RefillRate = decimal(guarantee)
		p.cluster.AddAgent("quiet", policy)
		agent = p.agents
	}
	d := newDice(p.seed, 3)
	p.every(pause, func() { p.offer(agent, p.drawCalls(d, nil, min(p.together, int(guarantee)))) })
}

func (a *apiScene) pool(rate float64) *ratelimit.Pool {
	return &ratelimit.Pool{Name: "pool", CapacityPerSecond: decimal(rate), MaxQueueDelayMS: new(int64(1000 * a.allowed))}
}

// start creates the nodes. Without a pool, the service belongs to one agent.
func (p *apiPlay) start(nodes int) (agents int) {
	o := refillsim.Options{Nodes: nodes, Seed: p.seed}
	policy := ratelimit.Policy{Capacity: int64(p.stated), RefillRate: decimal(p.stated), IntervalSeconds: decimal(1), MinRate: decimal(p.stated / 50)}
	agents = 1
	if p.mechanism != agentRates {
		o.Pool = p.pool(p.stated)
		agents = p.agents
		policy = ratelimit.Policy{Capacity: 1000, RefillRate: decimal(p.capacity / 10 / float64(agents)), IntervalSeconds: decimal(1), Pool: "pool"}
	}
	p.cluster = startCluster(&p.clock, o, p.decided, p.report)
	for i := range agents {
		p.cluster.AddAgent(fmt.Sprint("agent", i), policy)
	}
	if p.together > 1 {
		p.addQuietCustomer(policy)
	}
	return agents
}

// phase is the part of each second after which a node ticks.
func (p *apiPlay) phase(node int) float64 { return float64(node) / float64(len(p.outcomes)) }

func (p *apiPlay) decided(c apiCall, _ int64, ok bool) {
	if c.isQuiet && p.has(p.now, surge, overloadedStart) {
		p.quiet.add(!ok)
	}
	if !ok {
		return
	}
	status, latency := p.serve(p.now, c)
	reported := latency
	if status == http.StatusOK && 1-c.luck < p.longPart {
		reported += p.longSeconds
	}
	countOutcome(&p.outcomes[c.node][int(p.now+reported+p.lag-p.phase(c.node))+1], status, reported)
	if p.has(p.now, p.incident) {
		p.sent.add(status == http.StatusTooManyRequests)
	}
	isTimely := status == http.StatusOK && latency < 2+10*p.seconds
	if isTimely && p.now >= p.from {
		p.timely++
	}
	if isTimely && p.now >= p.until {
		p.later[int(p.now-p.until)].timely++
	}
}

func (p *apiPlay) report(node int) {
	n := p.cluster.Nodes[node]
	o := p.outcomes[node][int(math.Round(p.now-p.phase(node)))]
	switch {
	case p.mechanism == trueCapacity:
		n.SetPool(p.mono(), p.pool(0.95*p.capacity*p.left(p.now, brownOut, spentQuota)))
	case p.mechanism == ratePool && o.Requests > 0:
		n.Pool.Report(p.mono(), o)
	case p.mechanism == agentRates && o.Requests > 0:
		n.ReportAgent(p.mono(), 0, o)
	}
	if p.trace == nil {
		return
	}
	rate := n.Rate(p.mono(), 0)
	if n.Pool != nil {
		rate = n.Pool.View(p.mono()).Estimate
	}
	fmt.Fprintf(p.trace, "%.1f s: rate %.0f, %.0f calls, %.0f errors, %.2f s\n", p.now, rate, o.Requests, o.Errors, o.LatencySum/max(o.Requests, 1))
}
