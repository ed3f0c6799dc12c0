package storage

import (
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/zeebo/xxh3"
)

// memtableFilter is a Bloom filter of the registers and cells that Pebble's memtables may contain. Pebble
// has filters only for tables, so most of the time for the lookup of a missing key, such as the
// claim of a new event, would go to the search in the memtables.
//
// The filter consists of segments, because a Bloom filter cannot remove keys: a segment is dropped
// when Pebble has flushed its last key. One goroutine at a time calls add and applied.
type memtableFilter struct {
	segments atomic.Pointer[[]*filterSegment] // oldest first; nil = the memtables may contain anything
	flushed  atomic.Uint64                    // sequence number up to which all writes are in tables
}

// A segment has 32 bits per key, so that about 1 in 1000 lookups of other keys matches it.
const (
	segmentWords = 1 << 14
	segmentKeys  = 2 * segmentWords
)

type filterSegment struct {
	words   [segmentWords]atomic.Uint64
	keys    int
	lastSeq uint64 // of the last batch that added a key; 0 while that batch is being applied
}

// filterBits returns the position of a key in each segment: four bits of one word.
func filterBits(key []byte) (word, bits uint64) {
	h := xxh3.Hash(key)
	return h % segmentWords, 1<<(h>>16&63) | 1<<(h>>22&63) | 1<<(h>>28&63) | 1<<(h>>34&63)
}

// isFiltered reports whether the filter covers a key. Each new agent and each new counter is a lookup of a missing cell.
func isFiltered(key []byte) bool { return hasSpace(key, registerSpace) || hasSpace(key, cellSpace) }

// start enables the filter. The memtables must be empty.
func (f *memtableFilter) start() { f.segments.Store(new([]*filterSegment)) }

// excludes reports that no memtable contains a write or a deletion of the key. An iterator over
// the tables that is created afterwards then returns the present value.
func (f *memtableFilter) excludes(key []byte) bool {
	segments := f.segments.Load()
	if segments == nil || !isFiltered(key) {
		return false
	}
	word, bits := filterBits(key)
	return !slices.ContainsFunc(*segments, func(s *filterSegment) bool { return s.words[word].Load()&bits == bits })
}

// add adds the registers and cells of an encoded batch, before Pebble applies it. Batches delete ranges
// only in the index.
func (f *memtableFilter) add(repr []byte) {
	if f.segments.Load() == nil {
		return
	}
	for r := batchrepr.Read(repr); ; {
		kind, key, _, ok, _ := r.Next() // Pebble rejects a malformed batch
		if !ok {
			return
		}
		if kind != pebble.InternalKeyKindLogData && isFiltered(key) {
			s := f.openSegment()
			word, bits := filterBits(key)
			s.words[word].Or(bits)
			s.keys, s.lastSeq = s.keys+1, 0
		}
	}
}

// openSegment returns the segment that receives keys.
func (f *memtableFilter) openSegment() *filterSegment {
	segments := *f.segments.Load()
	if n := len(segments); n > 0 && segments[n-1].keys < segmentKeys {
		return segments[n-1]
	}
	longer := append(slices.Clip(segments), new(filterSegment))
	f.segments.Store(&longer)
	return longer[len(segments)]
}

// applied records the last sequence number of the batch that was added, and drops flushed segments.
func (f *memtableFilter) applied(lastSeq uint64) {
	list := f.segments.Load()
	if list == nil {
		return
	}
	flushed, obsolete := f.flushed.Load(), 0
	for _, s := range *list {
		if s.lastSeq == 0 {
			s.lastSeq = lastSeq
		}
		if s.lastSeq <= flushed {
			obsolete++
		}
	}
	if obsolete > 0 {
		rest := slices.Clone((*list)[obsolete:])
		f.segments.Store(&rest)
	}
}

// flushEnded records which writes a flush of memtables has moved to tables.
func (f *memtableFilter) flushEnded(info *pebble.FlushInfo) {
	if info.Err != nil {
		return
	}
	for i := range info.Output {
		f.flushed.Store(max(f.flushed.Load(), uint64(info.Output[i].LargestSeqNum)))
	}
}
