package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/openclaw/clawd/crdt"
)

// The store detects a changed byte in the log of a killed node, except in the last chunks: no
// later chunk proves that these were durable.
func TestDamagedLog(t *testing.T) {
	for _, first := range []bool{true, false} {
		t.Run(map[bool]string{true: "first log", false: "later log"}[first], func(t *testing.T) { damageLog(t, first) })
	}
}

func damageLog(t *testing.T, first bool) {
	const commits = 300 // more than one block
	disk := vfs.NewCrashableMem()
	options := smallOptions(disk)
	options.MemTableBytes = 1 << 20 // prevents log rotation
	s := mustOpen(t, options)
	if !first {
		mustClose(t, s)
		s = mustOpen(t, options)
	}
	defer mustClose(t, s)
	for i := range commits {
		b := NewBatch()
		b.PutRegister(fmt.Sprintf("key %d", i), crdt.Register{Value: make([]byte, i%200), Version: crdt.HLC(i + 1)})
		if err := s.Commit(b, true); err != nil {
			t.Fatal(err)
		}
	}
	rng := rand.New(rand.NewPCG(1, 1))
	found := 0
	for range 200 {
		clone := crashClone(disk, 100, rng.Uint64())
		log := lastFile(t, clone, ".log")
		data, err := clone.UnsafeGetFileDataBuffer(log)
		if err != nil {
			t.Fatal(err)
		}
		at := rng.IntN(len(data))
		data[at] ^= byte(1 + rng.IntN(255))
		options.FS = clone
		damaged, err := OpenPebble(testDir, options)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), ".log") {
				t.Errorf("byte %d: %v", at, err)
			}
			found++
			continue
		}
		left := 0
		defer mustClose(t, damaged)
		if err := damaged.Registers("", "", func(string, crdt.Register) bool { left++; return true }); err != nil {
			t.Fatal(err)
		}
		// The last two chunks may be lost: a commit returns shortly before the log marks
		// it as durable, so the next chunk may not prove it yet.
		if left < commits-2 {
			t.Errorf("byte %d of %d: %d of %d commits are left, without an error", at, len(data), left, commits)
		}
	}
	if found == 0 {
		t.Error("no damage was found: the test changes nothing")
	}
}

// The checks accept what Pebble leaves at a kill or a power loss while its memtables grow, and while it overwrites longer
// and shorter logs that it reuses.
func TestChecksAcceptEachStateOfTheLogs(t *testing.T) {
	disk, reused := vfs.NewCrashableMem(), new(atomic.Int32)
	countReuse := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpReuseForWrite {
			reused.Add(1)
		}
		return nil
	})
	s := mustOpen(t, Options{FS: errorfs.Wrap(disk, countReuse), MemTableBytes: 1 << 20})
	rng := rand.New(rand.NewPCG(5, 5))
	for i := range uint64(120) {
		value := make([]byte, []int{10, 3000, 40_000, 200_000}[rng.IntN(4)])
		commit(t, s, rng.IntN(2) == 0, func(b *Batch) { b.PutRegister("k", crdt.Register{Value: value, Version: 1}) })
		if err := checkFiles(crashClone(disk, crashPercents[i%3], i), testDir); err != nil {
			t.Fatalf("after commit %d: %v", i, err)
		}
	}
	mustClose(t, s)
	if err := checkFiles(disk, testDir); err != nil || reused.Load() < 3 {
		t.Errorf("after Close: %v; Pebble has reused %d logs", err, reused.Load())
	}
}
