package keyvalue_test

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
	"github.com/openclaw/clawd/test/sim/link"
)

var windows = flag.Int("windows", 2000, "number of windows that come and go in BenchmarkEndedWindows")

// benchCluster is three replicas on real disks, in virtual time.
type benchCluster struct {
	b     *testing.B
	now   crdt.Instant
	nodes []*replica.Replica
}

func newBenchCluster(b *testing.B) *benchCluster {
	c := &benchCluster{b: b, now: crdt.Instant{Wall: 1_700_000_000_000, Mono: 1}}
	peers := []replication.PeerStatus{{Node: 1}, {Node: 2}, {Node: 3}}
	for i, peer := range peers {
		store, err := storage.OpenPebble(b.TempDir(), storage.Options{})
		must(b, err)
		b.Cleanup(func() { must(b, store.Close()) })
		r, err := replica.Open(replica.Options{
			Cluster: "bench", Node: peer.Node, Name: fmt.Sprint("n", i), Run: crdt.Origin(i + 1), Store: store, Default: PerHour(1),
			EndTombstones: keyvalue.TombstoneLife,
		}, c.now)
		must(b, err)
		r.Peers.SetPeers(c.now, peers)
		c.nodes = append(c.nodes, r)
	}
	return c
}

// pass advances the time, and lets each node pull, tick, collect and flush.
func (c *benchCluster) pass(d time.Duration) {
	c.now.Wall += d.Milliseconds()
	c.now.Mono += d.Nanoseconds()
	for _, r := range c.nodes {
		for _, from := range c.nodes {
			if from != r {
				must(c.b, link.Pull(link.End{Replica: r.Peers, Now: c.now}, link.End{Replica: from.Peers, Now: c.now}, link.AllPages))
			}
		}
		r.Tick(c.now)
		must(c.b, second(r.Collect(c.now, 0)))
		f := r.Peers.BeginFlush(c.now)
		must(c.b, r.Node.Store.Commit(f.Batch, true)) // only a synced commit frees the logs
		r.Peers.EndFlush(f, c.now, nil)
	}
}

// measure returns the bytes of the tables of the first node, and the least time of a page of SCAN. It leaves out the logs, whose size
// does not depend on the content, and the obsolete tables that Pebble has yet to delete.
func (c *benchCluster) measure() (bytes uint64, scan time.Duration) {
	r := c.nodes[0]
	must(c.b, r.Node.Store.Reclaim(c.b.Context())) // a node does that after many deletions
	scan = time.Hour
	for range 200 {
		began := time.Now()
		list, _, err := r.KV.List(c.now, "default", keyvalue.Page{Limit: 10})
		scan = min(scan, time.Since(began))
		if err != nil || len(list) != 1 {
			c.b.Fatalf("the page has %d keys: %v", len(list), err)
		}
	}
	return r.Node.Store.DataBytes(), scan
}

// BenchmarkEndedWindows lets windows of one second come and go on three nodes, 1,000 in each second. It compares a node afterwards with
// the same node before, when it had one key.
func BenchmarkEndedWindows(b *testing.B) {
	const perSecond = 1000
	for b.Loop() {
		c := newBenchCluster(b)
		must(b, second(c.nodes[0].KV.Update(c.now, "default", count("stays", 1))))
		c.pass(time.Second)
		emptyBytes, emptyScan := c.measure()
		most := int64(0)
		for i := range *windows {
			must(b, second(c.nodes[i%3].KV.Update(c.now, "default", func(t *keyvalue.Txn) error {
				return second(t.IncrementFor(fmt.Sprintf("rl:%032d", i), 1, time.Second))
			})))
			if i%perSecond == perSecond-1 {
				c.pass(time.Second)
				most = max(most, c.nodes[0].Registers.Stats().Tombstones)
			}
		}
		for range 40 {
			c.pass(time.Second)
		}
		left := c.nodes[0].Registers.Stats().Tombstones
		bytes, scan := c.measure()
		b.ReportMetric(float64(most), "most-tombstones")
		b.ReportMetric(float64(left), "tombstones-left")
		b.ReportMetric(float64(bytes), "table-bytes")
		b.ReportMetric(float64(bytes)/float64(emptyBytes), "tables/empty")
		b.ReportMetric(float64(scan)/float64(emptyScan), "scan/empty")
	}
}
