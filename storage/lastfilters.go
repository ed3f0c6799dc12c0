package storage

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/openclaw/clawd/crdt"
)

// The Bloom filters of the last level spare the lookup of a missing key one block of data. But
// Pebble reads the filter of a table as a whole, which is up to a hundred times as much. So the
// ranges that grow with the age of a store do without these filters once they outgrow the cache.

// growingRanges are those ranges, in the order in which they get room in the cache.
var growingRanges = [...]struct {
	prefix   string
	keyBytes uint64 // about what one key takes in a table
}{
	{registerSpace + string(crdt.SpaceOnce), 100},
	{registerSpace + string(crdt.SpaceClaim), 55},
	{cellSpace + string(rune(crdt.KindUsage)), 19},
}

// lastFilters decides which lookups use the filters of the last level.
type lastFilters struct {
	cacheBytes uint64
	outgrown   [len(growingRanges)]atomic.Bool
}

// serve reports whether the lookup of a key uses the filters.
func (f *lastFilters) serve(key []byte) bool {
	for i := range growingRanges {
		prefix := growingRanges[i].prefix
		if f.outgrown[i].Load() && len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix {
			return false
		}
	}
	return true
}

// review follows the sizes of the tables, without reading the disk.
func (f *lastFilters) review(db *pebble.DB) {
	room := f.cacheBytes * 2 / 3 // the rest is for indexes, data and the upper levels
	for i, r := range growingRanges {
		levels, err := db.SSTables(pebble.WithKeyRangeFilter([]byte(r.prefix), prefixEnd([]byte(r.prefix))))
		if err != nil {
			return // either choice gives the right answers
		}
		var needed uint64
		last := levels[len(levels)-1]
		for t := range last {
			needed += last[t].Size / r.keyBytes * bloomBits / 8
		}
		f.outgrown[i].Store(needed > room)
		if needed <= room {
			room -= needed
		}
	}
}
