package peering

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/peerqueue"
	"github.com/openclaw/clawd/internal/core/refill"
)

// poolAsk asks for tokens of a pool.
type poolAsk struct {
	Tenant string `json:"tenant"`
	Name   string `json:"name"`
	refill.Ask
}

func (p Backend) givePoolTokens(q *poolAsk) (any, error) {
	if !q.Valid() {
		return nil, fmt.Errorf("%w: the question for tokens of a pool has a number out of range", api.ErrInvalid)
	}
	return p.Replica.Buckets.GivePoolTokens(p.Now(), q.Tenant, q.Name, q.Ask), nil
}

// TransferPool sends the questions of a pool's transfer.
func (x *Exchange) TransferPool(ctx context.Context, self crdt.NodeID, g *peerqueue.PoolTransfer) {
	members := x.Peers.Alive()
	x.Replica.Buckets.Requests.CollectPool(g, x.Now, func(list []refill.Question) {
		ctx, cancel := context.WithTimeout(ctx, x.Client.Distances.TimeoutForAll(g.Transfer.Timeout))
		defer cancel()
		var all sync.WaitGroup
		for i := range list {
			q := &list[i]
			if at := slices.IndexFunc(members, func(m membership.Member) bool { return uint64(m.Node) == q.Node }); at >= 0 {
				question := rightsQuestion{Node: self, Pool: &poolAsk{g.Tenant(), g.Name(), q.Ask}}
				all.Go(func() { q.Answer = x.askPool(ctx, members[at], &question) })
			}
		}
		all.Wait()
	})
}

// askPool returns nil if the node does not answer, or does not know transfers. The pool counts that.
func (x *Exchange) askPool(ctx context.Context, m membership.Member, q *rightsQuestion) (a *refill.Answer) {
	if x.Client.askJSON(ctx, m, rightsPath, q, &a) != nil {
		return nil
	}
	return a
}
