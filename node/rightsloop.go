package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/health"
)

// rightsLoop divides the strict limits with the other nodes.
func (n *Node) rightsLoop(ctx context.Context) error {
	n.replica.Buckets.EnableTransfers()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	draining, stopped := n.health.Draining(), make(map[uint64]int64)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-draining:
			draining = nil
			n.replica.Rights.Decline(n.now())
			n.handOverPools(nil)
		case <-n.replica.Rights.Due():
		}
		for again := true; again; {
			wait, err := n.replica.Rights.Tick(n.now())
			if err != nil {
				n.log.Warn("cannot publish who has a part of the strict limits", "error", err)
			}
			again = !wait.None() && n.wait(ctx, wait) == nil
		}
		stopped = n.reportRights(stopped)
	}
}

// restartGrace is how long a member may be stopped before the status reports its part of the strict limits as unusable.
const restartGrace = 10 * time.Second

// reportRights shows in the status which rights are unusable. It takes and returns since when each member is known to have stopped,
// in mono ns.
func (n *Node) reportRights(before map[uint64]int64) (stopped map[uint64]int64) {
	if n.replica.Rights.Suspended() {
		if !n.leaving.Load() {
			n.health.Degrade(health.ReasonRights, noRights(n.options.DataDir))
		}
		return nil
	}
	shares, now := n.replica.Buckets.Shares(), n.now()
	stopped = make(map[uint64]int64)
	var names []string
	var unusable, lost string
	if n.replica.Buckets.Policies().Strict {
		for _, id := range shares.Stopped() {
			if stopped[id] = cmp.Or(before[id], now.Mono); now.Mono-stopped[id] >= restartGrace.Nanoseconds() {
				names = append(names, n.memberName(crdt.NodeID(id)))
			}
		}
		if part := shares.Lost(now.Wall); part > 0 {
			lost = fmt.Sprintf("forgotten nodes had %.0f %% of the strict budgets of this month, and what they had not spent is "+
				"unusable until each period ends; to compensate, raise the capacity", 100*part)
		}
	}
	if len(names) > 0 {
		unusable = "stopped members keep their part of strict refilling limits, concurrency and later periods: " +
			strings.Join(names, ", ") + "; start them again, or remove them with 'clawd members forget'"
	}
	n.health.Degrade(health.ReasonRights, unusable)
	n.health.Note(health.ReasonRights, lost)
	return stopped
}

func (n *Node) memberName(id crdt.NodeID) string {
	for _, m := range n.replica.Peers.Members(n.now()) {
		if m.Node == id && m.Name != "" {
			return m.Name
		}
	}
	return id.String()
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

// handOverRights hands the strict budgets to another node with the next flush, and reports whether there is one.
func (n *Node) handOverRights(permanent bool) bool {
	handed, err := n.replica.Rights.Stop(n.now(), permanent)
	if err != nil {
		n.log.Warn("cannot hand over the strict budgets: this node keeps its part", "error", err)
	}
	return handed
}
