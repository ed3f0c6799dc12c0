package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// stoppedPair returns a running node, and the options and the ID of its stopped peer. Each has
// admitted one token for the agent x.
func stoppedPair(t *testing.T) (a *Node, o Options, id crdt.NodeID) {
	t.Helper()
	a = open(t, peered(t, "a"))
	o = peered(t, "b", a)
	o.SyncWait = time.Minute // a answers
	b := open(t, o)
	waitReady(t, a, b)
	meet(t, a, b)
	consume(t, a, "x", 1)
	consume(t, b, "x", 1)
	agree(t, a, b)
	closeNode(t, b)
	return a, o, b.ID()
}

func TestARebuildKeepsUnsentWritesAndTheOldStore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, o, id := stoppedPair(t)
		for i := range 100 {
			consume(t, a, fmt.Sprint("agent-", i), 1)
		}
		settle(t, a)

		// The stopped node has a write that it has never sent.
		store, err := storage.OpenPebble(datadir.Store(o.DataDir), storage.Options{})
		if err != nil {
			t.Fatal(err)
		}
		unsent := crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: "default", Name: "unsent"}.Encode()
		run, _, errRun := store.CurrentRun()
		vector, _, errVector := store.Vector(run.Origin)
		vector.Seq++
		batch := storage.NewBatch()
		batch.PutRegister(unsent, crdt.Register{Value: []byte("v"), Version: run.Started, Writer: id, Origin: run.Origin, Seq: vector.Seq})
		batch.PutIndex(run.Origin, vector.Seq, crdt.KindRegister, unsent)
		batch.PutVector(run.Origin, vector)
		if err := errors.Join(errRun, errVector, store.Commit(batch, true), store.Close()); err != nil {
			t.Fatal(err)
		}

		var loaded atomic.Bool
		o.Loading = func(string, int64, bool) { loaded.Store(true) }
		if err := datadir.Rebuild.Write(o.DataDir, nil); err != nil {
			t.Fatal(err)
		}
		b := open(t, o)
		waitReady(t, b)
		if !loaded.Load() || b.ID() != id || consumed(t, b, "x") != 2 || consumed(t, b, "agent-99") != 1 {
			t.Errorf("snapshot: %v; ID %v, want %v; x has consumed %d of 2", loaded.Load(), b.ID(), id, consumed(t, b, "x"))
		}
		if _, found, err := b.replica.Registers.Get(unsent); !found {
			t.Errorf("the write that only this node had is lost: %v", err)
		}
		if left, _ := filepath.Glob(datadir.Store(o.DataDir) + ".*"); len(left) != 1 {
			t.Errorf("the rebuild has left %v, want the old store", left)
		}
	})
}

func TestDamageThatAppearsLaterIsRebuiltAtTheNextStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, o, id := stoppedPair(t)
		o.AutoRebuild = true
		b := open(t, o)
		waitReady(t, b)
		b.storeHooks().OnFatal(fmt.Errorf("%w: %w", storage.ErrFailed, storage.ErrCorrupt))
		<-b.Done()
		if err := b.Close(t.Context()); !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("the node ends with %v", err)
		}
		b.closeErr = nil // for the cleanup
		b = open(t, o)
		waitReady(t, b)
		aside, _ := filepath.Glob(datadir.Store(o.DataDir) + ".set-aside-*")
		if len(aside) != 1 || b.ID() != id || consumed(t, b, "x") != 2 || b.health.IsDegraded(health.ReasonStore) {
			t.Errorf("old data %v; ID %v, want %v; status %v", aside, b.ID(), id, b.health.Details())
		}
	})
}

func TestAnUnreadableStoreIsNotReplacedByAnEmptiedPeer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, o, _ := stoppedPair(t)
		closeNode(t, a)
		emptied := open(t, peered(t, "emptied"))
		waitReady(t, emptied)
		o.Join = []string{emptied.GossipAddr()}
		o.AutoRebuild = true
		if err := datadir.Unreadable.Write(o.DataDir, nil); err != nil {
			t.Fatal(err)
		}
		refusing := func() *Node {
			b := open(t, o)
			eventually(t, "the status names the loss and the old store", func() bool {
				status := fmt.Sprint(b.health.Checks())
				return strings.Contains(status, "emptied lacks counts and bills") && strings.Contains(status, "set aside (1)")
			})
			return b
		}
		closeNode(t, refusing())
		b := refusing()
		if err := datadir.AcceptLoss.Write(o.DataDir, []byte("emptied\n")); err != nil {
			t.Fatal(err)
		}
		waitReady(t, b)
		if datadir.AcceptLoss.IsIn(o.DataDir) || datadir.MeasureAside(o.DataDir).Stores != 1 {
			t.Error("the consent has outlived the rebuild, or the old store has not")
		}
	})
}

// slowNetwork delays each read of the connections that a node opens.
type slowNetwork struct{ Network }

type slowConn struct{ net.Conn }

func (n slowNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	return slowConn{c}, err
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	task.Sleep(context.Background(), time.Duration(n)*5*time.Microsecond)
	return n, err
}

func TestANodeIsReadyOnlyWhenItsSlowPullHasEnded(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, o, _ := stoppedPair(t)
		var last crdt.RegisterKey
		for i := range 40 { // 20 s on the slow network, which is longer than all other waits of a start
			last = crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: "default", Name: fmt.Sprint(i)}
			if _, err := a.replica.Registers.Set(a.now(), last, crdt.Register{Value: make([]byte, 100_000)}); err != nil {
				t.Fatal(err)
			}
			settle(t, a)
		}
		o.SyncWait = 4 * time.Second
		o.Network = slowNetwork{o.WithDefaults().Network}
		b := open(t, o)
		waitReady(t, b)
		if _, found, err := b.replica.Registers.Get(last.Encode()); !found {
			t.Errorf("the node is ready without the last write: %v", err)
		}
	})
}
