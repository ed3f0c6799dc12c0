package keyvalue_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/errkind"
	. "github.com/openclaw/clawd/test/replicatest"
)

func add(key string, members ...string) func(*keyvalue.Txn) error {
	return func(t *keyvalue.Txn) error { return second(t.Add(key, members, 0)) }
}

func take(key string, members ...string) func(*keyvalue.Txn) error {
	return func(t *keyvalue.Txn) error { return second(t.Remove(key, members)) }
}

func expectMembers(w *World, key string, want ...string) {
	w.T.Helper()
	for _, h := range w.Nodes {
		if e, err := h.KV.Get(w.Now, "default", key); err != nil || !e.Set || !slices.Equal(e.Members, want) {
			w.T.Errorf("node %s: %s is %q (%v), want %q", h.ID, key, e.Members, err, want)
		}
	}
}

func TestSetsMerge(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	update(a, add("s", "z", "", "z", "y"))
	w.Pass(time.Millisecond)
	update(b, add("s", "x", "z"))
	w.Settle()
	expectMembers(w, "s", "z", "", "y", "x")
	update(a, add("s", "y"))
	w.Pass(time.Millisecond)
	update(b, take("s", "y", "z", "unknown"))
	w.Settle()
	expectMembers(w, "s", "", "y", "x")
	update(a, remove("s"))
	w.Pass(time.Millisecond)
	update(b, add("s", "after the deletion"))
	w.Settle()
	expectMembers(w, "s", "after the deletion")
	w.SameEverywhere()
}

func TestASetIsNoValueAndNoCounter(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Put("value", "1")
	h.Incr("counter", 1)
	update(h, add("set", "1"))
	put := func(t *keyvalue.Txn) error { _, _, err := t.Put("set", keyvalue.Write{}); return err }
	for i, change := range []func(*keyvalue.Txn) error{add("value", "x"), take("counter", "x"), count("set", 1), put} {
		if err := try(h, change); !errors.Is(err, keyvalue.ErrType) {
			t.Errorf("change %d: %v", i, err)
		}
	}
}

func TestBoundsOfASet(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	var many, large []string
	for i := range keyvalue.MaxMembers {
		many = append(many, fmt.Sprint(i))
	}
	for i := range keyvalue.MaxSetBytes / keyvalue.MaxMemberBytes {
		large = append(large, strings.Repeat(string(rune('a'+i)), keyvalue.MaxMemberBytes))
	}
	for key, members := range map[string][]string{"many": many, "large": large} {
		update(h, add(key, members...))
		h.Flush()
		if err := try(h, add(key, "one more")); !errors.Is(err, errkind.TooLarge) {
			t.Errorf("%s: %v", key, err)
		}
		update(h, add(key, members[1]))
		expectMembers(w, key, members...)
		update(h, take(key, members[0]))
		update(h, add(key, "one more"))
	}
	if err := try(h, add("new", large[0]+"!")); !errors.Is(err, errkind.TooLarge) {
		t.Errorf("a member above the bound: %v", err)
	}
}

func TestMembersCountAgainstTheQuotaUntilTheirSetEnds(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	tenant := bound(h, access.Quota{KVBytes: 1000})
	member := strings.Repeat("m", 600)
	update(h, add("s", member))
	if _, refused := errors.AsType[*access.BoundError](try(h, add("t", member))); !refused {
		t.Error("the quota does not bound members")
	}
	size, recount := tenant.KVBytes.Size(), h.NewQuotaRecount(tenant)
	h.Flush()
	if done, err := recount.Step(w.Now, 100); !done || err != nil || tenant.KVBytes.Size() != size {
		t.Errorf("a recount finds %d bytes, want %d (%v, %v)", tenant.KVBytes.Size(), size, done, err)
	}
	update(h, remove("s"))
	if size := tenant.KVBytes.Size(); size != 0 {
		t.Errorf("%d bytes are left", size)
	}
}

func TestNothingOfAnExpiredSetStays(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	update(w.Nodes[0], add("s", "x", "y"))
	expire(w.Nodes[1], "s", time.Minute)
	for _, pause := range []time.Duration{0, time.Hour, time.Hour, 30 * 24 * time.Hour} {
		w.Pass(pause)
		w.Settle()
		for _, h := range w.Nodes {
			h.Tick(w.Now)
			h.Flush()
			if _, err := h.Collect(w.Now, 100); err != nil {
				t.Fatal(err)
			}
			h.Flush()
		}
	}
	for _, h := range w.Nodes {
		err := h.Node.Store.Registers("", "", func(key string, _ crdt.Register) bool {
			t.Errorf("node %s keeps %q", h.ID, key)
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestAWatchBeginsWithTheContentAndFollowsSets(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	for i := range 12 {
		update(h, add(fmt.Sprint("s", i), strings.Repeat("m", keyvalue.MaxMemberBytes), "x")) // more than one batch
	}
	h.Put("deleted", "v")
	update(h, remove("deleted"))
	h.Flush()
	watch, members, synced := h.Watch("", ""), map[string]int{}, 0
	watch.Reset()
	drain := func() {
		for more := true; more; {
			b, err := watch.Next(w.Now)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range b.Changes {
				members[c.Entry.Key] = len(c.Entry.Members)
			}
			more = b.Ready == nil
			if b.Synced {
				synced++
				if len(members) != 12 {
					t.Errorf("the content is %v", members)
				}
			}
		}
	}
	drain()
	update(h, take("s3", "x"))
	h.Flush()
	drain()
	if synced != 1 || members["s3"] != 1 || members["s4"] != 2 {
		t.Errorf("synced %d times, with %v", synced, members)
	}
}
