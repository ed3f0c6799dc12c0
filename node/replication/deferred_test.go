package replication_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// stored returns x's row of another node's run on the disk of h.
func stored(h *Host, of crdt.Origin) (row crdt.Row, vector uint64) {
	h.World.T.Helper()
	var rec storage.Cell
	if _, err := h.Node.Store.Cell(crdt.KindBucket, crdt.BucketKey{Tenant: "default", Agent: "x"}.Encode(), &rec); err != nil {
		h.World.T.Fatal(err)
	}
	if s := rec.Slot(of); s != nil {
		row = *s
	}
	vectors, err := h.Node.Store.Vectors()
	if err != nil {
		h.World.T.Fatal(err)
	}
	return row, vectors[of].Seq
}

func TestRowsOfPeersAreDeferredUntilAFullFlush(t *testing.T) {
	t.Parallel()
	w, a, b := Patient(t)
	a.Take("x", 5)
	a.FlushTo(b)
	b.Take("own", 1)
	if f := b.Flush(); f.Full {
		t.Error("a flush is whole before its time")
	}
	if row, vector := stored(b, a.Node.Run); row.Consumed != 0 || vector != 0 {
		t.Errorf("on disk before a whole flush: %+v, vector %d", row, vector)
	}
	if seq := b.Peers.Ack(w.Now).Durable[a.Node.Run]; seq != 0 {
		t.Errorf("what waits is acknowledged: %d", seq)
	}
	w.Pass(2 * time.Second)
	if f := b.Flush(); !f.Full {
		t.Error("no whole flush in time")
	}
	if row, vector := stored(b, a.Node.Run); row.Consumed != 5*Token || vector == 0 {
		t.Errorf("on disk after a whole flush: %+v, vector %d", row, vector)
	}
	if seq := b.Peers.Ack(w.Now).Durable[a.Node.Run]; seq == 0 {
		t.Error("what is on disk is not acknowledged")
	}
}

// A crash loses deferred rows and their vectors together, but no own rows.
func TestPullRestoresDeferredRowsAfterACrash(t *testing.T) {
	t.Parallel()
	_, a, b := Patient(t)
	a.Take("x", 5)
	a.FlushTo(b)
	b.Take("y", 3)
	b.Flush()
	b.Crash()
	if got := b.Consumed("x"); got != 0 {
		t.Errorf("x after the crash: %d", got)
	}
	b.Pull(a)
	if x, y := b.Consumed("x"), b.Consumed("y"); x != 5 || y != 3 {
		t.Errorf("after the pull: x %d, y %d", x, y)
	}
}

// Only rows of buckets that peers serve are deferred.
func TestChangesThatNeedAFullFlush(t *testing.T) {
	t.Parallel()
	for name, news := range map[string]func(a, b *Host){
		"own consumption of the same bucket": func(_, b *Host) { b.Take("x", 1) },
		"a counter of another node":          func(a, _ *Host) { a.Incr("k", 1) },
		"a register of another node":         func(a, _ *Host) { a.Put("k", "v") },
		"a caller that wants it":             func(_, b *Host) { b.Node.RequestFull() },
	} {
		w, a, b := Patient(t)
		a.Take("x", 5)
		a.FlushTo(b)
		news(a, b)
		a.FlushTo(b)
		w.Pass(time.Millisecond)
		if f := b.Flush(); !f.Full {
			t.Errorf("%s: not whole", name)
		}
		if row, vector := stored(b, a.Node.Run); row.Consumed != 5*Token || vector == 0 {
			t.Errorf("%s: on disk %+v, vector %d", name, row, vector)
		}
	}
}

// If the disk refuses a full flush, the next one is a full flush, too.
func TestRefusedFullFlushIsRepeated(t *testing.T) {
	t.Parallel()
	w, a, b := Patient(t)
	a.Take("x", 5)
	a.FlushTo(b)
	w.Pass(2 * time.Second)
	f := b.Peers.BeginFlush(w.Now)
	b.Peers.EndFlush(f, w.Now, storage.ErrFull)
	if f := b.Flush(); !f.Full {
		t.Error("the flush after a refused whole one is not whole")
	}
	if row, vector := stored(b, a.Node.Run); row.Consumed != 5*Token || vector == 0 {
		t.Errorf("on disk: %+v, vector %d", row, vector)
	}
}
