package storage

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// memtableFilter is a Bloom filter of the registers and cells that the latest commits have written. Pebble
// has filters only for tables, so most of the time for the lookup of a missing key, such as the
// claim of a new event, would go to the search in the memtables.
//
// Each commit writes its number under commitKey, so any reader shows which commits it contains. A
// lookup skips the memtables only if its reader has every commit that the filter has forgotten. If
// Pebble flushes or reports flushes differently than expected, lookups only become slower.
//
// The filter consists of segments, because a Bloom filter cannot remove keys: a segment is dropped
// when the tables have its last commit. One goroutine at a time calls number, add and trim.
type memtableFilter struct {
	state atomic.Pointer[filterState]
	first uint64 // number of the first commit of this process
	last  uint64 // number of the latest commit
}

// filterState is replaced as a whole.
type filterState struct {
	segments []*filterSegment // oldest first; they have the keys of all commits after flushed
	flushed  uint64           // 0 until the tables have a commit of this process, and so all earlier ones
}

// A segment has 32 bits per key, so that about 1 in 1000 lookups of other keys matches it.
const (
	segmentWords = 1 << 14
	segmentKeys  = 2 * segmentWords
)

type filterSegment struct {
	words      [segmentWords]atomic.Uint64
	keys       int
	lastCommit uint64
}

// filterBits returns the position of a key in each segment: four bits of one word.
func filterBits(key []byte) (word, bits uint64) {
	h := xxh3.Hash(key)
	return h % segmentWords, wordMask(h >> 16)
}

// wordMask selects four bits of a word by the lowest 24 bits of a hash.
func wordMask(h uint64) uint64 { return 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63) }

// isFiltered reports whether the filter covers a key. Each new agent and each new counter is a lookup of a missing cell.
func isFiltered(key []byte) bool { return hasSpace(key, registerSpace) || hasSpace(key, cellSpace) }

// commitNumber decodes the value of commitKey. A store without that key has the number 0.
func commitNumber(value []byte) uint64 {
	number, _ := binary.Uvarint(value)
	return number
}

// start enables the filter for a store whose latest commit has this number.
func (f *memtableFilter) start(last uint64) {
	f.first = last + 1
	f.last = last
	f.state.Store(new(filterState))
}

// unchangedSince returns a commit after which the key was neither written nor deleted, if the filter knows one.
func (f *memtableFilter) unchangedSince(key []byte) (commit uint64, ok bool) {
	state := f.state.Load()
	if state == nil || state.flushed == 0 || !isFiltered(key) {
		return 0, false
	}
	word, bits := filterBits(key)
	written := slices.ContainsFunc(state.segments, func(s *filterSegment) bool { return s.words[word].Load()&bits == bits })
	return state.flushed, !written
}

// number makes a batch the next commit.
func (f *memtableFilter) number(b *Batch) {
	f.last++
	var value [binary.MaxVarintLen64]byte
	b.putMeta(commitKey, binary.AppendUvarint(value[:0], f.last))
}

// add adds a key of the latest commit, before Pebble applies it.
func (f *memtableFilter) add(key []byte) {
	if isFiltered(key) {
		s := f.openSegment()
		word, bits := filterBits(key)
		s.words[word].Or(bits)
		s.keys++
		s.lastCommit = f.last
	}
}

// openSegment returns the segment that receives keys.
func (f *memtableFilter) openSegment() *filterSegment {
	state := f.state.Load()
	if n := len(state.segments); n > 0 && state.segments[n-1].keys < segmentKeys {
		return state.segments[n-1]
	}
	segment := new(filterSegment)
	f.state.Store(&filterState{segments: append(slices.Clip(state.segments), segment), flushed: state.flushed})
	return segment
}

// trim drops the segments whose commits are all in the tables.
func (f *memtableFilter) trim(flushed uint64) {
	state := f.state.Load()
	if flushed < max(f.first, state.flushed) {
		return
	}
	rest := slices.DeleteFunc(slices.Clone(state.segments), func(s *filterSegment) bool { return s.lastCommit <= flushed })
	f.state.Store(&filterState{segments: rest, flushed: flushed})
}
