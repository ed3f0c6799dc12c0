package refillsim

import (
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// Node is one member of a Cluster.
type Node[R any] struct {
	// Pool is nil in a cluster without one.
	Pool *refill.Pool

	cluster    *Cluster[R]
	index      int
	controller *refill.Controller
	view       *ratelimit.View
	buckets    []*bucket // by agent; nil until the agent calls this node
	consumers  []int     // the agents with unsent consumption
	unsent     []refill.Write

	nextTransfer *refill.Transfer
	transferring bool
	waiting      []request[R]
}

// bucket is an agent's own bucket on one node.
type bucket struct {
	ratelimit.Bucket
	adaptive *refill.Agent
	unsent   int64 // µtok
}

func (b *bucket) limit() *ratelimit.Limit { return &b.adaptive.Policy().Limit }

type request[R any] struct {
	attached R
	agent    int
	tokens   int64 // µtok
	ticket   *refill.Ticket
}

func (c *Cluster[R]) newNode(now int64, index int, ids []uint64) *Node[R] {
	o := &c.opts
	n := &Node[R]{cluster: c, index: index, view: &ratelimit.View{Members: len(ids)}}
	for slot := range len(ids) - 1 {
		n.view.Peers = append(n.view.Peers, ratelimit.NewPeer(uint64(slot), now))
	}
	n.controller = refill.New(refill.Options{Self: ids[index], Seed: o.Seed + uint64(index), Model: o.Model, Controls: o.Controls})
	if o.Network != nil {
		n.controller.EnableTransfers(func(_ *refill.Pool, t *refill.Transfer) <-chan struct{} {
			n.nextTransfer = t
			return nil
		})
	}
	n.controller.SetMembers(now, refill.Members{Nodes: ids, Ready: ids, RoundTrip: o.RoundTrip})
	if o.Pool != nil {
		n.SetPool(now, o.Pool)
		n.controller.SetLedger(now, tenant, o.Pool.Name, 1, refill.Beginning{Founders: ids, First: true})
		n.Pool = n.controller.Pool(tenant, o.Pool.Name)
	}
	return n
}

// SetPool changes the pool on this node.
func (n *Node[R]) SetPool(now int64, spec *ratelimit.Pool) {
	n.controller.SetPool(now, tenant, spec.Name, spec)
}

// bucketOf returns the bucket of an agent, with the rate that is planned now.
func (n *Node[R]) bucketOf(now int64, agent int) *bucket {
	b := n.buckets[agent]
	if b == nil {
		a := n.cluster.agents[agent]
		b = &bucket{adaptive: n.controller.Bind(nil, a.name, a.policy, now, n.view)}
		b.Bucket = ratelimit.NewBucket(now, b.limit(), n.view)
		n.buckets[agent] = b
	}
	b.adaptive.Renew(now, &b.Bucket, n.view)
	return b
}

// Offer asks for µtok. The decision comes at once, or after a transfer.
func (n *Node[R]) Offer(now int64, agent int, tokens int64, attached R) {
	n.decide(now, request[R]{attached: attached, agent: agent, tokens: tokens})
	n.startTransfer(now)
}

func (n *Node[R]) decide(now int64, r request[R]) {
	b := n.bucketOf(now, r.agent)
	spare := b.Level(now, b.limit(), n.view) - r.tokens
	draw := refill.Draw{Tokens: r.tokens, Fits: spare >= 0, Spare: spare, Await: r.tokens, Counted: r.ticket != nil, Ticket: r.ticket}
	drawn := b.adaptive.Take(now, draw, n.view)
	if drawn.Ticket != nil {
		r.ticket = drawn.Ticket
		n.waiting = append(n.waiting, r)
		return
	}
	if drawn.OK {
		b.Admit(now, b.limit(), n.view, r.tokens)
		if b.unsent == 0 {
			n.consumers = append(n.consumers, r.agent)
		}
		b.unsent += r.tokens
	}
	n.cluster.decided(r.attached, now, drawn.OK)
}

// ReportAgent passes on a report that names an agent.
func (n *Node[R]) ReportAgent(now int64, agent int, o refill.Outcome) {
	n.controller.ReportAgent(now, n.bucketOf(now, agent).adaptive, o)
}

// Rate returns the planned rate of an agent, in tokens a second.
func (n *Node[R]) Rate(now int64, agent int) float64 {
	return n.bucketOf(now, agent).adaptive.Show(now).Rate
}

// Tick runs the plan of a second. Other nodes learn its results from the next Send.
func (n *Node[R]) Tick(now int64) {
	n.unsent = append(n.unsent, n.controller.Tick(now)...)
}

// Send gives the node's new statements and consumption to all other nodes.
func (n *Node[R]) Send(now int64) {
	for _, other := range n.cluster.Nodes {
		if other != n {
			other.receive(now, n)
		}
	}
	for _, agent := range n.consumers {
		n.buckets[agent].unsent = 0
	}
	n.consumers = n.consumers[:0]
	n.unsent = n.unsent[:0]
}

func (n *Node[R]) receive(now int64, from *Node[R]) {
	for _, w := range from.unsent {
		switch w.Kind {
		case refill.WriteStatement:
			n.controller.HearStatement(now, w.Tenant, w.Name, w.Value, false)
		case refill.WriteRates:
			n.controller.HearRates(now, w.Name, w.Value)
		case refill.WriteLedger: // The members never change, so no further ledger begins.
		}
	}
	slot := from.index
	if from.index > n.index {
		slot--
	}
	for _, agent := range from.consumers {
		if b := n.buckets[agent]; b != nil {
			consumed := from.buckets[agent].unsent
			b.Observe(now, b.limit(), n.view, slot, consumed)
			b.adaptive.Observe(now, n.view, slot, consumed)
		}
	}
	n.view.Peers[slot].Heard.Store(now)
}
