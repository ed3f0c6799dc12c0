// Package kvstore implements the interfaces of package api for the key-value store: keys, transactions, sessions, conditional writes,
// writes that wait for replicas, and change streams. Package keyvalue keeps the data.
//
// A [Store] is safe for concurrent use. A write is on disk when its call returns, except with [Store.Transact] and
// [Store.TransactAsync], which return a commit to wait for.
package kvstore

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// Node is what the store uses of its node. service.Options describes the fields.
type Node struct {
	Now         func() crdt.Instant
	Wait        func(context.Context, commit.Wait) error
	Logger      *slog.Logger
	Go          func(name string, task func(context.Context) error)
	BecameReady <-chan struct{}

	FlushFails, WritesAreSlow func() bool

	HasPeers          func() bool
	Pull              func(context.Context, crdt.NodeID) error
	WantConfirmations func(mono int64) (coming []crdt.NodeID, answered <-chan struct{})
	Deciders          conditional.Cluster
}

// Store is the key-value store of one node.
type Store struct {
	node    Node
	replica *replica.Replica

	// RunProgram runs the programs of Redis clients whose keys this node decides. Set it before the
	// node serves its peers or its clients.
	RunProgram api.ProgramRunner

	// Conditions has the part of this node in conditional writes.
	Conditions   *conditional.Node
	decidedFlush atomic.Uint64 // the flush with the last conditional write
	lines        lines
	sessionless  sharedPosition
	watchMemory  *watchMemory
	pulls        pulls
}

// New returns the store of a loaded replica.
func New(n Node, r *replica.Replica) *Store {
	s := &Store{node: n, replica: r, watchMemory: newWatchMemory(defaultWatchMemory)}
	s.lines.logger = n.Logger
	s.Conditions = conditional.New(conditional.Options{
		Self: rendezvous.Member{Node: uint64(r.Node.ID), Run: uint64(r.Node.Run)}, Cluster: n.Deciders, Store: decidedStore{s},
		Ready: n.BecameReady, Now: n.Now, Go: n.Go,
	})
	return s
}
