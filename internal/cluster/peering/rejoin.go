package peering

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Rejoin makes a node that had stopped in order count again for writes that wait for replicas. The others have confirmed such writes
// without this node, and do so until they learn that it is back. So it tells each of them first, and then fetches what they have. It
// gives up on a peer after wait.
func (x *Exchange) Rejoin(ctx context.Context, wait time.Duration) error {
	flush, err := x.Replica.Peers.Resume(x.Now())
	if err != nil || flush.None() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return x.announce(ctx, flush)
}

// SeekVote catches a node without a vote up with the live members, so that in a healthy cluster, a ready node
// has its vote. Otherwise, the node gets the vote when it reaches most of the voters.
func (x *Exchange) SeekVote(ctx context.Context, wait time.Duration) {
	if !x.Replica.Peers.AwaitsVote() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if x.announce(ctx, x.Replica.Node.RequestFlush()) == nil {
		x.Replica.Peers.Admit(x.Now())
		_ = x.announce(ctx, x.Replica.Node.RequestFlush()) // the status reports a failing disk
	}
}

// announce waits for a flush, and pulls from each live peer once that peer has acknowledged it.
func (x *Exchange) announce(ctx context.Context, flush commit.Wait) error {
	if err := x.Wait(ctx, flush); err != nil {
		return err
	}
	tx := x.Replica.Node.Read()
	written := x.Replica.Peers.Written(tx)
	tx.End()
	var wg sync.WaitGroup
	alive := x.Membership.Alive()
	for _, m := range append(inPhase(alive, health.Ready), inPhase(alive, health.Syncing)...) {
		wg.Go(func() { x.pullAfter(ctx, m, written) })
	}
	wg.Wait()
	return nil
}

// rejoinPause is the time between two pulls that ask a peer for its acknowledgement.
const rejoinPause = 10 * time.Millisecond

// pullAfter pulls from a peer once the peer has acknowledged the changes of this run up to a seq. It ends at the first error: a peer
// that gossip still lists may have crashed.
func (x *Exchange) pullAfter(ctx context.Context, m membership.Member, seq uint64) {
	for {
		tx := x.Replica.Node.Read()
		acknowledged := x.Replica.Peers.Acknowledged(tx, m.Node, x.Replica.Node.Run, seq)
		tx.End()
		err := x.Pull(ctx, m)
		x.LogPull(m, err)
		if acknowledged || err != nil {
			return
		}
		task.Sleep(ctx, rejoinPause)
	}
}
