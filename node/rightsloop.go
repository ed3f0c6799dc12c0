package node

import (
	"context"
	"time"

	"github.com/openclaw/clawd/node/health"
)

// rightsLoop divides the strict limits with the other nodes.
func (n *Node) rightsLoop(ctx context.Context) error {
	n.replica.EnableGathers()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	noted := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-n.replica.RightsDue():
		}
		for again := true; again; {
			wait, err := n.replica.TickRights(n.now())
			if err != nil {
				n.log.Warn("cannot publish who has a part of the strict limits", "error", err)
			}
			again = wait > 0 && n.waiters.Wait(ctx, wait) == nil
		}
		if !noted && n.replica.RightsSuspended() && !n.leaving.Load() {
			noted = true
			n.health.Degrade(health.ReasonRights, noRights(n.options.DataDir))
		}
	}
}

// maxGathers bounds the questions for rights that are on their way at once.
const maxGathers = 256

// gatherLoop asks the other nodes for requests that lack rights to a strict limit or tokens of a pool.
func (n *Node) gatherLoop(ctx context.Context) error {
	n.replica.EnablePoolTransfers()
	slots := make(chan struct{}, maxGathers)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.replica.GathersWanted():
		}
		for _, g := range n.replica.Gathers() {
			slots <- struct{}{}
			n.group.Go("rights", func(ctx context.Context) error {
				defer func() { <-slots }()
				n.exchange.Gather(ctx, n.id.node, g)
				return nil
			})
		}
	}
}
