package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// putPolicy makes one policy for all agents, with the durability given.
func putPolicy(t *testing.T, n *Node, durability ratelimit.Durability) {
	t.Helper()
	p := ratelimit.Policy{
		Name: "all", Match: "*", Capacity: 1_000_000,
		RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600), Durability: durability,
	}
	status, _ := call[ratelimit.Policy](t, http.MethodPut, n.HTTPAddr(), "/v1/policies/all", p)
	if status != http.StatusCreated && status != http.StatusOK {
		t.Fatalf("PUT of the policy answered %d", status)
	}
}

// TestNoAcknowledgedConsumptionIsLostInACrash crashes the disk at random moments under load. All acknowledged
// consumption must count after the restart, and `reserve` may overcount by at most one step per crash.
func TestNoAcknowledgedConsumptionIsLostInACrash(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		durability ratelimit.Durability
		step       int64 // tokens a crash may add; 1 % of the capacity for reserve
	}{{ratelimit.Sync, 0}, {ratelimit.Reserve, 10_000}} {
		t.Run(string(c.durability), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				const rounds = 5
				rng := rand.New(rand.NewPCG(7, 7))
				disk := storage.NewMemory()
				o := peered(t, "a")
				var l ledger
				for round := range rounds {
					o.tuning.openStore = onto(lateDisk{disk})
					n, err := Open(t.Context(), o)
					if err != nil {
						t.Fatal(err)
					}
					if round == 0 {
						putPolicy(t, n, c.durability)
					}
					l.check(t, n, int64(round)*c.step)
					disk = crashUnderLoad(t, n, disk, rng, &l)
				}
				o.tuning.openStore = onto(disk)
				l.check(t, open(t, o), rounds*c.step)
				if l.acknowledged.Load() == 0 {
					t.Error("nothing was acknowledged")
				}
			})
		})
	}
}

// ledger is what the clients know of agent x, in tokens.
type ledger struct {
	asked        atomic.Int64
	acknowledged atomic.Int64 // before a crash
}

func (l *ledger) check(t *testing.T, n *Node, more int64) {
	t.Helper()
	got, least, most := int64(consumed(t, n, "x")), l.acknowledged.Load(), l.asked.Load()+more
	if got < least || got > most {
		t.Fatalf("%d are counted, want %d to %d", got, least, most)
	}
}

// onto opens stores on an engine.
func onto(e storage.Engine) func(string, storage.Options) (*storage.Store, error) {
	return func(dir string, _ storage.Options) (*storage.Store, error) {
		if err := os.MkdirAll(dir, 0o750); err != nil { // its identity distinguishes a copy from the original
			return nil, err
		}
		return storage.New(e)
	}
}

// lateDisk delays writes, so that a crash can precede them.
type lateDisk struct{ *storage.Memory }

func (d lateDisk) Apply(b *storage.Batch, sync bool) error {
	<-time.After(5 * time.Millisecond)
	return d.Memory.Apply(b, sync)
}

// crashUnderLoad consumes from several goroutines, crashes the disk meanwhile, and closes its node.
func crashUnderLoad(t *testing.T, n *Node, disk *storage.Memory, rng *rand.Rand, l *ledger) *storage.Memory {
	t.Helper()
	var now atomic.Int64 // acknowledged in this round
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for range 60 {
				l.asked.Add(3)
				status, _ := call[wire.Decision](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/x/consume", map[string]int{"tokens": 3})
				if status == http.StatusOK {
					now.Add(3)
				}
			}
		})
	}
	enough := int64(rng.IntN(300) + 30)
	eventually(t, "enough was acknowledged", func() bool { return now.Load() >= enough })
	l.acknowledged.Add(now.Load()) // read before the crash: all of it must survive
	left := disk.Crash(func(unsynced int) int { return rng.IntN(unsynced + 1) })
	wg.Wait()
	_ = n.Close(context.Background()) // it cannot flush any more
	return left
}

func TestANodeWithAFullDiskAnswersAndSaysSo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.tuning.disk = storage.DiskLimits{Low: 2, Critical: 2, BallastBytes: -1} // no disk is free enough
		n := open(t, o)
		waitReady(t, n)
		eventually(t, "the disk is critical", func() bool { return n.health.IsDegraded(health.ReasonDisk) })

		if !consume(t, n, "x", 1) {
			t.Error("it denied a call although it could count in memory")
		}
		eventually(t, "the refused flush shows", func() bool { return n.health.IsDegraded(health.ReasonFlush) })
		status, p := call[wire.Problem](t, http.MethodPut, n.HTTPAddr(), "/v1/kv/k", "value")
		if status != http.StatusServiceUnavailable {
			t.Errorf("a write that promises durability answered %d: %+v", status, p)
		}
		status, h := call[wire.Health](t, http.MethodGet, n.HTTPAddr(), "/readyz?verbose", nil)
		if status != http.StatusOK || h.Status != wire.HealthDegraded {
			t.Errorf("/readyz answered %d %q, want 200 and degraded", status, h.Status)
		}
		n.store.SetFull(false) // for the last flush
	})
}

