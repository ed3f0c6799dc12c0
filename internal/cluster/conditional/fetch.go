package conditional

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Fetch returns when this node has all that enough peers had stored at the time of the call,
// or false when ctx ends. The quickest peers count, and simultaneous calls share their questions.
func (n *Node) Fetch(ctx context.Context, suffice func(peers []crdt.NodeID) bool) bool {
	if suffice(nil) {
		return true
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members := n.Cluster.Peers()
	fetched := make(chan crdt.NodeID, len(members))
	for m, work := range n.fetchesOf(members) {
		fetch := func(ctx context.Context) bool { return n.fetchFrom(ctx, m) }
		calls.Go(func() {
			for ; ctx.Err() == nil; task.Sleep(ctx, probePause) {
				if work.join(n.Go, "read from a majority", fetch).wait(ctx) {
					fetched <- crdt.NodeID(m.Node)
					return
				}
			}
		})
	}
	var peers []crdt.NodeID
	for !suffice(peers) {
		select {
		case peer := <-fetched:
			peers = append(peers, peer)
		case <-time.After(probePause): // a peer may have got its vote
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (n *Node) fetchesOf(members []rendezvous.Member) map[rendezvous.Member]*sharedWork[bool] {
	n.lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.fetches, func(m rendezvous.Member, _ *sharedWork[bool]) bool { return !slices.Contains(members, m) })
	for _, m := range members {
		if n.fetches[m] == nil {
			n.fetches[m] = new(sharedWork[bool])
		}
	}
	return maps.Clone(n.fetches)
}

func (n *Node) fetchFrom(ctx context.Context, m rendezvous.Member) bool {
	a, err := n.askPosition(ctx, m)
	return err == nil && a.Phase != rendezvous.Starting && n.Store.Reach(ctx, m, a.Position)
}
