package replication_test

import (
	"fmt"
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
		"a counter of another node":  func(a, _ *Host) { a.Incr("k", 1) },
		"a register of another node": func(a, _ *Host) { a.Put("k", "v") },
		"a caller that wants it":     func(_, b *Host) { b.Node.RequestFull() },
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

// Behind a load balancer, every bucket has changes of this node and rows of peers. The own change must be on disk at once, and the rows
// must not be there before their vector.
func TestOwnChangesAreStoredWithoutTheRowsThatWait(t *testing.T) {
	t.Parallel()
	w, a, b := Patient(t)
	a.Take("x", 2)
	a.FlushTo(b)
	w.Pass(2 * time.Second)
	b.Flush()
	for range 2 {
		a.Take("x", 5)
		a.FlushTo(b)
		b.Take("x", 3)
		if f := b.Flush(); f.Full {
			t.Fatal("the flush is a full one")
		}
	}
	if row, _ := stored(b, a.Node.Run); row.Consumed != 2*Token {
		t.Errorf("the row of the peer on disk: %+v, want that of the last full flush", row)
	}
	level := b.Level("x")
	b.Crash()
	if got := b.Consumed("x"); got != 2+6 {
		t.Errorf("consumed after the crash: %d, want 8", got)
	}
	b.Pull(a)
	if got, after := b.Consumed("x"), b.Level("x"); got != 18 || after != level {
		t.Errorf("after the pull: consumed %d and level %d, want 18 and %d", got, after, level)
	}
}

func TestAFullFlushStoresTheRowsOfABucketThatWasWrittenWithoutThem(t *testing.T) {
	t.Parallel()
	w, a, b := Patient(t)
	a.Take("x", 5)
	a.FlushTo(b)
	b.Take("x", 3)
	b.Flush()
	w.Pass(2 * time.Second)
	b.Flush()
	b.Crash()
	if got := b.Consumed("x"); got != 8 {
		t.Errorf("consumed after the crash: %d, want 8", got)
	}
}

// takeEach lets some agents take a token each at from, and sends their rows to another node.
func takeEach(from, to *Host, first, count int) {
	for i := range count {
		from.Take(fmt.Sprint("agent-", first+i), 1)
	}
	from.FlushTo(to)
}

func TestRowsOfIdleAgentsAreWrittenInSmallFlushes(t *testing.T) {
	t.Parallel()
	w, a, b := Patient(t)
	const perFlush = 300
	for flush := range 20 {
		takeEach(a, b, flush*perFlush, perFlush)
		w.Pass(100 * time.Millisecond)
		cells := 0
		b.Flush().Cells.Keys(func(crdt.Kind, string) { cells++ })
		if cells > 1000 {
			t.Fatalf("flush %d has %d cells", flush, cells)
		}
	}
}

func TestRowsOfBusyAgentsWaitUpToABound(t *testing.T) {
	t.Parallel()
	_, a, b := Patient(t)
	const few, many = 10_000, 17_000
	takeEach(a, b, 0, many)
	b.Flush()
	takeEach(a, b, 0, few)
	if b.Flush().Full {
		t.Errorf("the rows of %d busy agents have not waited", few)
	}
	takeEach(a, b, few, many-few)
	if !b.Flush().Full {
		t.Errorf("the rows of %d busy agents still wait", many)
	}
}

func TestManyDirtyCellsRequestAFlush(t *testing.T) {
	t.Parallel()
	a := NewWorld(t, 1, PerHour(1000)).Nodes[0]
	a.Flush()
	requests := a.Node.FlushRequests()
	for len(requests) > 0 {
		<-requests
	}
	for cells := 0; len(requests) == 0; cells++ {
		if cells > 1<<15 {
			t.Fatalf("%d cells wait for a flush", cells)
		}
		a.Take(fmt.Sprint("agent-", cells), 1)
	}
}
