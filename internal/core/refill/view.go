package refill

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file copies the state of a pool for the API and the metrics. Ĝ is the estimate of a pool's
// capacity, in tokens a second. A cut lowers Ĝ after congestion.
//
// A ledger records the share of each node. The removal of a member opens a new ledger, and the
// earlier one stays open until all nodes know the new one.

// PoolView describes a pool on this node.
type PoolView struct {
	Spec     ratelimit.Pool
	Estimate float64 // Ĝ of this node
	Agreed   float64 // median Ĝ of the nodes, of which the parts are computed
	Cuts     int
	Undone   int     // cuts that were undone
	Share    float64 // this node's fraction of the pool, 0 to 1
	Part     float64 // this node's rate, tokens a second
	Level    float64 // available tokens
	Depth    float64 // capacity of the bucket, tokens
	Settled  bool    // exactly one ledger is open
	Ledger   uint64  // version of the ledger
	Scale    float64 // fraction of the guarantees in effect

	Forecast    mlrefill.Forecast // of the demand on this node
	WindowBound float64           // P95 bound of the mean demand in the current window
	Network     float64           // weight in Forecast of an optional model, the network; 0 without one
	Trust       mlrefill.Trust    // whether past errors allow the use of the forecast
	Plan        PoolPlan

	Last   Rates
	Totals Totals

	Transfers TransferTotals

	FedAt   int64   // time of the last report, 0 = never
	Delay   float64 // queue delay at the downstream in the last window, seconds
	Latency float64 // mean of the last window, seconds
	Errors  float64 // fraction of failed calls in the last window
	Reports uint64  // valid reports about the downstream
	Refused uint64  // invalid reports

	Peers []PeerView
	Tuner *TunerView
}

// Rates are the rates of the last second, in tokens a second.
type Rates struct{ Offered, Admitted, Borrowed float64 }

// PeerView is another node's latest statement about the pool.
type PeerView struct {
	Node      uint64
	At        int64 // when it was received, 0 = before this start
	Statement mlrefill.Statement
}

// TunerView describes the state of the tuner, which simulates several combinations of settings, the
// arms, on the offered requests. Chosen is an index into Arms, and Weights has one weight for each
// arm.
type TunerView struct {
	On      bool
	Chosen  int
	Changes uint64
	Arms    []Arm
	Weights []float64
}

// View returns the state of the pool. It first advances the model of the demand to now, so that the
// forecast is current even if no request has arrived.
func (p *Pool) View(now int64) PoolView {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.demand.Advance(p.c.model, now)
	v := PoolView{
		Spec: p.spec, Estimate: p.capacity.Rate(), Agreed: p.agreedCapacityLocked(now), Cuts: p.capacity.Cuts(), Undone: p.capacity.Undone(),
		Share: float64(p.ledger.Held()) / mlrefill.Whole, Part: p.rate,
		Level: float64(max(p.part.level(now), 0)) / ratelimit.Token,
		Depth: float64(p.part.limit.Capacity) / ratelimit.Token, Settled: p.ledger.Settled(), Ledger: p.ledger.Version(), Scale: p.scale(),
		Forecast: p.demand.Forecast(), WindowBound: p.demand.WindowBound(), Network: p.demand.NetWeight(), Trust: *p.demand.Trust(),
		Plan:   p.lastPlan,
		Totals: p.totals, FedAt: p.feedback.lastReport, Delay: p.feedback.delay, Latency: p.feedback.latency, Errors: p.feedback.errors,
		Reports: p.feedback.reports, Refused: p.feedback.refused, Transfers: p.part.totals,
	}
	if s := p.lastWindow.seconds; s > 0 {
		v.Last = Rates{p.lastWindow.offered / s, p.lastWindow.admitted / s, p.lastWindow.borrowed / s}
	}
	for _, s := range p.ledger.Peers() {
		v.Peers = append(v.Peers, PeerView{s.Node, p.exchange.received[s.Node], s})
	}
	if t := p.tuner; t != nil {
		w := t.weights()
		v.Tuner = &TunerView{On: t.on, Chosen: t.chosen, Changes: t.changes, Arms: arms[:], Weights: w[:]}
	}
	return v
}

// Ranked is an agent of a pool at the last plan.
type Ranked struct {
	Name string // tenant, a zero byte, agent
	AgentStatus
}

// Top returns the n agents with the highest forecast demand.
func (p *Pool) Top(n int) []Ranked {
	p.agents.mu.Lock()
	agents := slices.Clone(p.agents.list) // An agent's lock comes before that of its set.
	p.agents.mu.Unlock()
	list := make([]Ranked, 0, len(agents))
	for _, a := range agents {
		a.mu.Lock()
		list = append(list, Ranked{Name: a.name, AgentStatus: a.statusLocked()})
		a.mu.Unlock()
	}
	slices.SortFunc(list, func(a, b Ranked) int {
		return cmp.Or(cmp.Compare(b.Forecast.Mean, a.Forecast.Mean), cmp.Compare(a.Name, b.Name))
	})
	return list[:min(n, len(list))]
}

// Loose returns the totals of the agents without a pool.
func (c *Controller) Loose() StandaloneTotals {
	c.standalone.mu.Lock()
	defer c.standalone.mu.Unlock()
	return c.standalone.totals
}

// Ticks counts the calls of Tick that came more than lateTick after the previous one, because the
// process was suspended or its clock jumped.
func (c *Controller) Ticks() Ticks {
	c.ticking.Lock()
	defer c.ticking.Unlock()
	return c.ticks
}
