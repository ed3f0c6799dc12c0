package storage

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

func TestLookupsSkipFiltersThatOutgrowTheCache(t *testing.T) {
	t.Parallel()
	const claims, lookups = 10_000, 100
	name := func(i int) string { return fmt.Sprintf("%c%x", crdt.SpaceClaim, sha256.Sum256(fmt.Append(nil, i))) }
	disk := vfs.NewMem()
	s := mustOpen(t, Options{FS: disk})
	b := NewBatch()
	for i := range claims {
		b.PutRegister(name(i), crdt.Register{Value: []byte("claim"), Version: 1})
	}
	if err := firstError(s.Commit(b, true), s.Reclaim(t.Context()), s.Close()); err != nil {
		t.Fatal(err)
	}
	for cacheBytes, wantsFilters := range map[int64]bool{claims / 2: false, claims * 100: true} {
		s := mustOpen(t, Options{FS: disk, CacheBytes: cacheBytes})
		for i := claims - lookups; i < claims+lookups; i++ {
			if found, err := s.HasRegister(name(i)); err != nil || found != (i < claims) {
				t.Fatalf("claim %d of %d is found: %v, %v", i, claims, found, err)
			}
		}
		spared := s.engine.(*bufferedEngine).engine.(*pebbleEngine).db.Metrics().Filter.Hits
		if usesFilters := spared > lookups/2; usesFilters != wantsFilters {
			t.Errorf("with a cache of %d bytes, filters have answered %d of %d lookups", cacheBytes, spared, lookups)
		}
		mustClose(t, s)
	}
}
