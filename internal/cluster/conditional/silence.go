package conditional

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/task"
)

const probePause = 250 * time.Millisecond

// Candidates returns the members to ask about a name, in their order. They include this node, but
// no member that is passed over.
func (n *Node) Candidates(name string) []rendezvous.Member {
	n.lock()
	defer n.mu.Unlock()
	return n.table.Candidates(name)
}

// PassOver notes that a member has not answered. Only probes go to the member until it answers
// one, so no further call waits for it.
func (n *Node) PassOver(m rendezvous.Member) { n.passOver(m) }

// passOver returns the time after which the member executes no write that was sent so far.
func (n *Node) passOver(m rendezvous.Member) time.Duration {
	now := n.lock()
	defer n.mu.Unlock()
	if !n.probed[m] {
		n.probed[m] = true
		n.Go("probe of a silent member", func(ctx context.Context) error {
			for !n.endProbes(m, n.probe(ctx, m)) && ctx.Err() == nil {
				task.Sleep(ctx, probePause)
			}
			return nil
		})
	}
	return time.Duration(n.table.PassOver(now, m) - now)
}

// probe reports whether a member can do all that a greeting needs.
func (n *Node) probe(ctx context.Context, m rendezvous.Member) bool {
	a, err := n.askBriefly(ctx, &Question{To: m, Probe: true})
	return err == nil && n.catchUp(ctx, m, &a) == nil
}

// endProbes reports whether the probes can stop: the member has answered, or has left.
func (n *Node) endProbes(m rendezvous.Member, answered bool) bool {
	n.lock()
	defer n.mu.Unlock()
	if answered {
		n.table.Readmit(m)
	}
	if n.table.IsSilent(m) {
		return false
	}
	delete(n.probed, m)
	return true
}

// RollCall asks all live members, and returns the nodes that do not answer before ctx ends.
func (n *Node) RollCall(ctx context.Context) (silent []uint64) {
	members := n.Cluster.Peers()
	errs := make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() { _, errs[i] = n.askPosition(ctx, m) })
	}
	calls.Wait()
	for i, m := range members {
		if errs[i] != nil {
			silent = append(silent, m.Node)
		}
	}
	return silent
}

// askPosition is a probe that does not wait for the member's disk.
func (n *Node) askPosition(ctx context.Context, m rendezvous.Member) (Answer, error) {
	return n.askBriefly(ctx, &Question{To: m, Probe: true, Greeting: rendezvous.Greeting{Renewal: true}})
}
