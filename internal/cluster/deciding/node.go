package deciding

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/decider"
)

// Errors of Cluster.Ask.
var (
	// ErrDown reports that the process does not run, and has not received the question.
	ErrDown = errors.New("the node does not run")
	// ErrBroken reports that the connection ended before the answer.
	ErrBroken = errors.New("the connection to the node broke")
)

// Cluster is how a node reaches the others.
type Cluster interface {
	// Peers returns the other live members that can be deciding nodes, and whether all can.
	Peers() (peers []decider.Member, all bool)
	// Ask sends a question to a route of a peer, and decodes the answer. Both are JSON.
	Ask(ctx context.Context, to decider.Member, path string, question, answer any) error
}

// Store is the key-value store of a node.
type Store interface {
	// Reach waits a short time until the node has reached a position.
	Reach(ctx context.Context, position string) bool
	// CatchUp fetches all that a member has, which includes a position.
	CatchUp(ctx context.Context, from decider.Member, position string) error
	// Everything stores all writes so far, and returns the position of all that the node has.
	Everything(ctx context.Context) (position string, err error)
	// Begin returns a batch without writes.
	Begin(ctx context.Context) Batch
}

// Batch is a number of independent writes that share their waits.
type Batch interface {
	// Apply executes a write, and sets its result. It does not wait for the disk.
	Apply(w *Write, r *Result)
	// Finish waits for the disk and a short time for the replicas, and completes the results.
	Finish() (position string)
}

// Node is the part of one node in conditional writes. Set its fields before the first call.
type Node struct {
	Self    decider.Member
	Cluster Cluster
	Store   Store
	Ready   <-chan struct{} // is closed when the node has caught up
	Mono    func() int64
	Go      func(name string, task func(context.Context) error)

	// running is held for reading from the check that this node decides a key until the write.
	running sync.RWMutex
	stopped atomic.Bool

	mu        sync.Mutex
	table     decider.Table
	greetings map[decider.Member]*greeting
	outboxes  map[decider.Member]*outbox
}

func (n *Node) phase() decider.Phase {
	if n.stopped.Load() {
		return decider.Stopped
	}
	select {
	case <-n.Ready:
		return decider.Deciding
	default:
		return decider.Starting
	}
}

// Stop leaves all keys to the other nodes. Call it while flushes still run.
func (n *Node) Stop(ctx context.Context) error {
	n.running.Lock()
	n.stopped.Store(true)
	n.running.Unlock()
	_, err := n.Store.Everything(ctx)
	return err
}

// Answer answers the question of a peer.
func (n *Node) Answer(ctx context.Context, q *Question) (a Answer, err error) {
	if slices.Contains(q.Writes, nil) {
		return a, fmt.Errorf("%w: a write is null", api.ErrInvalid)
	}
	if len(q.Writes) > 0 {
		return n.decide(ctx, q.Writes), nil
	}
	n.running.Lock()
	n.mu.Lock()
	n.table.Hear(n.Mono(), q.From)
	n.mu.Unlock()
	a.Phase = n.phase()
	n.running.Unlock()
	if q.To != n.Self {
		a.Phase = decider.Stopped // that process had this address before
	}
	a.Position, err = n.Store.Everything(ctx)
	return a, err
}

// handOverPatience is how long a question waits for greetings and positions.
const handOverPatience = 2 * time.Second

// decide executes the writes whose keys this node decides.
func (n *Node) decide(ctx context.Context, writes []*Write) Answer {
	a := Answer{Phase: n.phase(), Results: make([]Result, len(writes))}
	batch := n.Store.Begin(ctx)
	patience, cancel := context.WithTimeout(ctx, handOverPatience)
	defer cancel()
	for i, w := range writes {
		a.Results[i].Verdict = n.decideOne(patience, batch, w, &a.Results[i])
	}
	a.Position = batch.Finish()
	return a
}

func (n *Node) decideOne(ctx context.Context, batch Batch, w *Write, r *Result) Verdict {
	if n.phase() != decider.Deciding {
		return skipped
	}
	if !n.Store.Reach(ctx, w.After) || ctx.Err() != nil {
		return Again
	}
	verdict, greet := n.applyIfFirst(batch, w, r)
	if verdict != Again {
		return verdict
	}
	if n.greetAll(ctx, greet) != nil {
		return Undecided
	}
	if ctx.Err() == nil {
		verdict, _ = n.applyIfFirst(batch, w, r)
	}
	return verdict
}

// applyIfFirst executes a write if this node decides its key. Otherwise, it returns the members
// whose answers to a greeting could change that.
func (n *Node) applyIfFirst(batch Batch, w *Write, r *Result) (_ Verdict, greet []decider.Member) {
	n.running.RLock()
	defer n.running.RUnlock()
	if n.stopped.Load() {
		return skipped, nil
	}
	greet, first := n.standing(w.name())
	if !first {
		return Again, greet
	}
	batch.Apply(w, r)
	return Decided, nil
}

func (n *Node) standing(name string) (greet []decider.Member, first bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.table.Self = n.Self
	now := n.Mono()
	peers, _ := n.Cluster.Peers()
	if due := n.table.Due(now, peers); len(due) > 0 {
		return due, false
	}
	before, found := n.table.Before(now, name)
	if slices.Contains(peers, before) {
		greet = []decider.Member{before}
	}
	return greet, !found
}
