package flush

import (
	"testing"

	"github.com/openclaw/clawd/storage"
)

func TestOnlyScarceSpaceJustifiesEarlyDeletions(t *testing.T) {
	for name, c := range map[string]struct {
		level       storage.DiskLevel
		free, store uint64
		want        bool
	}{
		"other programs fill a large disk": {storage.DiskLow, 25 << 30, 100 << 20, false},
		"other programs fill a small disk": {storage.DiskLow, 500 << 20, 100 << 20, true},
		"the store fills a large disk":     {storage.DiskLow, 25 << 30, 225 << 30, true},
		"a third of the disk is free":      {storage.DiskOK, 1 << 30, 2 << 30, false},
	} {
		metrics := func() storage.Metrics { return storage.Metrics{DiskBytes: c.store} }
		if got := isNearlyFull(storage.DiskState{Level: c.level, Free: c.free}, metrics); got != c.want {
			t.Errorf("%s: nearly full is %v, want %v", name, got, c.want)
		}
	}
}
