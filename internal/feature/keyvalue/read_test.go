package keyvalue_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// interruptedDisk calls a function once, right after the lookup of the register of the key "k".
type interruptedDisk struct {
	storage.Engine
	then func()
}

func (d *interruptedDisk) Get(key, buf []byte) ([]byte, bool, error) {
	value, found, err := d.Engine.Get(key, buf)
	if then := d.then; then != nil && bytes.HasPrefix(key, []byte("r/k")) {
		d.then = nil
		then()
	}
	return value, found, err
}

func beginWindow(h *Host) {
	must(h.World.T, second(h.KV.Update(h.World.Now, "default", func(t *keyvalue.Txn) error {
		return second(t.IncrementFor("k", 1, time.Hour))
	})))
}

func expectNoEndlessWindow(h *Host) {
	h.World.T.Helper()
	if e, found, err := h.KV.Read(h.World.Now, "default", "k", nil); err != nil || found && e.ExpiresAt == 0 {
		h.World.T.Errorf("the counter has no expiry: %+v, %v", e, err)
	}
}

func TestAMergeBetweenTheReadsOfACounterHidesNoExpiry(t *testing.T) {
	inTransaction := func(h *Host) {
		must(t, second(h.KV.Update(h.World.Now, "default", func(txn *keyvalue.Txn) error {
			e, found, err := txn.Get("k")
			if found && e.ExpiresAt == 0 {
				t.Error("a transaction sees the counter without its expiry")
			}
			return err
		})))
	}
	for _, read := range []func(*Host){expectNoEndlessWindow, inTransaction} {
		w := NewWorld(t, 2, PerHour(1000))
		a, b := w.Nodes[0], w.Nodes[1]
		disk := &interruptedDisk{Engine: b.Disk}
		store, err := storage.New(disk)
		must(t, err)
		b.Configure(func(o *replica.Options) { o.Store = store })
		beginWindow(a)
		disk.then = func() {
			w.Settle()
			b.Tick(w.Now)
		}
		read(b)
		if disk.then != nil {
			t.Fatal("the read was not interrupted")
		}
	}
}

func TestTheRowOfASecondPeerBringsTheExpiry(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	beginWindow(a)
	a.FlushTo(b)
	b.Incr("k", 1)
	b.FlushTo(c)
	expectNoEndlessWindow(c)
	w.Settle()
	w.ExpectKV("k", "#2")
}

// pullByPage pulls one entry at a time, and calls check after each.
func pullByPage(h, from *Host, check func(*Host)) {
	now := h.World.Now
	from.Flush()
	must(h.World.T, from.Peers.AnswerPull(now, h.Peers.PullRequest(now), func(p *antientropy.Page) error {
		defer check(h)
		return h.Peers.MergePulled(now, p)
	}))
}

func TestPartsInSeveralPagesShowAStateThatExisted(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Configure(func(o *replica.Options) { o.PageRows = 1 })
	a.Put("number", "7")
	beginWindow(a)
	a.Flush()
	extend := func(t *keyvalue.Txn) error { return second(t.Expire("k", w.Now.Wall+5000)) }
	must(t, second(a.KV.Update(w.Now, "default", extend))) // now the row precedes the reference
	pullByPage(b, a, expectNoEndlessWindow)
	w.ExpectKV("k", "#1")

	must(t, second(a.KV.Update(w.Now, "default", count("number", 1))))
	pullByPage(b, a, func(h *Host) {
		if got := h.Read("number"); got != "7" && got != "#7" && got != "#8" {
			t.Errorf("a number that becomes a counter reads %q", got)
		}
	})
}

func TestACancelledExpiryOfALaterKeySparesAnEarlierCounter(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	b.Configure(func(o *replica.Options) { o.PageRows = 1 })
	a.Incr("k", 1)
	update(b, func(t *keyvalue.Txn) error { return t.Set("k", []byte("brief"), "", w.Now.Wall+1000) })
	w.Pass(2 * time.Second)
	expire(b, "k", time.Hour)
	b.Incr("k", 1) // cancels the expiry, which has found no key
	b.Flush()
	// After another write, the cancellation precedes the key in a pull.
	update(b, func(t *keyvalue.Txn) error { return t.Set("k", []byte("last"), "", 0) })
	pullByPage(a, b, func(h *Host) {
		if e, _, err := h.KV.Read(w.Now, "default", "k", nil); err != nil || e.ExpiresAt != 0 {
			t.Errorf("a permanent key reads %+v, %v", e, err)
		}
	})
}
