package register_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// valueBytes is the size of the values on disk.
func valueBytes(h *Host) (bytes int) {
	h.World.T.Helper()
	if err := h.Node.Store.Registers("", "", func(_ string, reg crdt.Register) bool { bytes += len(reg.Value); return true }); err != nil {
		h.World.T.Fatal(err)
	}
	return bytes
}

// An expired value leaves the disk of every node, and watchers hear of it.
func TestAnExpiredValueLeavesTheDisk(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	streams := []*Watcher{a.Watch("", ""), b.Watch("", "")}
	a.PutFor("short", strings.Repeat("v", 1000), time.Minute)
	a.Put("lasting", "w")
	w.Settle()
	for _, s := range streams {
		s.Drain(w)
		if len(s.State) != 2 {
			t.Fatalf("a watcher knows %v", s.State)
		}
	}
	w.Pass(time.Minute)
	for i, h := range w.Nodes {
		h.Tick(w.Now)
		h.Flush()
		if n := valueBytes(h); n != 1 {
			t.Errorf("node %d stores %d bytes of values, want 1", i, n)
		}
		streams[i].Drain(w)
		if want := map[string]string{"lasting": "w"}; !maps.Equal(streams[i].State, want) {
			t.Errorf("a watcher of node %d knows %v, want %v", i, streams[i].State, want)
		}
	}
	w.Settle()
	w.SameEverywhere()
}

// A write from before the expiry may arrive after it, and wins as it would have.
func TestLateWriteWinsAgainstAnExpiry(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.PutFor("k", "short", time.Minute)
	w.Settle()
	w.Pass(time.Second)
	b.Put("k", "late") // a hears of it only after the expiry
	w.Pass(time.Minute)
	a.Tick(w.Now)
	a.Flush()
	w.Settle()
	w.ExpectKV("k", "late")
}

// What was counted under a key since its value expired stays, for watchers too.
func TestExpiryKeepsALaterCounter(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	s := a.Watch("", "")
	a.PutFor("k", "v", time.Minute)
	w.Pass(time.Minute)
	a.Incr("k", 3)
	a.Flush()
	a.Tick(w.Now)
	a.Flush()
	s.Drain(w)
	w.ExpectKV("k", "#3")
	if s.State["k"] != "#3" {
		t.Errorf("a watcher knows %v", s.State)
	}
}

// Values of an earlier run expire at the same tick as others would, without a walk.
func TestValuesExpireAfterARestart(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	a.PutFor("before", "1", time.Minute)
	a.PutFor("after", "22", time.Hour)
	a.Flush()
	w.Pass(time.Minute)
	a.Crash()
	for _, want := range []int{2, 0} {
		a.Tick(w.Now)
		a.Flush()
		if n := valueBytes(a); n != want {
			t.Errorf("%d bytes of values are left, want %d", n, want)
		}
		w.Pass(time.Hour)
	}
}

func timers(h *Host) (count int) {
	h.World.T.Helper()
	if err := h.Node.Store.Timers(storage.Timer{}, math.MaxInt64, func(storage.Timer) bool { count++; return true }); err != nil {
		h.World.T.Fatal(err)
	}
	return count
}

func TestSlidingSessionsKeepNoValueFromExpiring(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	const sessions = 100
	for i := range 270_000 {
		a.PutFor(fmt.Sprint("session", i%sessions), "", 24*time.Hour)
		if i%10_000 == 0 {
			a.Flush()
			w.Pass(time.Second)
		}
	}
	for i := range 3000 {
		a.PutFor(fmt.Sprint("k", i), "v", time.Minute)
	}
	a.Flush()
	w.Pass(time.Minute)
	a.Tick(w.Now)
	a.Flush()
	if valueBytes(a) != 0 || timers(a) != sessions {
		t.Errorf("%d values and %d timers are left, want 0 and %d", valueBytes(a), timers(a), sessions)
	}
}

