package node

import (
	"context"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/flush"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

func (n *Node) newFlusher() *flush.Flusher {
	t := &n.options.tuning
	return &flush.Flusher{
		Replica: n.replica, Store: n.store, Push: n.exchange.Push, Now: n.now, Waiters: n.waiters, Health: n.health, Metrics: n.metrics.flushes,
		Log:      n.log,
		Interval: n.options.FlushInterval, SlowAfter: t.slowFlush, StalledAfter: t.stalledFlush, Patience: t.flushTimeout,
		LastPatience: n.options.DrainTimeout / 4,
		Spent: func(s bucket.Spent) { // once a flush, which keeps the locks of the ranking off the hot path
			tenant, agent, _ := strings.Cut(s.Owner, "\x00")
			n.telemetry.TenantTokens.Add(tenant, uint64(max(0, s.Amount)))
			n.telemetry.TopAgents.Add(tenant, agent, s.Amount)
		},
	}
}

func (n *Node) newDisk() *flush.Disk {
	o := &n.options
	return &flush.Disk{
		Dir: o.DataDir, Monitor: storage.NewDiskMonitor(datadir.Store(o.DataDir), o.tuning.disk), Interval: o.tuning.diskInterval,
		Now: n.now, Health: n.health, Free: n.metrics.diskFree, Total: n.metrics.diskTotal, Log: n.log,
	}
}

// wait returns when a flush generation is on disk and, for a request that lacks rights, when the other
// nodes have answered.
func (n *Node) wait(ctx context.Context, wait commit.Wait) error {
	if wait.Peers != nil {
		select {
		case <-wait.Peers:
		case <-n.group.Context().Done(): // nobody asks any more
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return n.waiters.Wait(ctx, wait.Flush)
}

// maxMergeInterval bounds how long rows of peers wait for this node's disk.
const maxMergeInterval = 2 * time.Second

// mergeInterval is twenty flushes: enough for most rows to be outdated by then.
func (o *Options) mergeInterval() time.Duration {
	if memoryIsScarce() {
		return o.FlushInterval // rows that wait cannot be evicted
	}
	return max(o.FlushInterval, min(20*o.FlushInterval, maxMergeInterval))
}
