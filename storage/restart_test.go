package storage

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

// Pebble's memtables grow from 256 KiB, each with a log of its own, so the amount of data decides which logs exist after Close.
// The small options of the other tests never reach these states.
func TestCleanRestartKeepsEveryCommit(t *testing.T) {
	value := make([]byte, 250_000)
	for megabytes := 2; megabytes <= 20; megabytes += 2 {
		t.Run(fmt.Sprint(megabytes, " MB"), func(t *testing.T) {
			options := Options{FS: vfs.NewMem()}
			s := mustOpen(t, options)
			if err := s.InitSelf(Self{Node: 8, Cluster: "main"}); err != nil {
				t.Fatal(err)
			}
			commits := int64(4 * megabytes)
			for i := range commits {
				commit(t, s, true, func(b *Batch) {
					b.PutCell(crdt.KindBucket, "k", &Cell{Check: Checkpoint{Present: true, Level: i + 1}})
					b.PutRegister(fmt.Sprint(i), crdt.Register{Value: value, Version: 1})
				})
			}
			mustClose(t, s)

			s = mustOpen(t, options)
			defer mustClose(t, s)
			var cell Cell
			if _, err := s.Cell(crdt.KindBucket, "k", &cell); err != nil || cell.Check.Level != commits {
				t.Errorf("the cell is that of commit %d (%v), want %d", cell.Check.Level, err, commits)
			}
		})
	}
}
