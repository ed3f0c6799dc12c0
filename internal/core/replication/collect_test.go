package replication_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// Collection reads the disk without a lock. A register that was written since then must stay.
func TestCollectionKeepsARegisterThatWasWrittenAgain(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	key := keyvalue.Key("default", "k").Encode()
	h.Put("k", "old")
	h.Flush()
	seen, _, err := h.Registers.Get(key)
	if err != nil {
		t.Fatal(err)
	}
	h.Put("k", "new")
	h.Flush()
	drop := func(reg crdt.Register) {
		tx := h.Node.Begin(h.World.Now)
		defer tx.End()
		if err := h.Registers.Drop(tx, key, reg); err != nil {
			t.Fatal(err)
		}
	}
	drop(seen)
	h.Flush()
	if got := h.Read("k"); got != "new" {
		t.Errorf("%q under the key that was written again", got)
	}
	if seen, _, err = h.Registers.Get(key); err != nil {
		t.Fatal(err)
	}
	drop(seen)
	h.Flush()
	if got := h.Read("k"); got != "" {
		t.Errorf("%q under the key that was dropped", got)
	}
}

// places returns the seqs in the index of a run on the disk of h.
func places(h *Host, of crdt.Origin) (seqs []uint64) {
	h.World.T.Helper()
	err := h.Node.Store.Index(of, 0, func(seq uint64, _ crdt.Kind, _ string) bool {
		seqs = append(seqs, seq)
		return true
	})
	if err != nil {
		h.World.T.Fatal(err)
	}
	return seqs
}

// A row that is collected during a flush leaves no entry in the index, even if the disk refuses
// that flush.
func TestRefusedFlushKeepsTheIndexOfCollectedRows(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 1)
	a.FlushTo(b)
	b.Flush()
	a.Take("x", 1)
	a.FlushTo(b)
	f := b.Peers.BeginFlush(w.Now)
	all := func(crdt.Origin, *crdt.Row) bool { return true }
	if err := b.Buckets.Collector.DropRows(w.Now, crdt.KindBucket, crdt.BucketKey{Tenant: "default", Agent: "x"}.Encode(), all, all); err != nil {
		t.Fatal(err)
	}
	b.Peers.EndFlush(f, w.Now, storage.ErrFull)
	b.Flush()
	if left := places(b, a.Node.Run); len(left) != 0 {
		t.Errorf("the index lists the collected row under %v", left)
	}
}

// A run is not purged while a register that refers to it is on its way to disk.
func TestRunIsNotPurgedWhileARegisterArrives(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	const over = crdt.Origin(99)
	tx := h.Node.Begin(w.Now)
	h.Peers.LoadRun(crdt.Run{Origin: over, Node: 7, Started: 1, SealedAt: w.Now.Wall}, true)
	err := h.Registers.Join(tx, keyvalue.Key("default", "k").Encode(), crdt.Register{Value: []byte("v"), Version: 5, Writer: 7, Origin: over, Seq: 3})
	tx.End()
	if err != nil {
		t.Fatal(err)
	}
	f := h.Peers.BeginFlush(w.Now)
	if err := h.Peers.PurgeRuns(w.Now, map[crdt.Origin]bool{over: true}); err != nil {
		t.Fatal(err)
	}
	h.Peers.EndFlush(f, w.Now, h.Node.Store.Commit(f.Batch, true))
	h.Flush()
	if left := places(h, over); len(left) != 1 {
		t.Errorf("the index lists the register under %v, want one place", left)
	}
}

// An unknown run may have rows that another node has only in memory. Collecting it as empty would drop them everywhere.
func TestUnknownRunIsNotCollectedAsEmpty(t *testing.T) {
	w := NewWorld(t, 3, PerHour(100))
	a, gone, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	gone.FlushTo(a, c) // that it is there
	gone.Take("x", 5)
	gone.FlushTo(c) // whose disk is full from now on
	w.Nodes = []*Host{a, c}
	if _, err := a.Peers.Forget(w.Now, gone.ID); err != nil {
		t.Fatal(err)
	}
	a.FlushTo(c)
	for range 4 {
		w.Pass(w.Idle)
		ack := c.Peers.Ack(w.Now)
		a.Peers.NoteAck(w.Now, &ack)
		if _, err := a.Collect(w.Now, 1000); err != nil {
			t.Fatal(err)
		}
		a.FlushTo(c)
	}
	w.Settle()
	for _, h := range w.Nodes {
		if got := h.Consumed("x"); got != 5 {
			t.Errorf("%s has counted %d of 5", h.ID, got)
		}
	}
}

func TestARestoredNodeNoticesThatItMissedACollectedRun(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 1)
	w.Settle()
	backup := b.Disk.Clone()
	a.Take("x", 1)
	w.Settle()
	a.Crash()
	for range 4 {
		w.Pass(25 * time.Hour)
		w.Settle()
		if _, err := a.Collect(w.Now, 100); err != nil {
			t.Fatal(err)
		}
	}
	w.Settle()
	if isTooOld(t, b, a, false) {
		t.Error("a node that has all rows reports that it has missed some")
	}
	b.Disk = backup
	b.Crash()
	w.Settle()
	if b.Consumed("x") != 1 || !isTooOld(t, b, a, false) {
		t.Errorf("the restored node counts %d of 2 tokens, and reports %+v", b.Consumed("x"), b.Peers.Stats())
	}
}

// A lost deletion can hide a version of a row from a node, which then collects the row although its run continues it.
func TestANodeNoticesThatARowContinuesOneThatItHasCollected(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 5)
	a.Take("idle", 5)
	w.Settle()
	for range 4 {
		w.Pass(25 * time.Hour)
		w.Settle()
		if _, err := b.Collect(w.Now, 100); err != nil {
			t.Fatal(err)
		}
	}
	a.Take("idle", 1)
	a.FlushTo(b)
	if b.Buckets.Stats(w.Now).Collected != 2 || b.Buckets.Stats(w.Now).Recounted != 0 {
		t.Fatalf("after a new generation of a collected row: %+v", b.Buckets.Stats(w.Now))
	}
	a.Take("x", 1)
	page := a.Flush().Pages[0]
	page.Entries[0].Row.Birth = 1
	a.Push(b, page)
	if b.Buckets.Stats(w.Now).Recounted != 1 {
		t.Errorf("after a row of the collected generation: %+v", b.Buckets.Stats(w.Now))
	}
}

func TestTheWalkReadsOldBillsOnce(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	walk := func() {
		if stats, err := a.Peers.CollectCells(w.Now, 1000); err != nil || !stats.Finished || stats.Looked == 0 {
			t.Fatalf("the walk has ended with %+v, %v", stats, err)
		}
	}
	a.Bill(w.Event("old"))
	for range 4 { // until the sums have no rows
		a.Flush()
		w.Pass(24 * time.Hour)
		a.Flush()
		walk()
	}
	a.Flush()
	reads := a.CountReads(func(*replica.Options) {})
	reads.Bytes = 0
	if err := a.Node.Store.Cells(crdt.KindUsage, "", "", func(string, *storage.Cell) bool { return true }); err != nil {
		t.Fatal(err)
	}
	once := reads.Bytes
	walk()
	if read := reads.Bytes - once; read != once {
		t.Errorf("the walk has read %d bytes of bills that have %d", read, once)
	}
}
