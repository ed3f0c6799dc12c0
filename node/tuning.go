package node

import (
	"time"

	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/memlimit"
	"github.com/openclaw/clawd/storage"
)

// tuning holds intervals that operators need not set. Tests shorten them.
type tuning struct {
	idleInterval    time.Duration // an empty page to peers that got nothing else
	tickInterval    time.Duration // held shares, member bookkeeping
	refillInterval  time.Duration // pools and adaptive rates are planned
	collectInterval time.Duration // idle rows and dead runs leave
	collectRest     time.Duration // from the end of a walk over all rows to the next
	diskInterval    time.Duration // free space is looked at
	joinInterval    time.Duration // between attempts to find the first peer
	probeInterval   time.Duration // memberlist's failure probe
	idle            time.Duration // G, one constant of the cluster
	forgetAfter     time.Duration
	releaseAfter    time.Duration
	clusterAge      time.Duration // how long the members of a new cluster are alive before it gets an id
	slowFlush       time.Duration // a flush longer than this degrades
	stalledFlush    time.Duration // after this time, granted consumption is pushed before the flush ends
	flushTimeout    time.Duration // after this time, waiting callers get an error
	drainNotice     time.Duration // a node with peers still answers, while it reports that it is not ready
	disk            storage.DiskLimits
	gapStorm        int // gaps within a minute that call for an audit
	revision        int // that gossip announces; tests play other releases
	maxHolds        int // 0 = as many as the memory allows

	// openStore opens the store in a directory.
	openStore func(dir string, o storage.Options) (*storage.Store, error)
}

func (t tuning) withDefaults(drain time.Duration) tuning {
	orDefault(&t.idleInterval, time.Second)
	orDefault(&t.tickInterval, time.Second)
	orDefault(&t.refillInterval, time.Second)
	orDefault(&t.collectInterval, 10*time.Second)
	orDefault(&t.collectRest, 6*t.collectInterval)
	orDefault(&t.diskInterval, 5*time.Second)
	orDefault(&t.joinInterval, time.Second)
	orDefault(&t.idle, 24*time.Hour)
	orDefault(&t.forgetAfter, 30*24*time.Hour)
	orDefault(&t.releaseAfter, 10*time.Second)
	orDefault(&t.clusterAge, time.Hour)
	orDefault(&t.slowFlush, time.Second)
	orDefault(&t.stalledFlush, 300*time.Millisecond)
	orDefault(&t.flushTimeout, 5*time.Second)
	orDefault(&t.gapStorm, 100)
	orDefault(&t.revision, membership.Revision)
	orDefault(&t.drainNotice, drain/20)
	if t.openStore == nil {
		t.openStore = withMemTables(uint64(memoryDefaults().CacheBytes / 2)) // the store's default, unless memory is scarce
	}
	return t
}

// withSmallStore implements Options.SmallStore. Pebble reserves the size of a memtable for each of its logs.
func (t tuning) withSmallStore() tuning {
	t.openStore = withMemTables(512 << 10)
	t.disk = storage.DiskLimits{Low: 1e-9, Critical: 1e-9, ReserveBytes: 32 << 20, BallastBytes: 2 << 20}
	return t
}

func withMemTables(bytes uint64) func(string, storage.Options) (*storage.Store, error) {
	return func(dir string, o storage.Options) (*storage.Store, error) {
		o.MemTableBytes = bytes
		return storage.OpenPebble(dir, o)
	}
}

// memoryDefaults are the defaults of the options that determine the memory, for the limit of this process.
func memoryDefaults() memlimit.Bounds {
	return memlimit.Bounds{
		HotAgents: DefaultHotAgents, CacheBytes: DefaultCacheBytes, HeapHeadroom: DefaultHeapHeadroom, MaxHeldBytes: DefaultMaxHeldBytes,
		HoldBytes: maxHolds * openHoldBytes, WaitingBytes: replica.DefaultWaitingBytes,
		SpareBytes: int64(replica.DefaultSpareBytes(replica.DefaultWaitingBytes)),
	}.Within(memlimit.Bytes())
}
