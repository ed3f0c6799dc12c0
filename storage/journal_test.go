package storage

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

// wholeRecord encodes a batch as one journal record, whatever its size.
func wholeRecord(b *Batch) journalRecord {
	e := newJournalEncoder(b, math.MaxInt)
	return e.nextRecord()
}

func TestALargeCommitWritesSmallJournalRecords(t *testing.T) {
	b := NewBatch()
	a := newAgents(20_000)
	a.flush(b)
	a.flush(b)
	total := 0
	for _, r := range appendJournal(nil, b, defaultRecordBytes) {
		if _, err := decodeJournal(r.value); err != nil {
			t.Fatal(err)
		}
		if len(r.value) > 2*defaultRecordBytes+100 {
			t.Fatalf("a record has %d bytes", len(r.value))
		}
		total += len(r.value)
	}
	// An index entry that is apart from its cell would have to repeat the key.
	if whole := len(wholeRecord(b).value); total > whole+whole/100 {
		t.Errorf("the records have %d bytes, and a single one would have %d", total, whole)
	}
}

// readCountingFS counts the bytes that are read from tables.
type readCountingFS struct {
	vfs.FS
	bytes *atomic.Int64
}

func (fs readCountingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return readCountingFile{f, fs.bytes}, nil
}

type readCountingFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (f readCountingFile) ReadAt(p []byte, offset int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, offset)
}

// See defaultRecordBytes. With one record for each commit, these lookups read over 400 MB.
func TestLookupsOfNewAscendingNamesReadLittle(t *testing.T) {
	t.Parallel()
	var read atomic.Int64
	s := mustOpen(t, Options{FS: readCountingFS{vfs.NewMem(), &read}, CacheBytes: 1 << 20, MemTableBytes: 1 << 20, WriteBufferBytes: 8 << 20})
	defer mustClose(t, s)
	name := func(i int) string { return fmt.Sprintf("a-%08d", i) }
	const perCommit, commits, lookups = 50_000, 6, 20_000
	for first := 0; first < commits*perCommit; first += perCommit {
		commit(t, s, false, func(b *Batch) {
			for i := range perCommit {
				b.PutCell(crdt.KindBucket, name(first+i), &Cell{Check: Checkpoint{Present: true}})
			}
		})
	}
	if err := pebbleOf(s).db.Flush(); err != nil {
		t.Fatal(err)
	}
	read.Store(0)
	for i := range lookups {
		if found, err := s.Cell(crdt.KindBucket, name(commits*perCommit+i), new(Cell)); found || err != nil {
			t.Fatal(found, err)
		}
	}
	if got := read.Load(); got > 4<<20 {
		t.Errorf("%d lookups of new agents have read %d bytes", lookups, got)
	}
}
