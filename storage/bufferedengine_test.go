package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/openclaw/clawd/crdt"
)

func mustBuffer(t testing.TB, e Engine) *bufferedEngine {
	t.Helper()
	f, err := newBufferedEngine(e, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	smallBuffer(f)
	return f
}

// An engine with a write buffer shows the same data as the engine alone, whatever is drained,
// rejected or lost in a crash meanwhile. The same holds for snapshots taken in between.
func TestWriteBufferIsTransparent(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorkload(t, rapid.Uint64().Draw(rt, "seed"))
		e := NewMemory()
		f := mustBuffer(t, e)
		s := mustNew(t, f)
		type held struct {
			view    Snapshot
			commits int
		}
		var views []held
		compare := func(h held) {
			if got, want := dump(t, h.view), dump(t, w.states[h.commits]); !slices.Equal(got, want) {
				rt.Fatalf("a view of commit %d shows\n%q\nwant\n%q", h.commits, got, want)
			}
		}
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			switch rapid.IntRange(0, 12).Draw(rt, "what") {
			case 0:
				view, err := f.Snapshot()
				if err != nil {
					t.Fatal(err)
				}
				views = append(views, held{view, w.commits()})
			case 1:
				e.Inject(FailNth(1, ErrFull))
				b := NewBatch()
				b.PutCell(crdt.KindBucket, w.key(), fullCell())
				if err := f.Apply(b, true); !errors.Is(err, ErrFull) {
					rt.Fatalf("a full disk answers %v", err)
				}
				e.Inject(nil)
			case 2:
				kept := rapid.IntRange(0, e.Unsynced()).Draw(rt, "kept")
				want := w.commits()
				for _, h := range views {
					compare(h)
				}
				views = nil
				e = e.Crash(func(int) int { return kept })
				f = mustBuffer(t, e)
				s = mustNew(t, f)
				if n := w.check(t, s); n > want {
					rt.Fatalf("%d commits survive of %d", n, want)
				} else {
					w.resume(t, n)
				}
			case 3:
				if err := f.drainAll(); err != nil {
					t.Fatal(err)
				}
			default:
				if err := w.step(t, s); err != nil {
					t.Fatal(err)
				}
			}
		}
		if n := w.check(t, s); n != w.commits() {
			rt.Fatalf("%d commits are there of %d", n, w.commits())
		}
		for _, h := range views {
			compare(h)
		}
		// After a clean Close, the engine has the same bytes as without a buffer.
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if got, want := dump(t, e.Crash(nil)), dump(t, w.states[w.commits()]); !slices.Equal(got, want) {
			rt.Fatalf("closed:\n%q\nwant\n%q", got, want)
		}
	})
}

// Rows that change with every commit reach the engine only when the buffer is drained, and
// their intermediate index entries never.
func TestWriteBufferSavesEngineWrites(t *testing.T) {
	e := NewMemory()
	f := mustBuffer(t, e)
	f.maxBytes, f.maxRecords, f.recordBytes = 1<<20, 50, defaultRecordBytes
	s := mustNew(t, f)
	a := newAgents(10)
	b := NewBatch()
	sets, deletes := 0, 0
	for range 500 {
		a.flush(b)
		before := len(e.unsynced)
		if err := s.Commit(b, false); err != nil {
			t.Fatal(err)
		}
		for _, repr := range e.unsynced[before:] {
			for r := batchrepr.Read(repr); ; {
				kind, key, _, more, err := r.Next()
				if err != nil {
					t.Fatal(err)
				}
				if !more {
					break
				}
				switch set := kind == pebble.InternalKeyKindSet; {
				case hasSpace(key, cellSpace), isIndexKey(key) && set:
					sets++
				case isIndexKey(key):
					deletes++
				}
			}
		}
	}
	if sets == 0 || sets > 500*20/25 || deletes > 500*10/25 {
		t.Fatalf("5000 rows became %d sets and %d deletions", sets, deletes)
	}
}

