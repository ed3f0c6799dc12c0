package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Pool             = wire.Pool
	PoolList         = wire.PoolList
	PoolState        = wire.PoolState
	FeedbackReport   = wire.FeedbackReport
	LatencyHistogram = wire.LatencyHistogram
)

// DefaultQueueDelayMS is the default of a pool's maximum queue delay.
const DefaultQueueDelayMS = wire.DefaultQueueDelayMS

// Pools manages downstream capacities that agents share. A policy assigns its agents to a pool.
type Pools struct{ t *transport }

// Get returns a pool, its state on this node, and its top agents by forecast; or ErrNotFound.
func (p *Pools) Get(ctx context.Context, name string, top int) (PoolState, error) {
	var out PoolState
	c := call{method: http.MethodGet, path: poolPath(name)}
	if top > 0 {
		c.query = url.Values{"top": {strconv.Itoa(top)}}
	}
	return out, p.t.json(ctx, c, nil, &out)
}

// Put creates or replaces a pool and returns the stored one.
func (p *Pools) Put(ctx context.Context, pool Pool) (Pool, error) {
	var out Pool
	return out, p.t.json(ctx, call{method: http.MethodPut, path: poolPath(pool.Name)}, pool, &out)
}

// Delete deletes a pool, or returns ErrNotFound. Its agents then refill at the rate of their
// policy.
func (p *Pools) Delete(ctx context.Context, name string) error {
	return p.t.json(ctx, call{method: http.MethodDelete, path: poolPath(name)}, nil, nil)
}

// List returns one page of pools.
func (p *Pools) List(ctx context.Context, o ListOptions) (PoolList, error) {
	var out PoolList
	return out, p.t.json(ctx, call{method: http.MethodGet, path: "/v1/pools", query: o.query()}, nil, &out)
}

// All iterates over all pools. It ends after the first error.
func (p *Pools) All(ctx context.Context) iter.Seq2[Pool, error] {
	return allPages(func(after string) ([]Pool, string, error) {
		l, err := p.List(ctx, ListOptions{After: after, Limit: 1000})
		return l.Pools, l.Next, err
	})
}

// Feedback reports the results of calls to downstreams and returns the number of accepted
// reports. One call per second is sufficient.
func (p *Pools) Feedback(ctx context.Context, reports ...FeedbackReport) (int, error) {
	var out wire.FeedbackResponse
	err := p.t.json(ctx, call{method: http.MethodPost, path: "/v1/feedback"}, wire.FeedbackRequest{Reports: reports}, &out)
	return out.Accepted, err
}

// Turn sends the state of a call to its pool, and returns its state in the queue; see wire.Turn.
func (p *Pools) Turn(ctx context.Context, agent string, t *wire.Turn) (wire.TurnAnswer, error) {
	var out wire.TurnAnswer
	c := call{method: http.MethodPut, path: agentPath(agent, "/turns"), repeatable: true}
	if t.Wait > 0 {
		c.waitEnd = time.Now().Add(t.Wait)
	}
	err := p.t.json(ctx, c, t, &out)
	return out, err
}

func poolPath(name string) string { return "/v1/pools/" + segment(name) }
