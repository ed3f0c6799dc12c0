package poolqueue

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/task"
)

// tickInterval is how often a queue with calls looks for refilled quota and for lost callers.
const tickInterval = 20 * time.Millisecond

// keptQueue is a queue on its deciding node.
type keptQueue struct {
	mu sync.Mutex
	*waiting.Queue
	ticking, sharing bool
}

// Answer answers the question of a peer.
func (n *Node) Answer(_ context.Context, q *Question) (Answer, error) {
	if len(q.News) > 0 {
		n.wake(q.Pool, q.News)
		return Answer{}, nil
	}
	if q.Standby {
		return n.standBy(q), nil
	}
	return n.answer(q), nil
}

func (n *Node) answer(q *Question) (a Answer) {
	bounds, exists := n.Bounds(q.Pool)
	if !exists {
		a.Turn.State = wire.TurnNoPool
		return a
	}
	k, heard := n.queueOf(q)
	k.mu.Lock()
	defer k.mu.Unlock()
	now := n.Mono()
	k.Bounds = bounds
	k.Adopt(now, &heard)
	k.Adopt(now, &q.Learned)
	a.Learned = k.Learned(now)
	n.startSharingLocked(q.Pool, k)
	if q.Turn == nil {
		a.Status = new(k.Status(now, q.Top))
		a.Status.Node = n.Name()
		return a
	}
	a.Turn.Pool = q.Pool.Name
	a.Turn.State = k.Update(now, n.Shares(q.Pool, q.Agent), q.Turn, q.From.Run)
	if a.Turn.State == wire.TurnBusy {
		wait := k.RetryAfter(now).Round(time.Second)
		a.Turn.RetryAfterMS = wait.Milliseconds()
		a.Turn.Detail = fmt.Sprintf("the server is busy: too many calls wait in the pool %s; try again in %v", q.Pool.Name, wait)
	}
	n.tell(q.Pool, k.TakeNews())
	if !k.ticking && !k.Idle() {
		k.ticking = true
		n.Go("queue of a pool", func(ctx context.Context) error {
			for n.tick(q.Pool, k) && ctx.Err() == nil {
				task.Sleep(ctx, tickInterval)
			}
			return nil
		})
	}
	return a
}

// queueOf returns the queue of a pool, and what this node has last heard from another keeper of it. A
// new queue begins with what the asking node has last heard.
func (n *Node) queueOf(q *Question) (k *keptQueue, heard waiting.Learned) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.initLocked()
	if n.queues[q.Pool] == nil {
		n.forgetDeletedLocked()
		n.queues[q.Pool] = &keptQueue{Queue: waiting.NewQueue(n.Mono(), n.Model, q.Learned)}
	}
	return n.queues[q.Pool], n.learned[q.Pool]
}

func (n *Node) forgetDeletedLocked() {
	deleted := func(pool Pool) bool {
		_, exists := n.Bounds(pool)
		return !exists
	}
	maps.DeleteFunc(n.queues, func(pool Pool, _ *keptQueue) bool { return deleted(pool) })
	maps.DeleteFunc(n.learned, func(pool Pool, _ waiting.Learned) bool { return deleted(pool) })
}

func (n *Node) tick(pool Pool, k *keptQueue) (again bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.Tick(n.Mono())
	n.tell(pool, k.TakeNews())
	k.ticking = !k.Idle()
	return k.ticking
}

// tell wakes the callers of calls that have stopped waiting. If a message is lost, the caller learns
// the news with its next renewal.
func (n *Node) tell(pool Pool, news []waiting.News) {
	byRun := make(map[uint64][]waiting.CallID)
	for _, one := range news {
		byRun[one.Via] = append(byRun[one.Via], one.CallID)
	}
	for run, calls := range byRun {
		if run == n.Self.Run {
			n.wake(pool, calls)
			continue
		}
		n.Go("news of a pool", func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, answerTimeout)
			defer cancel()
			_ = n.Cluster.Ask(ctx, rendezvous.Member{Run: run}, Path, &Question{From: n.Self, Pool: pool, News: calls}, new(Answer))
			return nil
		})
	}
}

func (n *Node) wake(pool Pool, calls []waiting.CallID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, call := range calls {
		if news := n.waiters[waiter{pool, call}]; news != nil {
			task.Signal(news)
		}
	}
}

// Kept returns the state of the queues that this node decides.
func (n *Node) Kept() map[Pool]wire.PoolQueue {
	n.mu.Lock()
	n.forgetDeletedLocked()
	queues := maps.Clone(n.queues)
	n.mu.Unlock()
	kept := make(map[Pool]wire.PoolQueue)
	for pool, k := range queues {
		if len(n.membersBefore(pool)) == 0 {
			k.mu.Lock()
			kept[pool] = k.Status(n.Mono(), 0)
			k.mu.Unlock()
		}
	}
	return kept
}
