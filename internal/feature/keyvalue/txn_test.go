package keyvalue_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
	. "github.com/openclaw/clawd/test/replicatest"
)

func remove(key string) func(*keyvalue.Txn) error {
	return func(t *keyvalue.Txn) error { return second(t.Delete(key, nil)) }
}

// create is SET key value EX 60 NX.
func create(key, value string) func(*keyvalue.Txn) error {
	return func(t *keyvalue.Txn) error {
		if _, found, err := t.Get(key); found || err != nil {
			return err
		}
		return t.Set(key, []byte(value), "", t.Now.Wall+60_000)
	}
}

func expectExpiry(w *World, key string, want int64) {
	w.T.Helper()
	for _, h := range w.Nodes {
		if e, err := h.KV.Get(w.Now, "default", key); err != nil || e.ExpiresAt != want {
			w.T.Errorf("node %s: %s expires at %d (%v), want %d", h.ID, key, e.ExpiresAt, err, want)
		}
	}
}

func TestAnExpiryAppliesToAWriteThatArrivesLater(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Put("replaced", "old")
	w.Settle()
	w.Pass(time.Millisecond)
	a.Put("replaced", "new")
	a.Put("new", "new")
	a.Incr("counter", 1)
	update(a, add("set", "x"))
	w.Pass(time.Millisecond)
	keys := []string{"replaced", "new", "counter", "set"}
	for _, key := range keys {
		expire(b, key, time.Minute)
	}
	w.Settle()
	w.ExpectKV("replaced", "new")
	for _, key := range keys {
		expectExpiry(w, key, w.Now.Wall+60_000)
	}
	w.SameEverywhere()
}

func TestADeletionAppliesToAKeyThatArrivesLater(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Put("value", "v")
	a.Incr("counter", 1)
	update(a, add("set", "x"))
	w.Pass(time.Millisecond)
	for _, key := range []string{"value", "counter", "set"} {
		if wait, err := b.KV.Delete(w.Now, "default", key, nil); !errors.Is(err, errkind.NotFound) || wait.None() {
			t.Errorf("%s: %v, %v", key, wait, err)
		}
	}
	w.Settle()
	for _, h := range w.Nodes {
		if list, _, err := h.KV.List(w.Now, "default", keyvalue.Page{Limit: 10}); len(list) > 0 || err != nil {
			t.Errorf("node %s has %+v, %v", h.ID, list, err)
		}
	}
}

