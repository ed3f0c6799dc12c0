// Package refillsim connects the refill controllers of several nodes in virtual time. It stands in
// for the network and for the table of buckets; each decision about a rate or a pool is made by
// package refill, as in a node. Nothing is durable, and no call may be concurrent.
package refillsim

import (
	"math"
	"time"

	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

const tenant = "default"

// Options describe a cluster.
type Options struct {
	Nodes    int
	Seed     uint64
	Model    *mlrefill.Model
	Controls refill.Controls
	// Pool may be nil.
	Pool *ratelimit.Pool
	// Network carries transfers. Without one, nodes do not ask each other for tokens.
	Network Network
	// RoundTrip is the mean round trip of Network, as the nodes have measured it.
	RoundTrip time.Duration
}

// Network delays messages. Times are in ns.
type Network interface {
	// Delay draws the time of one message.
	Delay() int64
	// Schedule runs a function at a time. Functions of the same time keep their order.
	Schedule(at int64, run func(now int64))
}

// Cluster has nodes that decide about requests. The caller attaches an R to each request.
type Cluster[R any] struct {
	Nodes []*Node[R]
	// Questions counts how often a node has asked another one for tokens.
	Questions int64

	opts    Options
	decided func(request R, now int64, ok bool)
	agents  []agent
}

type agent struct {
	name   string
	policy *ratelimit.Compiled
}

// New returns a cluster whose pool is open. decided receives the decision about each request.
func New[R any](now int64, o Options, decided func(request R, now int64, ok bool)) *Cluster[R] {
	o.RoundTrip = min(o.RoundTrip, longestRoundTrip)
	c := &Cluster[R]{opts: o, decided: decided}
	var ids []uint64
	for i := range o.Nodes {
		ids = append(ids, uint64(i+1))
	}
	for i := range ids {
		c.Nodes = append(c.Nodes, c.newNode(now, i, ids))
	}
	for _, n := range c.Nodes {
		n.unsent = n.controller.Announce()
		n.Send(now)
	}
	if o.Pool != nil {
		// The pool has been idle, so its buckets are full.
		for _, n := range c.Nodes {
			n.Pool.Correct(now, -int64(Decimal(n.Pool.View(now).Depth)))
		}
	}
	return c
}

// AddAgent adds an agent with an adaptive policy. Agents are numbered from 0.
func (c *Cluster[R]) AddAgent(name string, policy ratelimit.Policy) {
	compiled := &ratelimit.Compiled{Policy: policy, Limit: policy.Limit(), Adaptive: true}
	c.agents = append(c.agents, agent{tenant + "\x00" + name, compiled})
	for _, n := range c.Nodes {
		n.buckets = append(n.buckets, nil)
	}
}

// Decimal converts a rate for a policy or a pool. It rounds up, because 0 means that no rate is set.
func Decimal(x float64) ratelimit.Decimal { return ratelimit.Decimal(math.Ceil(x * ratelimit.Token)) }
