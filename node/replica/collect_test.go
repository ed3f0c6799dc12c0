package replica

import (
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/storage"
)

// Collection reads the disk without a lock. A register that was written since then must stay.
func TestCollectionKeepsARegisterThatWasWrittenAgain(t *testing.T) {
	w := newWorld(t, 1, perHour(1000))
	h := w.nodes[0]
	key := keyvalue.Key("default", "k").Encode()
	h.put("k", "old")
	h.flush()
	seen, _, err := h.register(key)
	if err != nil {
		t.Fatal(err)
	}
	h.put("k", "new")
	h.flush()
	drop := func(reg crdt.Register) {
		h.merge.Lock()
		defer h.merge.Unlock()
		if err := h.dropRegister(key, reg); err != nil {
			t.Fatal(err)
		}
	}
	drop(seen)
	h.flush()
	if got := h.read("k"); got != "new" {
		t.Errorf("%q under the key that was written again", got)
	}
	if seen, _, err = h.register(key); err != nil {
		t.Fatal(err)
	}
	drop(seen)
	h.flush()
	if got := h.read("k"); got != "" {
		t.Errorf("%q under the key that was dropped", got)
	}
}

// places returns the seqs in the index of a run on the disk of h.
func (h *host) places(of crdt.Origin) (seqs []uint64) {
	h.w.t.Helper()
	err := h.store.Index(of, 0, func(seq uint64, _ crdt.Kind, _ string) bool {
		seqs = append(seqs, seq)
		return true
	})
	if err != nil {
		h.w.t.Fatal(err)
	}
	return seqs
}

// A row that is collected during a flush leaves no entry in the index, even if the disk refuses
// that flush.
func TestRefusedFlushKeepsTheIndexOfCollectedRows(t *testing.T) {
	w := newWorld(t, 2, perHour(1000))
	a, b := w.nodes[0], w.nodes[1]
	a.take("x", 1)
	a.flushTo(b)
	b.flush()
	a.take("x", 1)
	a.flushTo(b)
	f := b.BeginFlush(w.now)
	key := appendCellKey(nil, crdt.KindBucket, crdt.BucketKey{Tenant: "default", Agent: "x"}.Encode())
	sh, hash := b.locate(key)
	sh.mu.Lock()
	c := sh.find(hash, key)
	c.slotOf(a.run).collected = true // as dropRows does
	b.markDirtyLocked(sh, c)
	sh.mu.Unlock()
	b.EndFlush(f, w.now, storage.ErrFull)
	b.flush()
	if left := b.places(a.run); len(left) != 0 {
		t.Errorf("the index lists the collected row under %v", left)
	}
}

// A run is not purged while a register that refers to it is on its way to disk.
func TestRunIsNotPurgedWhileARegisterArrives(t *testing.T) {
	w := newWorld(t, 1, perHour(1000))
	h := w.nodes[0]
	const over = crdt.Origin(99)
	h.merge.Lock()
	h.runs.load(crdt.Run{Origin: over, Node: 7, Started: 1, SealedAt: w.now.Wall}, true)
	err := h.joinRegister(w.now, keyvalue.Key("default", "k").Encode(), crdt.Register{Value: []byte("v"), Version: 5, Writer: 7, Origin: over, Seq: 3})
	h.merge.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	f := h.BeginFlush(w.now)
	if err := h.purgeRuns(w.now, map[crdt.Origin]bool{over: true}); err != nil {
		t.Fatal(err)
	}
	h.EndFlush(f, w.now, h.store.Commit(f.Batch, true))
	h.flush()
	if left := h.places(over); len(left) != 1 {
		t.Errorf("the index lists the register under %v, want one place", left)
	}
}

// An unknown run may have rows that another node has only in memory. Collecting it as empty would drop them everywhere.
func TestUnknownRunIsNotCollectedAsEmpty(t *testing.T) {
	w := newWorld(t, 3, perHour(100))
	a, gone, c := w.nodes[0], w.nodes[1], w.nodes[2]
	gone.flushTo(a, c) // that it is there
	gone.take("x", 5)
	gone.flushTo(c) // whose disk is full from now on
	w.nodes = []*host{a, c}
	if _, err := a.Forget(w.now, gone.id); err != nil {
		t.Fatal(err)
	}
	a.flushTo(c)
	for range 4 {
		w.pass(w.idle)
		ack := c.Ack(w.now)
		a.NoteAck(w.now, &ack)
		if _, err := a.Collect(w.now, 1000); err != nil {
			t.Fatal(err)
		}
		a.flushTo(c)
	}
	w.settle()
	for _, h := range w.nodes {
		if got := h.consumed("x"); got != 5 {
			t.Errorf("%s has counted %d of 5", h.id, got)
		}
	}
}
