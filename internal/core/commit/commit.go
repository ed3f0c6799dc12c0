// Package commit orders the changes of a replica into flushes. It has the state lock, the
// generations of flushes, and [Wait].
//
// A function that needs the state lock takes a [Tx], which only a [Node] gives out. What changes
// under one Tx enters one flush. Locks are taken in this order: the flush gate ([Node.Group]), the
// state lock, the shards of agents in ascending order, the shards of groups in ascending order,
// the buffer of registers.
//
// All methods are safe for concurrent use. Nothing here writes to the disk.
package commit

import (
	"sync"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/storage"
)

// A call often makes several changes that must survive a crash together, and its answer must not
// leave before they are on the disk. One fsync for each call would be too slow, so calls change
// only the memory, and a flush writes the changes of all calls in one batch.
//
// Flushes are numbered, and the number of a flush is its generation. The invariant is that the
// changes under one Tx, or in one Group, enter the same flush. Suppose that a call charges 10
// tokens and records its idempotency key while NextFlush is 8. It returns a Wait for flush 8, and
// its caller answers when Durable has reached 8. If flush 8 could begin between the two changes, a
// crash could keep the charge and lose the key, and the repeated call would pay twice.

// ErrBacklog reports that the disk does not keep up, and that the memory for unwritten changes is
// full.
var ErrBacklog = errkind.New(errkind.Unavailable, "write backlog is full")

// Node is what all parts of one replica share: its identity, its disk, its clock, and the order of
// its flushes.
type Node struct {
	ID    crdt.NodeID
	Run   crdt.Origin
	Store *storage.Store
	Clock *crdt.Clock

	next      atomic.Uint64
	durable   atomic.Uint64
	fullDue   atomic.Bool
	lagging   atomic.Bool
	requested chan struct{}
	shared    chan struct{}

	_       [64]byte // every decision reads the fields above, so the locks get another cache line
	gate    sync.RWMutex
	state   sync.Mutex
	sharers atomic.Int32
}

// NewNode returns a node whose first flush has generation 1.
func NewNode(id crdt.NodeID, run crdt.Origin, store *storage.Store) *Node {
	n := &Node{ID: id, Run: run, Store: store, Clock: crdt.NewClock(), requested: make(chan struct{}, 1), shared: make(chan struct{}, 1)}
	n.next.Store(1)
	return n
}

// Tx proves that its holder has the state lock, which guards the registers, the holds and what the
// node knows of the cluster.
type Tx struct {
	Now  crdt.Instant
	lock *sync.Mutex
}

// Begin takes the state lock.
func (n *Node) Begin(now crdt.Instant) Tx {
	n.state.Lock()
	return Tx{now, &n.state}
}

// Read is Begin for a caller that does not need the time.
func (n *Node) Read() Tx { return n.Begin(crdt.Instant{}) }

// End releases the state lock.
func (tx Tx) End() { tx.lock.Unlock() }

// Group keeps flushes from beginning, so that several steps enter one flush. Unlike a Tx, it lets
// other calls proceed.
type Group struct{ gate *sync.RWMutex }

// Group begins a group. The caller must not hold a Tx.
func (n *Node) Group() Group {
	n.gate.RLock()
	return Group{&n.gate}
}

// End lets flushes begin again.
func (g Group) End() { g.gate.RUnlock() }

// Exclusively calls fn while no Group and no other Tx is open. A flush takes its changes in this
// way.
func (n *Node) Exclusively(now crdt.Instant, fn func(Tx)) {
	n.gate.Lock()
	defer n.gate.Unlock()
	tx := n.Begin(now)
	defer tx.End()
	fn(tx)
}

// NextFlush returns the generation of the flush that will take what changes now.
func (n *Node) NextFlush() uint64 { return n.next.Load() }

// Advance raises the generation of the next flush. A flush does so when it takes its changes, so
// that later changes wait for the flush after it.
func (n *Node) Advance(_ Tx, generations uint64) { n.next.Add(generations) }

// Durable returns the generation of the last flush that is on disk.
func (n *Node) Durable() uint64 { return n.durable.Load() }

// SetDurable notes that a flush is on disk.
func (n *Node) SetDurable(generation uint64) {
	n.durable.Store(generation)
	n.lagging.Store(false)
}

// SetLagging notes that a flush has failed or takes too long.
func (n *Node) SetLagging() { n.lagging.Store(true) }

// Lagging reports whether no flush has reached the disk since SetLagging.
func (n *Node) Lagging() bool { return n.lagging.Load() }

// FlushRequests signals that a call waits for a flush, or that so much has changed that memory
// would grow.
func (n *Node) FlushRequests() <-chan struct{} { return n.requested }

// RequestFlush starts the next flush before its time, and returns the wait for it.
func (n *Node) RequestFlush() Wait {
	select {
	case n.requested <- struct{}{}:
	default:
	}
	return n.WaitForNext()
}

// fullCompany is the number of callers whose shared flush would gain little from a further one.
const fullCompany = 32

// RequestSharedFlush is RequestFlush for a caller that can wait some milliseconds for others.
func (n *Node) RequestSharedFlush() {
	switch n.sharers.Add(1) {
	case 1:
		select {
		case n.shared <- struct{}{}:
		default:
		}
	case fullCompany:
		n.RequestFlush()
	}
}

// SharedRequests signals the first RequestSharedFlush after TakeSharers.
func (n *Node) SharedRequests() <-chan struct{} { return n.shared }

// Sharers counts the calls of RequestSharedFlush since TakeSharers.
func (n *Node) Sharers() int { return int(n.sharers.Load()) }

// TakeSharers is Sharers for the flush that is about to begin, and so has the changes of all those callers.
func (n *Node) TakeSharers() int { return int(n.sharers.Swap(0)) }

// WaitForNext returns the wait for the next flush, and does not request it.
func (n *Node) WaitForNext() Wait { return Wait{Flush: n.NextFlush()} }

// RequestFull makes the next flush a full one. Other flushes may defer the rows of peers, and leave
// them in memory. A full flush writes them, too. Call RequestFull before the change that needs it.
func (n *Node) RequestFull() { n.fullDue.Store(true) }

// FullRequested reports whether the next flush has to be a full one.
func (n *Node) FullRequested() bool { return n.fullDue.Load() }

// TakeFullRequest is FullRequested for the flush that fulfils the request.
func (n *Node) TakeFullRequest(Tx) bool { return n.fullDue.Swap(false) }

// Wait is what must happen before a call is answered or repeated. The zero value waits for nothing.
type Wait struct {
	Flush uint64          // the generation that must be durable; 0 = none
	Peers <-chan struct{} // is closed when other nodes have answered; nil = none
}

// None reports whether there is nothing to wait for.
func (w Wait) None() bool { return w == Wait{} }

// Join returns a wait for the flushes of both waits. If both also wait for peers, it keeps only
// the peers of later. A call that is repeated before the other peers have answered then waits
// again.
func (w Wait) Join(later Wait) Wait {
	if later.Peers == nil {
		later.Peers = w.Peers
	}
	later.Flush = max(w.Flush, later.Flush)
	return later
}

// Answered reports whether the other nodes have answered, or were not asked.
func (w Wait) Answered() bool {
	select {
	case <-w.Peers:
		return true
	default:
		return w.Peers == nil
	}
}