// A buffer grows larger if commits replace its cells than if they add new ones, for which it
// cannot save writes. It grows most if they replace many different cells.
func TestWriteBufferGrowsWhileItReplaces(t *testing.T) {
	longest := func(name func(commit, cell int) string) (bytes int) {
		f := mustBuffer(t, NewMemory())
		f.maxBytes, f.maxRecords = 16<<10, 1000
		s := mustNew(t, f)
		for i := range 1000 {
			b := NewBatch()
			for j := range 4 {
				b.PutCell(crdt.KindBucket, name(i, j), fullCell())
			}
			if err := s.Commit(b, false); err != nil {
				t.Fatal(err)
			}
			bytes = max(bytes, f.active.bytes)
		}
		return bytes
	}
	same := longest(func(_, cell int) string { return fmt.Sprint(cell) })
	fresh := longest(func(commit, cell int) string { return fmt.Sprint(commit, cell) })
	if same < 3*fresh || same > 5*fresh {
		t.Fatalf("buffers took up to %d bytes of the same cells, %d of new ones", same, fresh)
	}
	mixed := longest(func(commit, cell int) string { return fmt.Sprint(commit*(commit%2), cell) })
	if mixed < 3*fresh {
		t.Fatalf("buffers took up to %d bytes while every other commit repeated its cells, %d of new ones", mixed, fresh)
	}
	many := longest(func(commit, cell int) string { return fmt.Sprint(commit%20, cell) })
	if many < 7*fresh || many > 9*fresh {
		t.Fatalf("buffers took up to %d bytes of many repeated cells, %d of new ones", many, fresh)
	}
}

func TestMetricsCountBothWriteBuffers(t *testing.T) {
	f := mustBuffer(t, meteredMemory{NewMemory()})
	f.maxRecords, f.minDrainOps = 3, 1 // the full buffer outlasts a commit
	s := mustNew(t, f)
	var oneCommit uint64
	for i := uint64(0); f.draining == nil || f.active.bytes == 0; i++ {
		b := NewBatch()
		for j := range 4 {
			b.PutCell(crdt.KindBucket, fmt.Sprint(i, j), fullCell())
		}
		if err := s.Commit(b, false); err != nil {
			t.Fatal(err)
		}
		got := s.Metrics().WriteBufferBytes
		if i == 0 {
			oneCommit = got
		}
		if got == 0 || got != (i+1)*oneCommit {
			t.Fatalf("%d commits take %d bytes, and the first took %d", i+1, got, oneCommit)
		}
	}
}

// meteredMemory stands for an engine with files, because only such an engine has metrics.
type meteredMemory struct{ Engine }

func (meteredMemory) metrics() Metrics { return Metrics{} }

// The engine has the records of two buffers at most, and none after Close.
func TestDrainedJournalRecordsAreDeleted(t *testing.T) {
	e := NewMemory()
	f := mustBuffer(t, e)
	s := mustNew(t, f)
	records := func() int {
		return len(slices.DeleteFunc(e.Keys(), func(key []byte) bool { return !hasSpace(key, journalSpace) }))
	}
	for i := range 100 {
		commit(t, s, false, func(b *Batch) { b.PutCell(crdt.KindBucket, "k", fullCell()) })
		if n := records(); n == 0 || n > 2*f.maxRecords {
			t.Fatalf("after commit %d, the engine has %d journal records", i, n)
		}
	}
	mustClose(t, s)
	if n := records(); n != 0 {
		t.Errorf("after Close, the engine has %d journal records", n)
	}
}

