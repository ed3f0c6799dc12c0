package node

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// stallingDisk does not finish a write while it is stalled. Reads go on.
type stallingDisk struct {
	*storage.Memory
	stalled atomic.Pointer[chan struct{}]
}

// stall lasts until the returned function is called.
func (d *stallingDisk) stall() (end func()) {
	gate := make(chan struct{})
	d.stalled.Store(&gate)
	return func() {
		if d.stalled.CompareAndSwap(&gate, nil) {
			close(gate)
		}
	}
}

func (d *stallingDisk) Apply(b *storage.Batch, sync bool) error {
	if gate := d.stalled.Load(); gate != nil {
		<-*gate
	}
	return d.Memory.Apply(b, sync)
}

// pairWithStallingDisk returns two nodes. The disk of b can stall, and a receives only pushes.
func pairWithStallingDisk(t *testing.T) (a, b *Node, disk *stallingDisk) {
	t.Helper()
	disk = &stallingDisk{Memory: storage.NewMemory()}
	o := peered(t, "a")
	o.PullInterval = 10 * time.Minute
	a = open(t, o)
	o = peered(t, "b", a)
	o.tuning.openStore = onto(disk)
	o.tuning.stalledFlush, o.tuning.flushTimeout = 30*time.Millisecond, 200*time.Millisecond
	o.DrainTimeout = 8 * time.Second
	b, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	waitReady(t, a, b)
	meet(t, a, b)
	consume(t, b, "x", 1)
	eventually(t, "a knows of the first token", func() bool { return consumed(t, a, "x") == 1 })
	return a, b, disk
}

// What a node grants reaches its peers, whatever keeps its disk from storing a key that
// is written at the same time; the write fails with the reason.
func TestANodeWithoutItsDiskKeepsItsPeersInformed(t *testing.T) {
	t.Parallel()
	for name, breakDisk := range map[string]func(b *Node, d *stallingDisk) (repair func()){
		"full": func(b *Node, _ *stallingDisk) func() {
			b.store.SetFull(true)
			return func() { b.store.SetFull(false) }
		},
		"stalled": func(_ *Node, d *stallingDisk) func() { return d.stall() },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				a, b, disk := pairWithStallingDisk(t)
				repair := breakDisk(b, disk)
				defer repair()
				status, p := call[wire.Problem](t, http.MethodPut, b.HTTPAddr(), "/v1/kv/k", "value")
				if status != http.StatusServiceUnavailable || !strings.Contains(p.Detail, "disk") {
					t.Errorf("a write answered %d: %q, want 503 and the reason", status, p.Detail)
				}
				for i := range uint64(3) {
					consume(t, b, "x", 10)
					eventually(t, "a knows of what b granted", func() bool { return consumed(t, a, "x") == 1+10*(i+1) })
				}
				repair()
				eventually(t, "the key that was written is stored", func() bool {
					e, err := a.replica.KV.Get(a.now(), "default", "k")
					return err == nil && string(e.Value) == `"value"`
				})
				agree(t, a, b)
				closeNode(t, b)
			})
		})
	}
}

// A clean stop that cannot flush loses nothing that a peer can have, and ends in time.
func TestAStopWithoutADiskLosesNothing(t *testing.T) {
	t.Parallel()
	for name, breakDisk := range map[string]func(b *Node, d *stallingDisk) (repair func()){
		"full":    func(b *Node, _ *stallingDisk) func() { b.store.SetFull(true); return func() {} },
		"stalled": func(_ *Node, d *stallingDisk) func() { return d.stall() },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				a, b, disk := pairWithStallingDisk(t)
				defer breakDisk(b, disk)()
				call[wire.Problem](t, http.MethodPut, b.HTTPAddr(), "/v1/kv/k", "value")
				consume(t, b, "x", 10)
				began := time.Now()
				if err := b.Close(context.Background()); err != nil {
					t.Errorf("close: %v", err)
				}
				if took := time.Since(began); took > b.options.DrainTimeout {
					t.Errorf("the stop took %v, want %v at most", took, b.options.DrainTimeout)
				}
				if got := consumed(t, a, "x"); got != 11 {
					t.Errorf("the peer knows of %d tokens, want 11", got)
				}
			})
		})
	}
}

// A failed disk stops the node. Its peers have all that it granted until then, and the cause is reported once.
func TestAFailedDiskTakesNoConsumptionWithIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, b, disk := pairWithStallingDisk(t)
		end := disk.stall()
		consume(t, b, "x", 10)
		eventually(t, "the flush has begun", b.stalled)
		call[wire.Problem](t, http.MethodPut, b.HTTPAddr(), "/v1/kv/k", "value")
		consume(t, b, "x", 5)
		disk.Inject(func(op storage.Op) error {
			if op.Kind == storage.OpApply {
				return errors.New("bad sector")
			}
			return nil
		})
		end()
		select {
		case <-b.Done():
		case <-time.After(patience):
			t.Fatal("the node goes on without a store")
		}
		b.replica.Tick(b.now()) // A tick can still be under way.
		err := b.Close(context.Background())
		if !errors.Is(err, storage.ErrFailed) || strings.Contains(err.Error(), "\n") {
			t.Errorf("close: %v, want the failure of the store, once", err)
		}
		if got := consumed(t, a, "x"); got != 16 {
			t.Errorf("the peer knows of %d tokens, want 16; close: %v", got, err)
		}
	})
}

func TestAFailedReadStopsAnIdleNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, err := Open(t.Context(), peered(t, "a"))
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, n)
		idleFrom := n.replica.Node.Durable() + 20
		eventually(t, "the writes of the start are over", func() bool { return n.replica.Node.Durable() > idleFrom })
		n.store.Halt(errors.New("bad sector"))
		select {
		case <-n.Done():
		case <-time.After(patience):
			t.Error("the node goes on with a halted store")
		}
		if err := n.Close(context.Background()); !errors.Is(err, storage.ErrFailed) {
			t.Errorf("close: %v, want the failure of the store", err)
		}
	})
}
