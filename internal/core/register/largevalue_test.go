package register_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

var largeValue = strings.Repeat("x", 20_000)

// loseValue leaves only the head of a key on the disk, so that each read of its value fails.
func loseValue(t *testing.T, h *Host, key string) {
	t.Helper()
	b := storage.NewBatch()
	b.DeleteLargeValue(keyvalue.Key("default", key).Encode())
	if err := h.Node.Store.Commit(b, true); err != nil {
		t.Fatal(err)
	}
	h.Crash()
}

func TestAHeadGetsItsValueFromAPeer(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1))
	a := w.Nodes[0]
	a.Put("k", largeValue)
	w.Settle()
	loseValue(t, w.Nodes[1], "k")
	tx := a.Node.Begin(w.Now)
	a.Registers.Republish(tx, keyvalue.Key("default", "k").Encode(), a.Node.Run)
	tx.End()
	a.Put("later", "1")
	w.Settle()
	w.ExpectKV("k", largeValue)
	w.ExpectKV("later", "1")
}

func TestWorkOnAKeyDoesNotReadItsLargeValue(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1))
	h := w.Nodes[0]
	for _, key := range []string{"deleted", "replaced", "kept"} {
		h.Put(key, largeValue)
	}
	w.Settle()
	loseValue(t, h, "deleted")
	loseValue(t, h, "replaced")
	if e, found, err := h.KV.ReadHead(w.Now, "default", "deleted", nil); !found || e.Size != len(largeValue) {
		t.Errorf("the head has a size of %d: %v", e.Size, err)
	}
	h.Put("replaced", "1")
	txn := h.KV.Begin("default", func() crdt.Instant { return w.Now })
	defer txn.End()
	if found, err := txn.Delete("deleted", nil); !found || err != nil {
		t.Errorf("the deletion: %v, %v", found, err)
	}
	_, _ = txn.Delete("kept", func(keyvalue.Entry, bool) error { return errors.ErrUnsupported })
	if e, _, err := txn.Get("kept"); string(e.Value) != largeValue {
		t.Errorf("after a refused deletion, the transaction reads %d bytes: %v", len(e.Value), err)
	}
}