// A version without journals must reject data with a journal that it would ignore.
func TestSchemaGuardOfAJournal(t *testing.T) {
	e := NewMemory()
	s := mustNew(t, mustBuffer(t, e))
	self := Self{Node: 8, Cluster: "main", CreatedMS: 5}
	if err := s.InitSelf(self); err != nil {
		t.Fatal(err)
	}
	if _, err := New(e.Clone()); err != nil {
		t.Fatalf("before the first row: %v", err)
	}
	put := func(b *Batch) { b.PutCell(crdt.KindBucket, "k", fullCell()) }
	commit(t, s, true, put)
	if _, err := New(e.Clone()); !errors.Is(err, ErrUnreadable) {
		t.Fatalf("with a journal: %v", err)
	}
	if got, found, err := s.Self(); got != self || !found || err != nil {
		t.Fatalf("under the guard: %v %v %v", got, found, err)
	}
	again := mustNew(t, mustBuffer(t, e.Crash(nil)))
	if got, _, err := again.Self(); got != self || err != nil {
		t.Fatalf("after a crash: %v %v", got, err)
	}
	commit(t, again, true, put)
	last := again.engine.(*bufferedEngine).engine.(*Memory)
	mustClose(t, again)
	old, err := New(last.Crash(nil))
	if err != nil {
		t.Fatalf("after a clean end: %v", err)
	}
	var c Cell
	if found, err := old.Cell(crdt.KindBucket, "k", &c); !found || err != nil {
		t.Fatalf("the row: %v %v", found, err)
	}
}

func TestDamagedJournalIsCorrupt(t *testing.T) {
	e := NewMemory()
	s := mustNew(t, mustBuffer(t, e))
	for range 3 {
		commit(t, s, true, func(b *Batch) { b.PutCell(crdt.KindBucket, "k", fullCell()) })
	}
	journal := appendNumberedKey(nil, journalSpace, 1)
	good, _, err := e.Get(journal, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 0x40
		broken := e.Clone()
		put(t, broken, journal, bad)
		if _, err := newBufferedEngine(broken, 1<<20); !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnreadable) {
			t.Fatalf("byte %d: %v", i, err)
		}
	}
	gap := e.Clone()
	b := NewBatch()
	b.delete(len(journal))
	b.repr = append(b.repr, journal...)
	if err := gap.Apply(b, true); err != nil {
		t.Fatal(err)
	}
	if _, err := newBufferedEngine(gap, 1<<20); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("a missing record: %v", err)
	}
}

// FuzzJournal: a record that passes the checks is never read beyond its end.
func FuzzJournal(f *testing.F) {
	b := NewBatch()
	b.PutCell(crdt.KindBucket, "k", fullCell())
	b.PutIndex(7, 1, crdt.KindBucket, "k")
	b.DeleteIndex(7, 2)
	good := wholeRecord(b).value
	f.Add(good[1 : len(good)-4])
	for at := wholeRecord(b).index; at < len(good)-4; at++ { // includes invalid tags
		bad := bytes.Clone(good[1 : len(good)-4])
		bad[at-1] |= tagMask
		f.Add(bad)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		r, err := decodeJournal(crdt.Seal(append([]byte{journalVersion}, payload...), 0))
		if err != nil {
			return
		}
		fr := newWriteBuffer(0)
		buf := fr.addRecord(r)
		at := r.cells
		for at < r.index {
			at = fr.putCell(buf, at)
		}
		if at != r.index {
			t.Fatalf("cells end at %d, not %d", at, r.index)
		}
		var changes indexChanges
		changes.read([]journalRecord{r}, buf)
		for i := range changes {
			fr.index.apply(&changes[i])
		}
		for _, o := range fr.index.origins {
			for i := range o.entries.len {
				if e := fr.indexEntry(appendIndexKey(nil, o.origin, o.entries.at(i).seq), o.entries.at(i)); len(e.key) != indexKeyLen {
					t.Fatalf("an entry under %q", e.key)
				}
			}
		}
	})
}