// An earlier release writes no timers, also between two starts of this one.
func TestValuesOfAnEarlierReleaseExpire(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	var b storage.Batch
	for i := range 30_000 {
		key := fmt.Sprint("k", i)
		a.PutFor(key, "v", time.Minute)
		b.DeleteTimer(storage.Timer{At: w.Now.Wall + 60_000, Key: keyvalue.Key("default", key).Encode()})
	}
	a.Flush()
	b.PutCurrentRun(crdt.Run{Origin: 4711, Node: a.Node.ID})
	if err := a.Node.Store.Commit(&b, true); err != nil || timers(a) != 0 {
		t.Fatalf("%d timers are left: %v", timers(a), err)
	}
	a.Crash()
	a.Tick(w.Now)
	a.Flush()
	a.Crash() // in the middle of the backfill
	w.Pass(time.Minute)
	for range 3 {
		a.Tick(w.Now)
		a.Flush()
	}
	if valueBytes(a) != 0 || timers(a) != 0 {
		t.Errorf("%d values and %d timers are left", valueBytes(a), timers(a))
	}
}

func TestADoubtfulClockDelaysOnlyTheDeletion(t *testing.T) {
	for _, isDiskLow := range []bool{false, true} {
		w := NewWorld(t, 1, PerHour(1000))
		a := w.Nodes[0]
		a.Node.Store.SetLow(isDiskLow)
		s := a.Watch("", "")
		a.PutFor("evening", "v", 10*time.Hour)
		a.Flush()
		s.Drain(w)
		w.Pass(10 * time.Hour)
		w.Now.Unproven = 10 * 3600
		a.Tick(w.Now)
		a.Flush()
		s.Drain(w)
		if len(s.State) != 0 || valueBytes(a) != 1 {
			t.Errorf("the watcher knows %v, and %d bytes are stored", s.State, valueBytes(a))
		}
		w.Now.Unproven = 0
		a.Tick(w.Now)
		a.Flush()
		if valueBytes(a) != 0 {
			t.Error("the value stays although the doubt has ended")
		}
	}
}

// A node whose clock is a day ahead does not show a value that has expired by that clock, but
// still sends it: a node that learns of it there reads it.
func TestAClockThatIsAheadSendsLiveValues(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	a.PutFor("k", "v", time.Hour)
	a.FlushTo(b)
	b.Pull(a)
	ahead := w.Now
	ahead.Wall += (24 * time.Hour).Milliseconds()
	if _, err := b.KV.Get(ahead, "default", "k"); !errors.Is(err, errkind.NotFound) {
		t.Errorf("expected an expired key, got %v", err)
	}
	b.Tick(ahead)
	if _, err := b.Collect(ahead, 1000); err != nil {
		t.Fatal(err)
	}
	b.Flush()
	c.Pull(b)
	if got := c.Read("k"); got != "v" {
		t.Errorf("the third node reads %q", got)
	}
	w.Pass(time.Hour)
	ahead.Wall, ahead.Mono = ahead.Wall+time.Hour.Milliseconds(), w.Now.Mono
	b.Tick(ahead)
	b.Flush()
	if n := valueBytes(b); n != 0 {
		t.Errorf("%d bytes are left after the expiry", n)
	}
}

// Versions that go by their own clock alone send tombstones of live values. They take no
// value from a node that has it.
func TestATombstoneOfALiveValueDeletesNothing(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	a.PutFor("k", "v", time.Hour)
	key := keyvalue.Key("default", "k")
	value, _, err := a.Registers.Get(key.Encode())
	if err != nil {
		t.Fatal(err)
	}
	for _, in := range []crdt.Register{register.TombstoneOf(value), value} {
		tx := a.Node.Begin(w.Now)
		err := a.Registers.Join(tx, key.Encode(), in)
		tx.End()
		if err != nil {
			t.Fatal(err)
		}
		w.ExpectKV("k", "v")
	}
}
