package conditional

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rendezvous"
)

// ErrNotSent is the error of Cluster.Ask if the peer has certainly not worked on the question.
var ErrNotSent = errors.New("the node has not received the question")

// Cluster is how a node reaches the others.
type Cluster interface {
	// Peers returns the other live members that have authenticated themselves.
	Peers() []rendezvous.Member
	// Ask sends a question to a route of a peer, and decodes the answer. Both are JSON.
	Ask(ctx context.Context, to rendezvous.Member, path string, question, answer any) error
	// Timeout returns the timeout of a question to any peer, given the timeout for a neighbour.
	Timeout(near time.Duration) time.Duration
}

// Store is the key-value store of a node.
type Store interface {
	// Reach waits a short time until the node has reached a position that a member has.
	Reach(ctx context.Context, from rendezvous.Member, position string) bool
	// CatchUp fetches all that a member has, which includes a position.
	CatchUp(ctx context.Context, from rendezvous.Member, position string) error
	// Save waits until the writes of all batches so far are on disk.
	Save(ctx context.Context) error
	// Position covers all that the node has stored or acknowledged.
	Position() string
	// Disk reports whether writes are slow to reach the disk, and whether they fail.
	Disk() (slow, fails bool)
	// Suffice reports whether a lease from these members allows this node to execute a write.
	Suffice(grantors []rendezvous.Member, w *Write) bool
	// Begin returns a batch without writes.
	Begin(ctx context.Context) Batch
}

// Batch is a number of independent writes that share their waits.
type Batch interface {
	// Apply executes a write, and sets its result. It does not wait for the disk. It calls inTime
	// when the write has its version, and has no effect if that returns false.
	Apply(w *Write, r *Result, inTime func() bool) (applied bool)
	// Finish waits for the disk and a short time for the replicas, and completes the results.
	Finish() (position string)
}

// Options are what a Node uses. All fields are required.
type Options struct {
	Self    rendezvous.Member
	Cluster Cluster
	Store   Store
	Ready   <-chan struct{} // is closed when the node has caught up
	Now     func() crdt.Instant
	Go      func(name string, task func(context.Context) error)
}

// Node is the part of one node in conditional writes.
type Node struct {
	Options

	// running is held for reading from the check that this node decides a key until the write.
	running   sync.RWMutex
	greetings sharedWork[*rendezvous.Round]

	mu            sync.Mutex
	table         *rendezvous.Table
	updated       crdt.Instant
	stopped       bool
	refused       bool  // the last round was not accepted
	standsInUntil int64 // mono ns; see standInTerm
	probed        map[rendezvous.Member]bool
	outboxes      map[rendezvous.Member]*outbox
	fetches       map[rendezvous.Member]*sharedWork[bool]
}

// New returns a node without a lease.
func New(o Options) *Node {
	return &Node{
		Options:  o,
		table:    rendezvous.NewTable(o.Self),
		probed:   make(map[rendezvous.Member]bool),
		outboxes: make(map[rendezvous.Member]*outbox),
		fetches:  make(map[rendezvous.Member]*sharedWork[bool]),
	}
}

// lock takes n.mu, brings the table up to date, and returns the time in mono ns.
func (n *Node) lock() int64 {
	n.mu.Lock()
	now := n.Now()
	// The monotonic clock of a suspended machine may stand still.
	unmeasured := time.Duration(now.Wall-n.updated.Wall)*time.Millisecond - time.Duration(now.Mono-n.updated.Mono)
	if unmeasured.Nanoseconds() > rendezvous.Term/2 {
		n.table.Revoke()
	}
	n.updated = now
	n.table.SetAlive(now.Mono, n.Cluster.Peers())
	n.updateCandidacyLocked(now.Mono)
	return now.Mono
}

func (n *Node) updateCandidacyLocked(now int64) {
	phase := rendezvous.Starting
	select {
	case <-n.Ready:
		phase = rendezvous.Deciding
	default:
	}
	if n.stopped {
		phase = rendezvous.Stopped
	}
	n.table.SetCandidacy(phase, n.refused || !n.canStoreLocked(now))
}

func (n *Node) canStoreLocked(now int64) bool {
	slow, fails := n.Store.Disk()
	return !fails && (!slow || now < n.standsInUntil)
}

// farewellTimeout bounds the time that a silent member adds to a stop.
const farewellTimeout = 250 * time.Millisecond

// Stop leaves all keys to the other nodes. Call it while flushes still run.
func (n *Node) Stop(ctx context.Context) error {
	n.mu.Lock()
	n.stopped = true
	n.mu.Unlock()
	err := n.saveDecisions(ctx)
	ctx, cancel := context.WithTimeout(ctx, n.Cluster.Timeout(farewellTimeout))
	defer cancel()
	n.greet(ctx) // the members then send no write into a closing connection
	return err
}

// Answer answers the question of a peer.
func (n *Node) Answer(ctx context.Context, q *Question) (Answer, error) {
	if slices.Contains(q.Writes, nil) {
		return Answer{}, fmt.Errorf("%w: a write is null", api.ErrInvalid)
	}
	if len(q.Writes) == 0 {
		return n.hear(ctx, q)
	}
	return n.decide(ctx, q), nil
}

// AnswerWhileLoading is Node.Answer for a process that has no store yet.
func AnswerWhileLoading(_ context.Context, q *Question) (Answer, error) {
	return Answer{Results: slices.Repeat([]Result{{Verdict: skipped}}, len(q.Writes))}, nil
}
