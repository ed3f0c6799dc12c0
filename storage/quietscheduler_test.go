package storage

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// backlog is a database with compactions that wait.
type backlog struct {
	waiting, allowed int
	running          []pebble.CompactionGrantHandle
}

func (b *backlog) GetAllowedWithoutPermission() int { return b.allowed }

func (b *backlog) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	return b.waiting > 0, pebble.WaitingCompaction{}
}

func (b *backlog) Schedule(h pebble.CompactionGrantHandle) bool {
	b.waiting--
	b.running = append(b.running, h)
	return true
}

func TestAQuietSchedulerGrantsEachCompactionWithoutItsTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, s := &backlog{waiting: 2}, newQuietScheduler()
		s.Register(1, db)
		defer s.Unregister()
		expect := func(granted int) {
			t.Helper()
			synctest.Wait()
			if len(db.running) != granted {
				t.Fatalf("%d grants, want %d", len(db.running), granted)
			}
		}
		s.TrySchedule()
		expect(0)
		db.allowed = 3
		s.UpdateGetAllowedWithoutPermission()
		expect(1)
		s.TrySchedule()
		expect(1)
		db.running[0].Done()
		expect(2)
	})
}

// Without compactions, Pebble would stop the writes after twelve flushes.
func TestPebbleCompactsWithAQuietScheduler(t *testing.T) {
	o := &pebble.Options{FS: vfs.NewMem()}
	o.Experimental.CompactionScheduler = newQuietScheduler()
	db, err := pebble.Open("", o)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for i := range 100 {
		if err := errors.Join(db.Set([]byte("key"), []byte{byte(i)}, nil), db.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	if db.Metrics().Compact.Count == 0 {
		t.Error("no compaction has run")
	}
}
