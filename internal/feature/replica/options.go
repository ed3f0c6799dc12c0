package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/quota"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// Options configures a replica. Cluster, Node, Run and Store are required.
type Options struct {
	// Cluster is the name in every message; messages with another name are rejected.
	Cluster string
	// Node is the identity of this replica for as long as its data exists.
	Node crdt.NodeID
	// Name is the node's name for people.
	Name string
	// Run is the identity of this process start: random and never used before. Open makes it
	// durable before anything is written under it.
	Run crdt.Origin
	// Store has the state of earlier runs. The replica reads it; the caller commits to it.
	Store *storage.Store
	// Default is the policy of agents that no policy matches.
	Default ratelimit.Policy

	// Refill adapts the refill rates of policies with a pool or an adaptive rate. nil = all
	// rates are static.
	Refill *refill.Controller

	// Copied is set if the data directory was copied or restored from a backup, so that another process may
	// use its rights to strict limits.
	Copied bool
	// Unconfirmed makes the replica use no rights to strict limits until another member has confirmed that the data directory did not go
	// back in time. It also resolves no duplicates until then.
	Unconfirmed bool
	// Restored is set for the first start on a backup.
	Restored bool
	// RolledBack is called when other nodes show that the data directory went back in time, before that is
	// stored. The next start must set Copied. It may be nil, and must not call the replica.
	RolledBack func()

	// Idle is the time without changes after which a row is collected. All nodes of a cluster
	// must use the same value. Default 24 h.
	Idle time.Duration
	// MessageLife is the maximum time that a message takes. Rows of a sealed run are deleted
	// only when none of them can arrive any more. Default 10 min.
	MessageLife time.Duration
	// ForgetAfter is how long the rows of a sealed run wait for an absent member, which is too old
	// afterwards; see package repair. Default 30 days.
	ForgetAfter time.Duration
	// MergeInterval is how long rows of peers may be deferred. 0 = until the next flush.
	MergeInterval time.Duration
	// ReleaseAfter is how long the majority holds the predicted consumption of a failed peer.
	// Default 10 s.
	ReleaseAfter time.Duration
	// Tombstones is how long deleted registers are kept. Default 30 days.
	Tombstones time.Duration
	// EndTombstones, unless it is 0, takes the place of Tombstones in the key-value store: see keyvalue.Options.
	EndTombstones time.Duration
	// ResidentCells bounds the cells in memory. Cells that wait for a flush or are in debt by a prediction stay
	// beyond it. Default 2 million.
	ResidentCells int
	// WaitingCells bounds the cells that wait for a flush. At the bound, calls fail for keys
	// that are not in memory, since each would add a cell for as long as the disk hangs. See
	// DefaultWaitingCells.
	WaitingCells int
	// WaitingBytes bounds the registers that wait for a flush. At the bound, the replica accepts
	// no registers from callers, and at twice the bound none from peers. See DefaultWaitingBytes.
	WaitingBytes int
	// SpareBytes bounds the size of a flush whose buffers are kept for the next one. See DefaultSpareBytes.
	SpareBytes int
	// CachedBytes bounds the keys of the key-value store that memory keeps after they were used. Default none.
	CachedBytes int
	// PageRows and PageBytes bound a page of the sync protocol. Defaults 4096 and 256 KiB.
	PageRows, PageBytes int
	// MaxHolds bounds the open holds that a node knows, and MaxEndedHolds the ended holds whose details it remembers.
	// Default 1 million.
	MaxHolds, MaxEndedHolds int
	// HoldTimes are the times for which holds are remembered.
	HoldTimes hold.Times
	// Shards is the number of parts of the memory, each with its own lock: a power of two.
	// Default 64.
	Shards int
	// Setting is called with every setting on disk, and then with each change, one at a time and
	// with a lock held: it must be quick and must not call the replica.
	Setting func(Setting)
	// Quotas finds the tenants that have a quota; nil = there are none. It is called with locks
	// held.
	Quotas quota.Source
	// Features are called before the stored state is loaded. Each adds its spaces, counters and hooks to the parts of the replica.
	Features []func(*Replica)
	// Seed makes shard placement and session numbers repeatable.
	Seed uint64
}

// TombstoneLife is the Options.EndTombstones of a node.
const TombstoneLife = keyvalue.TombstoneLife

// shardCount is the default of Options.Shards.
const shardCount = 64

func (o *Options) setDefaults() error {
	if o.Cluster == "" || o.Node == 0 || o.Run == 0 || o.Store == nil {
		return errors.New("replica: cluster, node, run and store are required")
	}
	if err := o.Default.Validate(); err != nil {
		return fmt.Errorf("default policy: %w", err)
	}
	setDefault(&o.Idle, 24*time.Hour)
	setDefault(&o.MessageLife, 10*time.Minute)
	setDefault(&o.ForgetAfter, 30*24*time.Hour)
	setDefault(&o.ReleaseAfter, 10*time.Second)
	setDefault(&o.Tombstones, 30*24*time.Hour)
	setDefault(&o.ResidentCells, 2_000_000)
	setDefault(&o.WaitingCells, DefaultWaitingCells(o.ResidentCells))
	setDefault(&o.WaitingBytes, DefaultWaitingBytes)
	setDefault(&o.SpareBytes, DefaultSpareBytes(o.WaitingBytes))
	setDefault(&o.MaxHolds, 1_000_000)
	o.HoldTimes.SetDefaults()
	setDefault(&o.Shards, shardCount)
	if o.Shards&(o.Shards-1) != 0 {
		return fmt.Errorf("replica: the number of shards must be a power of two, got %d", o.Shards)
	}
	return nil
}

// DefaultWaitingBytes is the default of Options.WaitingBytes.
const DefaultWaitingBytes = 256 << 20

// DefaultSpareBytes returns the default of Options.SpareBytes.
func DefaultSpareBytes(waitingBytes int) int { return waitingBytes / 8 }

// DefaultWaitingCells returns the default of Options.WaitingCells.
func DefaultWaitingCells(residentCells int) int { return max(residentCells/4, 100_000) }

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}
