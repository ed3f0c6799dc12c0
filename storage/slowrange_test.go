package storage

import (
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

func TestAPolledQueueLosesItsDeletedKeys(t *testing.T) {
	s, err := OpenPebble(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	const jobs, queue = 10_000, string(crdt.SpaceKV) + "job/"
	var b Batch
	for i := range jobs {
		b.PutRegister(fmt.Sprint(queue, i), crdt.Register{Version: 1, Writer: 1, Origin: 1, Seq: 1})
		b.DeleteRegister(fmt.Sprint(queue, i))
	}
	slow := &s.engine.(*bufferedEngine).engine.(*pebbleEngine).slow
	poll := func() (skipped int64) {
		before := slow.skipped
		err = errors.Join(err, s.Heads(queue, "", func(string, crdt.Register) bool { return false }))
		skipped = slow.skipped - before
		err = errors.Join(err, s.CompactSlowRange(t.Context()))
		return skipped
	}
	err = s.Commit(&b, true)
	if first, second := poll(), poll(); first < jobs || second < jobs {
		t.Fatalf("the first polls pass over %d and %d keys", first, second)
	}
	for range 2 * skippedPerCompaction / jobs {
		poll()
	}
	if skipped := poll(); skipped != 0 || err != nil {
		t.Errorf("the last poll passes over %d keys: %v", skipped, err)
	}
}

// Each changed row deletes an old entry of the index, so the tombstones are spread over all of it.
func TestTombstonesInTheIndexDoNotRewriteIt(t *testing.T) {
	t.Parallel()
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	db := pebbleOf(s).db
	const rows, changed = 50_000, 5000
	write := func(fill func(*Batch)) {
		b := NewBatch()
		fill(b)
		if err := errors.Join(pebbleOf(s).Apply(b, false), db.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	write(func(b *Batch) {
		for seq := range uint64(rows) {
			b.PutIndex(1, seq, crdt.KindBucket, fmt.Sprint("agent-", seq))
		}
	})
	if err := db.Compact(t.Context(), []byte(indexSpace), prefixEnd([]byte(indexSpace)), false); err != nil {
		t.Fatal(err)
	}
	for round := range uint64(3) {
		write(func(b *Batch) {
			for i := range uint64(changed) {
				b.DeleteIndex(1, i*(rows/changed)+round)
			}
		})
		// Pebble chooses such compactions when it has read the statistics of a new table.
		for m := db.Metrics(); m.Table.PendingStatsCollectionCount > 0 || m.Compact.NumInProgress > 0; m = db.Metrics() {
			runtime.Gosched()
		}
	}
	if n := db.Metrics().Compact.TombstoneDensityCount; n > 0 {
		t.Errorf("%d compactions have rewritten the index", n)
	}
}

func TestSlowScansOfTheIndexCountTowardsACompaction(t *testing.T) {
	t.Parallel()
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	const deleted = 5000
	b := NewBatch()
	for seq := range uint64(deleted) {
		b.DeleteIndex(1, seq+1)
	}
	errWrite := pebbleOf(s).Apply(b, false)
	errScan := s.Index(1, 0, func(uint64, crdt.Kind, string) bool { return true })
	if skipped := pebbleOf(s).slow.skipped; skipped < deleted || errWrite != nil || errScan != nil {
		t.Errorf("the scan has passed over %d keys: %v, %v", skipped, errWrite, errScan)
	}
}
