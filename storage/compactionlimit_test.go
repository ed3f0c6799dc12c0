package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble documents only limits above 0; see pebbleEngine.compactions.
func TestALowerLimitOfZeroStartsNoCompaction(t *testing.T) {
	for least := range 2 {
		s, err := OpenPebble(testDir, Options{FS: vfs.NewMem(), tune: func(o *pebble.Options) {
			o.L0CompactionThreshold = 1
			o.CompactionConcurrencyRange = func() (int, int) { return least, maxCompactions }
		}})
		if err != nil {
			t.Fatal(err)
		}
		db := pebbleOf(s).db
		for i := range byte(4) {
			if err := firstError(db.Set([]byte("key"), []byte{i}, nil), db.Flush()); err != nil {
				t.Fatal(err)
			}
		}
		m := db.Metrics().Compact
		if started := m.Count + m.NumInProgress; (started > 0) != (least > 0) {
			t.Errorf("with a lower limit of %d, Pebble has started %d compactions", least, started)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
