package poolqueue

import (
	"context"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Each answer tells the asking node what the queue has learned. That is not enough for the slots of a
// service, which take an overload to learn. Suppose that all middlewares call node a, which also keeps
// the queue. Then no other node has heard anything, and the slots are lost with a.
//
// So the deciding node also exchanges its knowledge with the next member in the order, its standby,
// and both keep the newer one. The answer matters when a returns after a restart: it then gets the
// slots back from the member that has kept the queue in the meantime.

// shareInterval is the pause between two exchanges with the standby.
const shareInterval = time.Second

// startSharingLocked needs k.mu.
func (n *Node) startSharingLocked(pool Pool, k *keptQueue) {
	if k.sharing || !k.Bounds.LearnsSlots || n.Cluster == nil {
		return
	}
	k.sharing = true
	n.Go("standby of a pool", func(ctx context.Context) error {
		shared := int64(-1)
		for ctx.Err() == nil {
			known, isNew := k.learnedSince(n.Mono(), shared)
			if !isNew {
				break
			}
			shared = known.Requests.Windows
			theirs := n.askStandby(ctx, &Question{From: n.Self, Pool: pool, Learned: known, Standby: true})
			k.mu.Lock()
			k.Adopt(n.Mono(), &theirs)
			k.mu.Unlock()
			task.Sleep(ctx, shareInterval)
		}
		return nil
	})
}

// learnedSince ends the sharing if the queue has judged no further window. The next call starts it again.
func (k *keptQueue) learnedSince(now, windows int64) (known waiting.Learned, isNew bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	known = k.Learned(now)
	k.sharing = known.Requests.Windows != windows
	return known, k.sharing
}

// askStandby returns what the first other member with that pool knows. If none answers, this node is
// alone, and has nobody to leave the queue to.
func (n *Node) askStandby(ctx context.Context, q *Question) waiting.Learned {
	ask := func(m rendezvous.Member) (a Answer, err error) {
		ctx, cancel := context.WithTimeout(ctx, n.Cluster.Timeout(answerTimeout))
		defer cancel()
		err = n.Cluster.Ask(ctx, m, Path, q, &a)
		return a, err
	}
	for _, m := range n.candidates(q.Pool) {
		if m == n.Self {
			continue
		}
		if a, err := ask(m); err == nil && a.Turn.State != wire.TurnNoPool {
			return a.Learned
		}
	}
	return waiting.Learned{}
}

// standBy keeps what the deciding node has learned, and answers with the newest that this node knows.
func (n *Node) standBy(q *Question) (a Answer) {
	bounds, exists := n.Bounds(q.Pool)
	if !exists {
		a.Turn.State = wire.TurnNoPool
		return a
	}
	n.mu.Lock()
	n.initLocked()
	n.forgetDeletedLocked()
	if q.Learned.Requests.Windows > n.learned[q.Pool].Requests.Windows {
		n.learned[q.Pool] = q.Learned
	}
	a.Learned = n.learned[q.Pool]
	k := n.queues[q.Pool]
	n.mu.Unlock()
	if k != nil { // This node has kept the queue before.
		k.mu.Lock()
		defer k.mu.Unlock()
		k.Bounds = bounds
		k.Adopt(n.Mono(), &a.Learned)
		a.Learned = k.Learned(n.Mono())
	}
	return a
}
