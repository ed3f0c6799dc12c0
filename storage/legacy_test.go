package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/openclaw/clawd/crdt"
)

// oldRelease writes a store as the releases up to 0.4.0 did, and keeps all its logs. test/upgrade tests the real releases.
type oldRelease struct {
	t    *testing.T
	disk *vfs.MemFS
	db   *pebble.DB
	self []byte
}

type undeletedLogs struct{ vfs.FS }

func (f undeletedLogs) Remove(name string) error {
	if isLog(name) {
		return nil
	}
	return f.FS.Remove(name)
}

func (f undeletedLogs) ReuseForWrite(_, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.Create(name, category)
}

func startOldRelease(t *testing.T, disk *vfs.MemFS) *oldRelease {
	t.Helper()
	if err := makeDir(disk, testDir); err != nil {
		t.Fatal(err)
	}
	db, err := pebble.Open(testDir, &pebble.Options{FS: undeletedLogs{disk}, FormatMajorVersion: formatVersion, Logger: quietLog{}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { mustClose(t, db) })
	return &oldRelease{t: t, disk: disk, db: db, self: Self{Node: 8, Cluster: "main"}.append(nil, firstSchema)}
}

type quietLog struct{ pebble.Logger }

func (quietLog) Infof(string, ...any) {}

func levelCell(level uint64) *Cell {
	return &Cell{Check: Checkpoint{Present: true, Level: int64(level)}}
}

func loggedBatch(number, oldest uint64, record []byte) *pebble.Batch {
	var b pebble.Batch
	_ = b.LogData(slices.Concat(binary.BigEndian.AppendUint64(nil, number), binary.BigEndian.AppendUint64(nil, oldest), record), nil)
	return &b
}

// journal writes records that set the cell "k" to their number, each in a log of its own.
func (o *oldRelease) journal(oldest uint64, numbers ...uint64) {
	for _, number := range numbers {
		cells := NewBatch()
		cells.PutCell(crdt.KindBucket, "k", levelCell(number))
		b := loggedBatch(number, oldest, wholeRecord(cells).value)
		if o.self != nil {
			_ = b.Set([]byte(selfKey), guardSelf(o.self, loggedJournalSchema), nil)
		}
		o.apply(b)
	}
}

// end drains the journal. The log with the entry that ends it is gone, as after the stop that the releases rolled back.
func (o *oldRelease) end(level uint64) {
	var b pebble.Batch
	_ = b.Set([]byte(selfKey), o.self, nil)
	_ = b.Set(appendCellKey(nil, crdt.KindBucket, "k"), levelCell(level).append(nil), nil)
	o.apply(&b)
}

func (o *oldRelease) apply(b *pebble.Batch) {
	if err := errors.Join(o.db.Apply(b, pebble.Sync), o.db.Flush()); err != nil {
		o.t.Fatal(err)
	}
}

func (o *oldRelease) killed() *vfs.MemFS { return crashClone(o.disk, 100, 0) }

// expectLevel opens and closes a store, whose cell "k" must have this level.
func expectLevel(t *testing.T, o Options, want int64) {
	t.Helper()
	s := mustOpen(t, o)
	defer mustClose(t, s)
	var c Cell
	if _, err := s.Cell(crdt.KindBucket, "k", &c); err != nil || c.Check.Level != want {
		t.Errorf("the level is %d, want %d: %v", c.Check.Level, want, err)
	}
}

func TestJournalsOfEarlierReleasesAreMigrated(t *testing.T) {
	for name, write := range map[string]func(*oldRelease){
		"killed": func(o *oldRelease) { o.journal(5, 5, 6, 7) },
		"with drained records": func(o *oldRelease) {
			o.journal(3, 3, 4, 5)
			o.journal(5, 6, 7)
		},
		"with a log for reuse": func(o *oldRelease) {
			o.journal(1, 1, 2)
			o.journal(6, 6, 7)
		},
		"stopped": func(o *oldRelease) {
			o.journal(1, 1, 2)
			o.end(7)
		},
		"stopped, with a gap": func(o *oldRelease) {
			o.journal(1, 3, 4)
			o.end(7)
		},
		"killed without an owner": func(o *oldRelease) {
			o.self = nil
			o.journal(6, 6, 7)
		},
	} {
		t.Run(name, func(t *testing.T) {
			old := startOldRelease(t, vfs.NewCrashableMem())
			write(old)
			disk := old.killed()
			expectLevel(t, Options{FS: disk, ReadOnly: true}, 7)

			// The old logs stay, and must not be applied a second time.
			options := smallOptions(undeletedLogs{disk})
			expectLevel(t, options, 7)
			s := mustOpen(t, options)
			commit(t, s, true, func(b *Batch) { b.PutCell(crdt.KindBucket, "k", levelCell(8)) })
			mustClose(t, s)
			expectLevel(t, options, 8)
			if _, err := disk.Stat(disk.PathJoin(testDir, migrationFile)); err == nil {
				t.Error("the copy of the journal is left")
			}
		})
	}
}

func TestCrashDuringAMigrationLosesNothing(t *testing.T) {
	old := startOldRelease(t, vfs.NewCrashableMem())
	old.journal(5, 5, 6, 7)
	for at, done := 1, false; !done; at++ {
		c := &crashPoint{disk: old.killed(), after: at, percent: crashPercents[at%3], seed: uint64(at)}
		s := mustOpen(t, smallOptions(errorfs.Wrap(c.disk, c)))
		done = !c.crashed()
		mustClose(t, s)
		expectLevel(t, smallOptions(c.take()), 7)
	}
}

// An upgrade fails after it has copied the journal. The earlier release runs again, and the next upgrade finds the old copy.
func TestAnOutdatedCopyOfTheJournalRollsNothingBack(t *testing.T) {
	first := startOldRelease(t, vfs.NewCrashableMem())
	first.journal(5, 5, 6)
	disk := first.killed()
	if _, err := beginMigration(testDir, Options{FS: disk}); err != nil {
		t.Fatal(err)
	}
	second := startOldRelease(t, disk)
	second.journal(5, 7)
	expectLevel(t, smallOptions(second.killed()), 7)
}

func TestAnIncompleteJournalOfAnEarlierReleaseIsCorrupt(t *testing.T) {
	for _, missing := range []int{0, 1} {
		t.Run(fmt.Sprint("record ", 5+missing), func(t *testing.T) {
			old := startOldRelease(t, vfs.NewCrashableMem())
			old.journal(5, slices.Delete([]uint64{5, 6, 7}, missing, missing+1)...)
			_, err := OpenPebble(testDir, smallOptions(old.killed()))
			if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "journal record 5") {
				t.Errorf("Open returns %v", err)
			}
		})
	}
}

// FuzzLogData: any batch in a log is read or ignored.
func FuzzLogData(f *testing.F) {
	batch := loggedBatch(3, 2, []byte("record")).Repr()
	f.Add(batch)
	f.Add(batch[:len(batch)-1])
	f.Fuzz(func(t *testing.T, batch []byte) {
		var m migration
		m.add(logData(batch))
		for _, entry := range m.entries {
			if entry.number() < entry.oldest() || len(entry.record()) > len(batch)-batchrepr.HeaderLen-loggedEntryHeader {
				t.Fatalf("%d bytes have the entry %x", len(batch), entry)
			}
		}
	})
}
