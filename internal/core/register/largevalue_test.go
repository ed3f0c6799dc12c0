package register_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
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

func TestAMissingValueStopsNoMerge(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1))
	w.Nodes[0].Put("k", largeValue)
	w.Nodes[0].FlushTo(w.Nodes[1])
	w.Nodes[1].Node.RequestFull()
	w.Nodes[1].Flush()
	loseValue(t, w.Nodes[1], "k")
	w.Pass(time.Second)
	_, err := w.Nodes[2].KV.Update(w.Now, "default", func(txn *keyvalue.Txn) error {
		_, err := txn.Expire("k", w.Now.Wall+time.Hour.Milliseconds())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Nodes[2].FlushTo(w.Nodes[0], w.Nodes[1]) // the expiry arrives without a value
	w.Nodes[0].FlushTo(w.Nodes[1])
	w.Settle()
	w.ExpectKV("k", largeValue)
	w.Pass(time.Hour)
	w.ExpectKV("k", "")
}

func TestAnExpiryNeitherReadsNorRewritesALargeValue(t *testing.T) {
	for _, isClockRight := range []bool{true, false} {
		w := NewWorld(t, 2, PerHour(1))
		a, b := w.Nodes[0], w.Nodes[1]
		reads := b.CountReads(func(*replica.Options) {})
		live := b.Watch("", "")
		a.PutFor("k", strings.Repeat(largeValue, 50), time.Hour)
		w.Settle()
		live.Drain(w)
		token := live.Token(w.Now)
		reads.Bytes = 0
		written := 0
		tick := func() {
			for _, h := range w.Nodes {
				h.Tick(w.Now)
				written += h.Flush().Batch.Bytes()
				w.Settle()
			}
		}

		const jump = 2 * 3600
		w.Now.Wall += jump * 1000
		w.Now.Unproven = jump
		tick()
		resumed := b.Watch("", token)
		resumed.State["k"] = "old"
		for _, watcher := range []*Watcher{live, resumed} {
			watcher.Drain(w)
			if len(watcher.State) > 0 {
				t.Error("a watcher has missed the expiry")
			}
		}
		w.Now.Unproven = 0
		if !isClockRight {
			w.Now.Wall -= jump * 1000
		}
		tick()
		if max(reads.Bytes, written) > len(largeValue) {
			t.Errorf("the expiry has read %d bytes, and written %d", reads.Bytes, written)
		}
		reg, _, err := b.Registers.Get(keyvalue.Key("default", "k").Encode())
		if err != nil || reg.Deleted != isClockRight {
			t.Errorf("the clock was right: %v; the value is deleted: %v, %v", isClockRight, reg.Deleted, err)
		}
	}
}

func TestNoKindOfWritePilesUpBeforeAFullDisk(t *testing.T) {
	for name, write := range map[string]func(*keyvalue.Txn, string) error{
		"value": func(txn *keyvalue.Txn, key string) error { return txn.Set(key, []byte(largeValue), "", 0) },
		"member": func(txn *keyvalue.Txn, key string) error {
			_, err := txn.Add("set"+key, []string{largeValue}, 0)
			return err
		},
		"expiry": func(txn *keyvalue.Txn, key string) error {
			_, err := txn.Expire(key, txn.Now.Wall+1000)
			return err
		},
	} {
		const keys = 250
		w := NewWorld(t, 1, PerHour(1))
		h := w.Nodes[0]
		for i := range keys {
			h.Put(strconv.Itoa(i), largeValue)
		}
		h.Flush()
		h.Node.Store.SetFull(true)
		var err error
		for i := range keys {
			_, err = h.KV.Update(w.Now, "default", func(txn *keyvalue.Txn) error { return write(txn, strconv.Itoa(i)) })
		}
		if !errors.Is(err, storage.ErrFull) {
			t.Errorf("the last %s: %v", name, err)
		}
	}
}

func TestAValueBeyondTheBoundOfATransactionStaysRefused(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1))
	h := w.Nodes[0]
	h.Put("k", largeValue)
	h.Flush()
	h.Crash()
	txn := h.KV.Begin("default", func() crdt.Instant { return w.Now })
	defer txn.End()
	for txn.Set("filler", []byte(largeValue), "", 0) == nil {
		continue
	}
	_, _ = txn.Delete("k", func(keyvalue.Entry, bool) error { return errors.ErrUnsupported })
	for attempt := range 2 {
		if _, _, err := txn.Get("k"); !errors.Is(err, errkind.TooLarge) {
			t.Errorf("attempt %d: %v", attempt, err)
		}
	}
}

func TestSmallKeysDoNotKeepALargeValueOnAFullDisk(t *testing.T) {
	const small = 3000 // of which 1,024 may wait for a flush
	w := NewWorld(t, 1, PerHour(1))
	h := w.Nodes[0]
	for i := range small {
		h.PutFor(strconv.Itoa(i), "1", time.Minute)
	}
	h.PutFor("large", largeValue, 2*time.Minute)
	h.Flush()
	h.Configure(func(o *replica.Options) { o.WaitingBytes = 1 << 20 })
	stored := func() (values, bytes int) {
		err := h.Node.Store.Heads(string(crdt.SpaceKV), "", func(_ string, reg crdt.Register) bool {
			values += min(reg.Size(), 1)
			bytes += reg.Size()
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
		return values, bytes
	}
	h.Node.Store.SetFull(true)
	w.Pass(3 * time.Minute)
	h.Tick(w.Now)
	if values, bytes := stored(); values != small-1024 || bytes != values {
		t.Errorf("the full disk has %d values of %d bytes", values, bytes)
	}
	h.Node.Store.SetFull(false)
	for range 5 {
		h.Tick(w.Now)
		h.Flush()
	}
	if values, _ := stored(); values != 0 {
		t.Errorf("%d skipped values have not expired", values)
	}
}
