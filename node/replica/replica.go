package replica

import (
	"errors"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/storage"
)

// Instant is the present as the caller's two clocks show it.
type Instant = crdt.Instant

// Errors of the calls. A denial is an outcome, not an error.
var (
	// ErrTooManyInline: the agent has the maximum number of inline limits.
	ErrTooManyInline = errors.New("too many different inline policies for this agent")
	// ErrNotFound: no such policy, key or member.
	ErrNotFound = errors.New("not found")
	// ErrConflict: the key holds a value of another type.
	ErrConflict = errors.New("key holds a value of another type")
	// ErrPrecondition: If-Match or If-None-Match was not fulfilled.
	ErrPrecondition = errors.New("precondition failed")
	// ErrCrowded: the disk does not keep up, and the memory for unwritten changes is full.
	ErrCrowded = errors.New("write backlog is full")
	// ErrLimit: a call asks for more than the bucket can ever hold.
	ErrLimit = errors.New("more than the capacity")
	// ErrSelf: the operation is not possible on the node itself.
	ErrSelf = errors.New("cannot be done to the node itself")
)

// Replica is the state machine of one node; see the package comment. Each embedded struct is
// declared in the file of its subject.
type Replica struct {
	opts      Options
	self      crdt.NodeID
	run       crdt.Origin
	store     *storage.Store
	clock     *crdt.Clock
	startMono int64
	counters  counters

	flushGate sync.RWMutex // a call that holds it shared has all its changes in one flush
	merge     sync.Mutex   // guards what this node knows of the cluster, the registers and the holds

	limiter
	registerStore
	configuration
	keyValues
	replication
	holdBook
	claimBook
	idempotentCalls
	billing
	rightsKeeper
	garbageCollector
	flushState
	feed   *keyvalue.Feed
	synced storage.SyncedViews
	// importOpen: the data came from a donor, and no peer knows of this node yet. If it restarts,
	// it begins with a new import.
	importOpen bool
}

// Node is the identity of the replica.
func (r *Replica) Node() crdt.NodeID { return r.self }
