package storage

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

func onceKey(i int) string {
	return crdt.RegisterKey{Space: crdt.SpaceOnce, Tenant: "default", Name: fmt.Sprint("key-", i)}.Encode()
}

func putOnceKeys(t *testing.T, s *Store, first, end int) {
	t.Helper()
	commit(t, s, true, func(b *Batch) {
		for i := first; i < end; i++ {
			b.PutRegister(onceKey(i), crdt.Register{Value: []byte("claim"), Version: 1})
		}
	})
}

func wantOnceKeys(t *testing.T, s *Store, first, end int) {
	t.Helper()
	for i := first; i < end; i++ {
		if found, err := s.HasRegister(onceKey(i)); !found || err != nil {
			t.Fatalf("the stored key %d is missing: %v", i, err)
		}
	}
}

func mustRenewKeyFilter(t *testing.T, s *Store) {
	t.Helper()
	if err := s.RenewKeyFilter(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestTheKeyFilterHasTheKeysOfEarlierProcesses(t *testing.T) {
	disk := vfs.NewCrashableMem()
	s := mustOpen(t, smallOptions(disk))
	putOnceKeys(t, s, 0, 1000)
	crashed := crashClone(disk, 0, 0)
	mustClose(t, s)
	s = mustOpen(t, smallOptions(crashed))
	defer mustClose(t, s)

	ended, end := context.WithCancel(t.Context())
	end()
	if err := s.RenewKeyFilter(ended); err == nil {
		t.Error("an interrupted scan has no error")
	}
	wantOnceKeys(t, s, 0, 1000)
	mustRenewKeyFilter(t, s)
	putOnceKeys(t, s, 1000, 2000)
	wantOnceKeys(t, s, 0, 2000)

	reads := 0
	for i := 2000; i < 12_000; i++ {
		if !pebbleOf(s).once.excludes(appendNamedKey(nil, registerSpace, onceKey(i))) {
			reads++
		}
	}
	if reads > 100 {
		t.Errorf("%d of 10,000 new keys need a read", reads)
	}
}

func TestTheKeyFilterMissesNoKeyWhileItIsReplaced(t *testing.T) {
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	ctx, end := context.WithCancel(t.Context())
	var renewals sync.WaitGroup
	defer renewals.Wait()
	defer end()
	renewals.Go(func() {
		for s.RenewKeyFilter(ctx) == nil {
			pebbleOf(s).once.complete.Load().room.Store(0)
		}
	})
	const each, all = 5, 3000
	for first := 0; first < all; first += each {
		putOnceKeys(t, s, first, first+each)
		wantOnceKeys(t, s, max(first-100, 0), first+each)
	}
	wantOnceKeys(t, s, 0, all)
}

func TestAFullKeyFilterIsReplacedByALargerOne(t *testing.T) {
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	mustRenewKeyFilter(t, s)
	putOnceKeys(t, s, 0, leastFilterWords*keysPerWord)
	mustRenewKeyFilter(t, s)
	if words := len(pebbleOf(s).once.complete.Load().words); words < 2*leastFilterWords {
		t.Errorf("the filter has %d words", words)
	}
	wantOnceKeys(t, s, 0, leastFilterWords*keysPerWord)
}
