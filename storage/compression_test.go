package storage

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

func TestReclaimCompressesTheFirstTableOfClaims(t *testing.T) {
	const claims, valueBytes = 1000, 200
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	commit(t, s, true, func(b *Batch) {
		for i := range claims {
			key := crdt.RegisterKey{Space: crdt.SpaceClaim, Tenant: "default", Name: fmt.Sprint(i)}
			b.PutRegister(key.Encode(), crdt.Register{Value: make([]byte, valueBytes), Version: 1})
		}
	})
	if err := s.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	size := s.engine.(reclaimer).diskBytes([]byte(registerSpace), prefixEnd([]byte(registerSpace)))
	if size == 0 || size > claims*valueBytes/2 {
		t.Errorf("the claims take %d bytes, want less than half of their %d", size, claims*valueBytes)
	}
	left := 0
	err := s.Registers("", "", func(string, crdt.Register) bool {
		left++
		return true
	})
	if err != nil || left != claims {
		t.Errorf("%d of %d claims are left: %v", left, claims, err)
	}
}

// Pebble moves tables of ascending keys to the last level without rewriting them.
func TestCompressClaimsRewritesMovedTables(t *testing.T) {
	const claims, valueBytes = 1000, 200
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	commit(t, s, true, func(b *Batch) {
		for i := range claims {
			key := crdt.RegisterKey{Space: crdt.SpaceClaim, Tenant: "default", Name: fmt.Sprint(i)}
			b.PutRegister(key.Encode(), crdt.Register{Value: make([]byte, valueBytes), Version: 1})
		}
	})
	engine := s.engine.(*bufferedEngine).engine.(*pebbleEngine)
	lower, upper := []byte(registerSpace), prefixEnd([]byte(registerSpace))
	if err := engine.db.Compact(t.Context(), lower, upper, false); err != nil {
		t.Fatal(err)
	}
	moved := engine.diskBytes(lower, upper)
	if err := s.CompressClaims(t.Context()); err != nil {
		t.Fatal(err)
	}
	if size := engine.diskBytes(lower, upper); size == 0 || size > moved/2 {
		t.Errorf("the claims take %d bytes, want less than half of the %d of the moved table", size, moved)
	}
}
