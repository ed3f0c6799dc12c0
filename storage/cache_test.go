package storage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/openclaw/clawd/crdt"
)

// Pebble subtracts the memtables from its cache. Blocks that are read repeatedly must stay in
// memory nevertheless, also if a lookup has found several memtables waiting for a slow flush.
func TestMemtablesDoNotUseTheCache(t *testing.T) {
	t.Parallel()
	flushes := make(chan struct{})
	slow := errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			<-flushes
		}
		return nil
	})}
	s := mustOpen(t, Options{FS: errorfs.Wrap(vfs.NewMem(), &slow), MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
	defer mustClose(t, s)
	name := func(i int) string { return fmt.Sprintf("kname-%05d", i) }
	value := make([]byte, 1000)
	written := 0
	write := func(count int) {
		for end := written + count; written < end; {
			b := NewBatch()
			for range 100 {
				b.PutRegister(name(written), crdt.Register{Value: value, Version: 1})
				written++
			}
			if err := s.Commit(b, false); err != nil {
				t.Fatal(err)
			}
		}
	}
	flush := func() {
		if err := s.engine.(*bufferedEngine).engine.(*pebbleEngine).db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	read := func() {
		for i := range 100 {
			if _, found, err := s.Register(name(i)); err != nil || !found {
				t.Fatal(found, err)
			}
		}
	}
	misses := func() int64 {
		before := s.Metrics().CacheMisses
		read()
		return s.Metrics().CacheMisses - before
	}
	// Compactions meanwhile create tables that are read once each.
	awaitHits := func(when string) {
		deadline := time.Now().Add(20 * time.Second)
		for n := misses(); n > 0; n = misses() {
			if time.Now().After(deadline) {
				t.Errorf("%s, %d blocks of 100 keys that are read over and over still come from disk", when, n)
				return
			}
		}
	}
	write(4000)
	flush()
	slow.On()
	write(2200) // fills two memtables, and begins a third
	awaitHits("beside three memtables")
	if _, found, err := s.Register("kmissing"); err != nil || found { // uses an iterator of the other pool
		t.Error(found, err)
	}
	close(flushes)
	flush()
	awaitHits("after the flush")
}