func TestRecordsAboutUnknownKeysCountAgainstTheQuota(t *testing.T) {
	for name, change := range map[string]func(*keyvalue.Txn, string) (bool, error){
		"deletion": func(t *keyvalue.Txn, key string) (bool, error) { return t.Delete(key, nil) },
		"expiry":   func(t *keyvalue.Txn, key string) (bool, error) { return t.Expire(key, t.Now.Wall+1000) },
	} {
		w := NewWorld(t, 2, PerHour(1000))
		h := w.Nodes[0]
		bound(h, access.Quota{MergeShare: 10})
		var err error
		for i := 0; i < 1000 && err == nil; i++ {
			err = try(h, func(t *keyvalue.Txn) error { return second(change(t, fmt.Sprint(i))) })
		}
		if _, refused := errors.AsType[*access.BoundError](err); !refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The sides of a partition begin each window on their own, and still count together afterwards.
func TestWindowsKeepTheirIdentityInAPartition(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	for range 3 {
		w.Pass(time.Minute)
		for _, h := range w.Nodes {
			w.Pass(time.Millisecond)
			update(h, func(t *keyvalue.Txn) error { return second(t.IncrementFor("k", 2, 50*time.Second)) })
		}
	}
	w.Settle()
	w.ExpectKV("k", "#6")
}

func TestTheFirstNumberOfAWindowCountsOnce(t *testing.T) {
	for first, want := range map[string]string{"0": "#-3", "100": "#97"} {
		w := NewWorld(t, 3, PerHour(1000))
		for range 3 {
			for _, h := range w.Nodes {
				update(h, create("k", first))
				h.Flush()
				update(h, count("k", -1))
				w.Pass(time.Millisecond)
			}
			w.Settle()
			w.ExpectKV("k", want)
			w.Pass(time.Minute)
		}
	}
}

func TestAWindowSurvivesAnEarlierDeletionThatArrivesLater(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	update(w.Nodes[0], remove("k"))
	w.Pass(time.Millisecond)
	update(w.Nodes[1], create("k", "7"))
	w.Settle()
	w.ExpectKV("k", "#7")
	w.SameEverywhere()
}

func TestANodeThatMissedAnExtensionKeepsCountsAndMembers(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	a.Incr("counter", 5)
	update(a, add("set", "x"))
	expire(a, "counter", time.Minute)
	expire(a, "set", time.Minute)
	w.Settle()
	expire(a, "counter", 0)
	expire(a, "set", 0)
	w.Pass(time.Hour)
	c.FlushTo(b)
	for range 2 {
		b.Tick(w.Now)
		b.Flush()
		if _, err := b.Collect(w.Now, 100); err != nil {
			t.Fatal(err)
		}
	}
	w.Settle()
	w.ExpectKV("counter", "#5")
	expectMembers(w, "set", "x")
}

func TestATransactionAppliesAllOrNothing(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Put("a", "5")
	h.Incr("b", 1)
	h.Put("c", "text")
	steps := func(t *keyvalue.Txn) error {
		return errors.Join(count("a", 2)(t), t.Set("b", []byte("v"), "", 0), remove("c")(t), count("c", 3)(t), count("d", 4)(t))
	}
	expect := func(want ...string) {
		t.Helper()
		for i, key := range []string{"a", "b", "c", "d"} {
			w.ExpectKV(key, want[i])
		}
	}
	if err := try(h, func(t *keyvalue.Txn) error { return errors.Join(steps(t), count("b", 1)(t)) }); !errors.Is(err, keyvalue.ErrType) {
		t.Fatal(err)
	}
	expect("5", "#1", "text", "")
	update(h, steps)
	expect("#7", "v", "#3", "#4")
	h.Flush()
	h.Crash()
	expect("#7", "v", "#3", "#4")
	if n := countersOnDisk(h); n != 3 {
		t.Errorf("%d counters are on disk, want 3", n)
	}
}

func TestAnOpenTransactionBlocksNeitherOtherTenantsNorMerges(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	update(a, func(txn *keyvalue.Txn) error {
		if err := errors.Join(txn.Set("k", []byte("earlier"), "", 0), count("n", 1)(txn)); err != nil {
			return err
		}
		w.Pass(time.Millisecond)
		b.Put("k", "later")
		update(b, remove("n"))
		w.Settle()
		_, _, _, err := a.KV.Put(w.Now, "other", "k", keyvalue.Write{})
		return err
	})
	w.Settle()
	w.ExpectKV("k", "later")
	w.ExpectKV("n", "")
	w.SameEverywhere()
}

func TestBoundsOfATransaction(t *testing.T) {
	h := NewWorld(t, 1, PerHour(1000)).Nodes[0]
	for size, most := range map[int]int{0: keyvalue.MaxTxnKeys, crdt.MaxValueBytes: keyvalue.MaxTxnBytes / crdt.MaxValueBytes} {
		written, value := 0, make([]byte, size)
		err := try(h, func(t *keyvalue.Txn) error {
			for ; ; written++ {
				if err := t.Set(fmt.Sprint(written), value, "", 0); err != nil {
					return err
				}
			}
		})
		if !errors.Is(err, errkind.TooLarge) || written != most || h.Read("0") != "" {
			t.Errorf("values of %d bytes: %v after %d, want an error after %d", size, err, written, most)
		}
	}
}

func TestDeletionByPrefix(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	for i := range keyvalue.MaxPrefixKeys - 1 {
		h.Put(fmt.Sprint("p/", i), strings.Repeat("v", 2000)) // more than MaxTxnBytes together
	}
	h.Incr("p/counter", 1)
	update(h, add("p/set", "x"))
	h.Put("q", "stays")
	h.Flush()
	for _, step := range []struct {
		limit, deleted int
		more           bool
		err            error
	}{{0, 0, false, errkind.TooLarge}, {1, 1, true, nil}, {0, keyvalue.MaxPrefixKeys, false, nil}, {0, 0, false, nil}} {
		err := try(h, func(txn *keyvalue.Txn) error {
			deleted, more, err := txn.DeletePrefix("p/", step.limit)
			if deleted != step.deleted || more != step.more {
				t.Errorf("%+v: deleted %d, more %v", step, deleted, more)
			}
			return err
		})
		if !errors.Is(err, step.err) {
			t.Errorf("%+v: %v", step, err)
		}
	}
	w.ExpectKV("q", "stays")
}

func TestAnIncrementThatTwoNodesExecuteWithOneKeyCountsOnce(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	for _, h := range w.Nodes {
		txn := h.KV.Begin("default", func() crdt.Instant { return w.Now })
		err := errors.Join(second(txn.Increment("n", 5)), second(h.Calls.Commit(txn, &replica.Once{Tenant: "default", Key: "once"}, []byte("5"))))
		txn.End()
		if err != nil {
			t.Fatal(err)
		}
		h.Flush()
		h.Crash()
	}
	w.Settle()
	w.ExpectKV("n", "#5")
}

// bound gives the default tenant a quota on a node.
func bound(h *Host, q access.Quota) *access.Tenant {
	h.Guard = access.NewGuard(access.Options{})
	if err := h.Guard.LearnTenant("default", access.TenantRecord{Quota: q}.Encode(), false); err != nil {
		h.World.T.Fatal(err)
	}
	tenant, _ := h.Guard.Tenant("default")
	return tenant
}

// Peers could not decode a claim above the size of a register.
func TestAClaimThatIsTooLargeHasNoEffect(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	txn := h.KV.Begin("default", func() crdt.Instant { return w.Now })
	defer txn.End()
	for i := range 1024 {
		if _, err := txn.Increment(fmt.Sprintf("%01024d", i), 1); err != nil {
			t.Fatal(err)
		}
	}
	_, err := h.Calls.Commit(txn, &replica.Once{Tenant: "default", Key: "once"}, nil)
	if !errors.Is(err, errkind.TooLarge) || h.Read(fmt.Sprintf("%01024d", 0)) != "" {
		t.Errorf("the batch has counted: %v", err)
	}
}