// Uses enough keys to cause collisions in the hash table.
func TestWriteBufferFindsEveryCell(t *testing.T) {
	fr := newWriteBuffer(0)
	rng := rand.New(rand.NewPCG(1, 2))
	want := map[string]int64{}
	for range 20 {
		b := NewBatch()
		for range 300 {
			key, level := fmt.Sprint(rng.IntN(2000)), rng.Int64N(1e9)
			b.PutCell(crdt.KindBucket, key, &Cell{Check: Checkpoint{Present: true, Level: level}})
			want[key] = level
		}
		r := wholeRecord(b)
		buf := fr.addRecord(r)
		for at := r.cells; at < r.index; {
			at = fr.putCell(buf, at)
		}
	}
	for key, level := range want {
		o, found := fr.get(appendCellKey(nil, crdt.KindBucket, key), len(fr.records))
		var c Cell
		if !found || c.decode(o.val) != nil || c.Check.Level != level {
			t.Fatalf("%s: %v %v, want %d", key, found, c.Check.Level, level)
		}
	}
	if _, found := fr.get(appendCellKey(nil, crdt.KindBucket, "none"), len(fr.records)); found {
		t.Fatal("a key that was never written is found")
	}
}

func TestJournalEncodesTheIndexInFewBytes(t *testing.T) {
	a, b := newAgents(1000), NewBatch()
	a.flush(b)
	a.flush(b)
	r := wholeRecord(b)
	if perRow := (r.end - r.index) / 1000; perRow > 12 {
		t.Fatalf("%d bytes a row, of %d", perRow, len(r.value)/1000)
	}
}

// Large values bypass the buffer. The files must not grow with their number while the buffer is not full.
func TestReplacedValuesDoNotFillTheDisk(t *testing.T) {
	disk := vfs.NewMem()
	options := smallOptions(disk)
	options.WriteBufferBytes, options.tuneBuffer = 64<<10, nil
	s := mustOpen(t, options)
	defer mustClose(t, s)
	size := func() (bytes uint64) {
		names, err := disk.List(testDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if info, err := disk.Stat(disk.PathJoin(testDir, name)); err == nil && !info.IsDir() {
				bytes += uint64(info.Size())
			}
		}
		return bytes
	}
	a := newAgents(1)
	b := NewBatch()
	value := make([]byte, 32<<10)
	most, written := uint64(0), 0
	for i := range 1500 { // fewer than maxBufferRecords
		a.flush(b)
		b.PutRegister("key", crdt.Register{Value: value, Version: crdt.HLC(i + 1)})
		written += len(value)
		if err := s.Commit(b, true); err != nil {
			t.Fatal(err)
		}
		most = max(most, size())
	}
	if bound := uint64(2 << 20); most > bound || written < 10*int(bound) {
		t.Errorf("%d bytes of one key took %d bytes of disk, want at most %d", written, most, bound)
	}
	// A compaction may still create or delete files between the two readings.
	deadline := time.Now().Add(time.Minute)
	for {
		got, want := s.Metrics().DiskBytes, size()
		if got >= want*9/10 && got <= want*11/10 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the metric says %d bytes, the files have %d", got, want)
		}
		<-time.After(10 * time.Millisecond)
	}
}

// The active buffer cannot be replaced while the other one is drained, so large commits must drain that one sooner.
func TestLargeCommitsDoNotInflateTheWriteBuffer(t *testing.T) {
	f := mustBuffer(t, NewMemory())
	f.maxBytes, f.maxRecords = 64<<10, 1000
	s := mustNew(t, f)
	for commit := range 100 {
		b := NewBatch()
		for cell := 0; b.Bytes() < f.maxBytes/2; cell++ {
			b.PutCell(crdt.KindBucket, fmt.Sprint(commit, " ", cell), fullCell())
		}
		if err := s.Commit(b, false); err != nil {
			t.Fatal(err)
		}
		if f.active.bytes > 2*f.maxBytes {
			t.Fatalf("after commit %d, a buffer of %d bytes holds %d", commit, f.maxBytes, f.active.bytes)
		}
	}
}
