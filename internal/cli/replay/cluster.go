package replay

import (
	"math"
	"slices"

	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// cluster simulates the nodes of the adaptive policy. Each has its part of the pool as a bucket
// of its own, and a guarantee bucket and a demand record for each agent that has called it.
// Nodes learn of each other only at each merge and from transfers.
type cluster struct {
	load  *Load
	opts  *Options
	model *mlrefill.Model
	fair  []float64 // guaranteed requests per second of each agent

	network *network
	decided func(agent int32, arrived, now int64, ok bool) // receives the decision about each request

	capacity      *mlrefill.Capacity
	nodes         []*node
	depths        mlrefill.QueueFactor
	previousDelay float64 // allowed queue delay of the previous window, which drains only gradually
	saturated     bool
	lastFeedback  int64
}

// node is one node of the cluster.
type node struct {
	c      *cluster
	id     int
	view   *ratelimit.View
	agents []*agentState
	known  []int32 // agents that have called this node

	part  *refill.Part
	use   mlrefill.Occupancy
	rate  float64 // part of Ĝ, the estimated capacity
	ghat  float64
	depth float64 // fraction of the maximum queue delay to use
	scale float64 // of the guarantees: Ĝ divided by the promised capacity

	nextTransfer *refill.Transfer
	transferring bool
	waiting      []waitingRequest

	shares  *mlrefill.Shares
	demand  mlrefill.DemandModel
	planner mlrefill.Planner
	claims  []mlrefill.Claim

	offered, admitted float64 // since the last merge
	entry             mlrefill.Entry
}

// agentState is the state of an agent on one node.
type agentState struct {
	record    mlrefill.Record
	guarantee ratelimit.Bucket
	limit     ratelimit.Limit
	scale     float64 // for which limit was computed
	maxBucket ratelimit.Bucket
	maxLimit  ratelimit.Limit
	rate      float64 // planned
	awaited   int64   // µtok of the requests that wait for a transfer
	unsent    int64   // µtok consumed from the guarantee since the last merge
}

func newCluster(e *engine, m *mlrefill.Model) *cluster {
	l, o := e.load, e.opts
	c := &cluster{
		load: l, opts: o, model: m, capacity: mlrefill.NewCapacity(o.Believed), depths: mlrefill.NewQueueFactor(o.Nodes), lastFeedback: start,
	}
	c.network, c.decided = &e.network, e.decided
	c.fair = shares(l)
	for i := range c.fair {
		c.fair[i] *= o.Believed
		if most := l.Agents[i].MaxRate; most > 0 {
			c.fair[i] = min(c.fair[i], most)
		}
	}
	ids := make([]uint64, o.Nodes)
	for i := range ids {
		ids[i] = uint64(i + 1)
	}
	for i := range ids {
		n := &node{
			c: c, id: i, agents: make([]*agentState, len(l.Agents)), scale: 1, ghat: o.Believed, depth: c.depths.Value(), use: mlrefill.Shared,
		}
		if o.Nodes > 1 {
			n.view = &ratelimit.View{Members: o.Nodes}
			for range o.Nodes - 1 {
				n.view.Peers = append(n.view.Peers, ratelimit.NewPeer(uint64(len(n.view.Peers)), start))
			}
		}
		n.shares = mlrefill.NewShares(ids[i], ids)
		n.demand = mlrefill.NewDemandModel(m, start, mlrefill.Jitter(o.Seed+uint64(i), "pool"))
		n.rate = n.shares.Part(o.Believed, false, o.Nodes)
		n.part = refill.NewPart(start, n.size(), func(t *refill.Transfer) { n.nextTransfer = t })
		if o.Parts == PartsForecast && !o.NoTransfers {
			n.part.SetPeers(start, slices.Concat(ids[:i], ids[i+1:]), true)
		}
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (n *node) size() refill.Size {
	return refill.Size{
		Rate: n.rate, Capacity: n.shares.Capacity(n.ghat), Delay: n.c.opts.MaxDelay.Seconds(), QueueFactor: n.depth, Headroom: 1,
		Occupancy: n.use,
	}
}

// resize adapts the bucket to a changed part.
func (n *node) resize(now int64, rate float64, use mlrefill.Occupancy) {
	n.rate, n.use = rate, use
	n.part.Resize(now, n.size())
}

func (n *node) agent(i int32, now int64) *agentState {
	a := n.agents[i]
	if a == nil {
		a = n.addAgent(i, now)
	}
	if a.scale != n.scale {
		old := a.limit
		a.limit, a.scale = guarantee(n.c.fair[i]*n.scale), n.scale
		a.guarantee.Relimit(now, &old, &a.limit, n.view)
	}
	return a
}

func guarantee(rate float64) ratelimit.Limit { return limitOf(rate, mlrefill.GuaranteeDepth(rate, 1)) }

func (n *node) addAgent(i int32, now int64) *agentState {
	agent := &n.c.load.Agents[i]
	a := &agentState{
		record: mlrefill.NewRecord(n.c.model, now, mlrefill.Jitter(n.c.opts.Seed, agent.Name)),
		limit:  guarantee(n.c.fair[i] * n.scale), scale: n.scale, rate: n.c.fair[i],
	}
	a.guarantee = ratelimit.NewBucket(now, &a.limit, n.view)
	if agent.MaxRate > 0 {
		a.maxLimit = limitOf(agent.MaxRate, max(1, agent.MaxRate*Tick.Seconds()))
		a.maxBucket = ratelimit.NewBucket(now, &a.maxLimit, nil)
	}
	n.agents[i] = a
	n.known = append(n.known, i)
	return a
}

// offer decides like a node: the guarantee bucket, the pool's bucket down to the floor of the
// tier, and the agent's maximum must all allow the request.
func (c *cluster) offer(id int, agent int32, now int64) {
	n := c.nodes[id]
	a := n.agent(agent, now)
	n.demand.Observe(c.model, now, 1)
	a.record.Observe(c.model, now, 1)
	n.offered++
	tier := mlrefill.Borrowed
	switch {
	case a.guarantee.Level(now, &a.limit, n.view) >= a.awaited+ratelimit.Token:
		tier = mlrefill.Guaranteed
	case a.record.Current() <= a.rate:
		tier = mlrefill.Planned
	}
	if !a.fits(now, ratelimit.Token) {
		c.decided(agent, now, now, false)
		return
	}
	defer n.startTransfer(now)
	ok := n.part.Take(now, ratelimit.Token, tier)
	if !ok && a.fits(now, a.awaited+ratelimit.Token) {
		if ticket := n.part.Await(now, ratelimit.Token, tier); ticket != nil {
			a.awaited += ratelimit.Token
			n.waiting = append(n.waiting, waitingRequest{agent, tier, now, ticket})
			return
		}
	}
	n.book(now, a, tier, ok)
	c.decided(agent, now, now, ok)
}

// fits reports whether the agent's maximum allows n µtok.
func (a *agentState) fits(now, n int64) bool {
	return a.maxLimit.RateDen == 0 || a.maxBucket.Level(now, &a.maxLimit, nil) >= n
}

// book records the pool's decision about a request.
func (n *node) book(now int64, a *agentState, tier mlrefill.Tier, ok bool) {
	if !ok {
		n.c.saturated = true
		return
	}
	if tier == mlrefill.Guaranteed {
		a.guarantee.Admit(now, &a.limit, n.view, ratelimit.Token)
		a.unsent += ratelimit.Token
	}
	if a.maxLimit.RateDen > 0 {
		a.maxBucket.Admit(now, &a.maxLimit, nil, ratelimit.Token)
	}
	n.admitted++
}

func (c *cluster) tick(now int64, down *downstream) {
	since := now - start
	if since%second == 0 && since > 0 {
		c.feedback(now, down)
	}
	if since > 0 && since%int64(c.opts.MergeInterval) == 0 {
		c.merge(now)
	}
	if since%second == 0 {
		for _, n := range c.nodes {
			n.plan(now)
		}
	}
}

// feedback passes on the report of a sidecar for the last second.
func (c *cluster) feedback(now int64, down *downstream) {
	seconds := float64(now-c.lastFeedback) / second
	sent := down.window.sent
	report := down.report(now-start, seconds, max(c.allowedDelay(), c.previousDelay), c.saturated)
	c.saturated, c.lastFeedback, c.previousDelay = false, now, c.allowedDelay()
	if c.opts.NoFeedback {
		return
	}
	c.capacity.ObserveAdmitted(sent, seconds)
	delay := c.capacity.Report(report)
	c.depths.Report(delay, c.opts.MaxDelay.Seconds(), seconds)
	for _, n := range c.nodes {
		n.ghat = c.capacity.Rate()
		n.depth = c.depths.Value()
		n.drain(now, delay)
	}
}

// allowedDelay is the maximum queueing time of requests if Ĝ is correct.
func (c *cluster) allowedDelay() float64 {
	longest := 0.0
	for _, n := range c.nodes {
		longest = max(longest, n.part.Delay())
	}
	return longest
}

// drain removes tokens from the bucket for the part of the downstream queue that the bucket
// does not reflect.
func (n *node) drain(now int64, delay float64) {
	n.applyShare(now)
	beyond := int64(n.c.capacity.ExcessDelay(delay, n.c.allowedDelay()) * n.rate * ratelimit.Token)
	if beyond > 0 {
		n.part.Drain(now, beyond)
	}
}

// applyShare applies the current Ĝ and share.
func (n *node) applyShare(now int64) {
	capacity := n.shares.Capacity(n.ghat)
	n.scale = min(capacity/n.c.opts.Believed, 1)
	n.resize(now, n.shares.Part(capacity, false, len(n.c.nodes)), n.use)
}

// merge simulates one anti-entropy round between all nodes.
func (c *cluster) merge(now int64) {
	if len(c.nodes) == 1 {
		return
	}
	for _, n := range c.nodes {
		n.publish(now)
	}
	for _, n := range c.nodes {
		var tokens uint64
		for _, other := range c.nodes {
			if other != n {
				tokens += n.shares.Observe(other.entry)
				n.merge(other, now)
			}
		}
		n.applyShare(now)
		n.part.Refund(now, int64(min(tokens, math.MaxInt64)))
	}
	for _, n := range c.nodes {
		for _, i := range n.known {
			n.agents[i].unsent = 0
		}
		for _, p := range n.viewPeers() {
			p.Heard.Store(now)
		}
	}
}

func (n *node) viewPeers() []*ratelimit.Peer {
	if n.view == nil {
		return nil
	}
	return n.view.Peers
}

// merge applies the other node's rows of the agents known here.
func (n *node) merge(other *node, now int64) {
	slot := other.id
	if other.id > n.id {
		slot--
	}
	for _, i := range other.known {
		if news := other.agents[i].unsent; news > 0 && n.agents[i] != nil {
			a := n.agent(i, now)
			a.guarantee.Observe(now, &a.limit, n.view, slot, news)
		}
	}
}

// publish writes this node's entry and releases the tokens that it gives away.
func (n *node) publish(now int64) {
	n.demand.Advance(n.c.model, now)
	f := n.demand.Expect()
	period := n.c.opts.MergeInterval.Seconds()
	d := mlrefill.Demand{
		Forecast: f.Mean, Deviation: f.Deviation, Protected: n.protected(now),
		Offered: n.offered / period, Admitted: n.admitted / period,
	}
	if n.c.opts.Policy == Reactive {
		d = mlrefill.Demand{Forecast: d.Offered, Offered: d.Offered, Admitted: d.Admitted}
	}
	n.offered, n.admitted = 0, 0
	if n.c.opts.Parts == PartsEqual {
		return
	}
	level := n.part.Divisible(now)
	var tokens uint64
	n.entry, tokens = n.shares.Publish(d, n.ghat, level)
	n.part.Charge(now, int64(tokens))
	n.applyShare(now)
}

// protected is the expected demand within the guarantees.
func (n *node) protected(now int64) (sum float64) {
	for _, i := range n.known {
		a := n.agents[i]
		a.record.Advance(n.c.model, now)
		sum += min(a.record.Forecast().Mean, n.c.fair[i]*n.scale)
	}
	return sum
}

// plan sets the rates up to which agents can borrow before others.
func (n *node) plan(now int64) {
	if n.c.opts.Policy == Reactive {
		n.resize(now, n.rate, n.currentUse(0))
		return
	}
	n.claims = n.claims[:0]
	expected := 0.0
	for _, i := range n.known {
		a := n.agents[i]
		a.record.Advance(n.c.model, now)
		f := a.record.Forecast()
		expected += f.Mean
		g := n.c.fair[i] * n.scale
		n.claims = append(n.claims, mlrefill.Claim{
			Forecast: f.Mean, Bound: f.Bound, Weight: n.c.fair[i], Guarantee: g, Max: n.c.load.Agents[i].MaxRate,
			Static: g, Trust: a.record.Trust().Weight(), Rate: a.rate,
		})
	}
	n.planner.Plan(n.rate, n.claims)
	for k, i := range n.known {
		n.agents[i].rate = n.claims[k].Rate
	}
	n.resize(now, n.rate, n.currentUse(expected))
}

func (n *node) currentUse(expected float64) mlrefill.Occupancy {
	switch {
	case len(n.known) == 1:
		return mlrefill.SingleAgent
	case expected > n.rate:
		return mlrefill.Contended
	}
	return mlrefill.Shared
}