func TestASlowDiskDelaysNoAnswer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk := storage.NewMemory()
		o := peered(t, "a")
		o.tuning.openStore = onto(disk)
		o.tuning.slowFlush = 20 * time.Millisecond
		n := open(t, o)
		waitReady(t, n)
		consume(t, n, "x", 1)
		settle(t, n)
		slow := make(chan struct{})
		disk.Inject(func(op storage.Op) error {
			if op.Kind == storage.OpApply {
				<-slow
			}
			return nil
		})
		consume(t, n, "x", 1)
		eventually(t, "the slow flush shows", func() bool { return n.health.IsDegraded(health.ReasonSlow) })
		for range 10 { // of a bucket that is in memory
			consume(t, n, "x", 1)
		}
		close(slow)
		disk.Inject(nil)
		eventually(t, "the disk is fast again", func() bool { return !n.health.IsDegraded(health.ReasonSlow) })
	})
}

func TestAStoreThatFailsEndsTheNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk := storage.NewMemory()
		o := peered(t, "a")
		o.tuning.openStore = onto(disk)
		n, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, n)
		disk.Inject(func(op storage.Op) error {
			if op.Kind == storage.OpApply {
				return errors.New("bad sector")
			}
			return nil
		})
		consume(t, n, "x", 1)
		select {
		case <-n.Done():
		case <-time.After(patience):
			t.Error("the node goes on without a store")
		}
		err = n.Close(context.Background())
		if !errors.Is(err, storage.ErrFailed) || strings.Count(err.Error(), "bad sector") != 1 {
			t.Errorf("close: %v, want ErrFailed with its cause once", err)
		}
	})
}

func TestDrainFinishesOpenRequestsAndNotifiesThePeers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.PullInterval = 10 * time.Minute // a receives only pushes
		a := open(t, o)
		o = peered(t, "b", a)
		o.FlushInterval = 10 * time.Second // only the drain flushes
		b := open(t, o)
		waitReady(t, a, b)
		meet(t, a, b)
		for i := range 5 {
			consume(t, b, fmt.Sprintf("x%d", i), 1)
		}
		b.health.Advance(health.Draining)
		if status, _ := call[wire.Health](t, http.MethodGet, b.HTTPAddr(), "/readyz", nil); status != http.StatusServiceUnavailable {
			t.Errorf("/readyz of a draining node answered %d", status)
		}
		closeNode(t, b)
		for i := range 5 {
			if got := consumed(t, a, fmt.Sprintf("x%d", i)); got != 1 {
				t.Errorf("after the drain the peer says %d, want 1", got)
			}
		}
		eventually(t, "a sees that b left", func() bool { return memberNamed(t, a, "b").State == replication.PeerLeft })
	})
}

func TestAnotherGossipKeyKeepsNodesApart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		oa := peered(t, "a")
		oa.GossipKey = []byte(strings.Repeat("k", 32))
		a := open(t, oa)
		ok := peered(t, "b", a)
		ok.GossipKey = oa.GossipKey
		b := open(t, ok)
		waitReady(t, a, b)
		meet(t, a, b)
		o := peered(t, "c", a)
		o.GossipKey = []byte(strings.Repeat("x", 32))
		o.SyncWait = 300 * time.Millisecond
		c := open(t, o)
		waitReady(t, c)
		if alive, _ := c.peers.Count(); alive != 0 {
			t.Error("a node without the key got in")
		}
		eventually(t, "a sees b, and nobody else", func() bool { alive, _ := a.peers.Count(); return alive == 1 })
	})
}

// TestPeersCatchUpAfterADiskWasFull keeps a node in memory with changes that it may not send before they are durable.
// The peers see a gap, and must not accept a later page before they have the omitted rows.
func TestPeersCatchUpAfterADiskWasFull(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		disk := storage.NewMemory()
		o := peered(t, "b", a)
		o.tuning.openStore = onto(disk)
		b := open(t, o)
		waitReady(t, a, b)
		meet(t, a, b)
		agree(t, a, b)
		disk.Inject(func(op storage.Op) error {
			if op.Kind == storage.OpApply {
				return storage.ErrFull
			}
			return nil
		})
		if status, _ := call[wire.Problem](t, http.MethodPut, b.HTTPAddr(), "/v1/kv/k", "value"); status != http.StatusServiceUnavailable {
			t.Errorf("a write to a full disk answered %d", status)
		}
		for range 5 {
			consume(t, b, "x", 1)
			attempts := testutil.ToFloat64(b.metrics.flushes.Errors)
			eventually(t, "another flush is refused", func() bool { return testutil.ToFloat64(b.metrics.flushes.Errors) > attempts+1 })
		}
		disk.Inject(nil)
		agree(t, a, b)
		if got := consumed(t, a, "x"); got != 5 {
			t.Errorf("a says %d, want 5", got)
		}
	})
}
