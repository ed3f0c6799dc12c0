package node

import (
	"context"
	"time"

	"github.com/openclaw/clawd/node/health"
)

// rightsLoop divides the strict limits with the other nodes.
func (n *Node) rightsLoop(ctx context.Context) error {
	n.replica.Buckets.EnableTransfers()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	noted := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-n.replica.Rights.Due():
		}
		for again := true; again; {
			wait, err := n.replica.Rights.Tick(n.now())
			if err != nil {
				n.log.Warn("cannot publish who has a part of the strict limits", "error", err)
			}
			again = !wait.None() && n.wait(ctx, wait) == nil
		}
		if !noted && n.replica.Rights.Suspended() && !n.leaving.Load() {
			noted = true
			n.health.Degrade(health.ReasonRights, noRights(n.options.DataDir))
		}
	}
}

// maxTransfers bounds the questions for rights that are on their way at once.
const maxTransfers = 256

// transferLoop asks the other nodes for requests that lack rights to a strict limit or tokens of a pool.
func (n *Node) transferLoop(ctx context.Context) error {
	n.replica.Buckets.EnablePoolTransfers()
	slots := make(chan struct{}, maxTransfers)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.replica.Buckets.TransfersWanted():
		}
		for _, g := range n.replica.Buckets.Transfers() {
			slots <- struct{}{}
			n.group.Go("rights", func(ctx context.Context) error {
				defer func() { <-slots }()
				n.exchange.Transfer(ctx, n.id.node, g)
				return nil
			})
		}
	}
}
