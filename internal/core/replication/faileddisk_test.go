package replication_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
	"github.com/openclaw/clawd/test/sim/link"
)

// A node works on for a moment after its disk has failed. That work must not cost the last push.
func TestWorkAfterADiskFailureKeepsTheLastPush(t *testing.T) {
	push := func(peer, failed *Host) {
		for _, page := range peer.Flush().Pages {
			_ = link.Push(peer.End(), failed.End(), page) // The failed node may refuse the page.
		}
	}
	for name, work := range map[string]func(peer, failed *Host){
		"a tick": func(_, failed *Host) {
			failed.World.Pass(2 * time.Second)
			failed.Tick(failed.World.Now)
		},
		"a flush whose push is lost": func(_, failed *Host) {
			f := failed.Peers.BeginFlush(failed.World.Now)
			failed.Peers.EndFlush(f, failed.World.Now, failed.Node.Store.Commit(f.Batch, true))
		},
		"a client's increment": func(_, failed *Host) {
			_, _ = failed.KV.Update(failed.World.Now, "default", func(txn *keyvalue.Txn) error {
				_, err := txn.IncrementFor("counter", 1, time.Hour)
				return err
			})
		},
		"a peer's increment": func(peer, failed *Host) {
			peer.Incr("counter", 1)
			push(peer, failed)
		},
		"a peer's value": func(peer, failed *Host) {
			peer.Put("value", "new")
			push(peer, failed)
		},
		"a peer's restart": func(peer, failed *Host) {
			peer.Crash()
			peer.Take("other", 1)
			push(peer, failed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(t, 2, PerHour(1000))
			peer, failed := w.Nodes[0], w.Nodes[1]
			failed.PutFor("value", "v", time.Second)
			failed.Incr("counter", 1)
			w.Settle()
			failed.Take("x", 10)
			failed.Disk.Inject(func(storage.Op) error { return errors.New("bad sector") })

			work(peer, failed)

			for _, page := range failed.Peers.PublishAll(w.Now) {
				failed.Push(peer, page)
			}
			if got := peer.Consumed("x"); got != 10 {
				t.Errorf("the peer knows of %d tokens, want 10", got)
			}
		})
	}
}

func TestAnIncompleteChangeWithholdsTheLastPush(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	h := w.Nodes[0]
	h.Take("x", 10)
	h.Node.Store.Fail(errors.New("bad sector"))
	if pages := h.Peers.PublishAll(w.Now); len(pages) > 0 {
		t.Errorf("the node publishes %d pages, whose rows may be wrong", len(pages))
	}
}
