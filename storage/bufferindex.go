package storage

import (
	"cmp"
	"slices"
	"sort"

	"github.com/openclaw/clawd/crdt"
)

// bufferIndex is the by-seq index of a writeBuffer: added entries, and tombstones for deleted
// entries of the engine, both by origin and seq.
//
// Deleting an entry that the buffer has added leaves no tombstone: a row gets a new seq with
// every flush, and only its last entry reaches the engine. This relies on the contract of
// PutIndex: the caller adds an entry only where none is, or after deleting the old one.
type bufferIndex struct {
	origins        []*originIndex // sorted by origin
	entryCount     int
	tombstoneCount int

	// After a restart, deletions always leave tombstones, because the engine may already have
	// the entries that were read from the journal.
	replayed bool
}

type originIndex struct {
	origin     crdt.Origin
	entries    []indexEntry     // by seq, then by age
	tombstones []indexTombstone // by seq
}

// indexEntry is an index entry that is encoded at records[commit][offset].
type indexEntry struct {
	seq            uint64
	commit, offset uint32
	deletedBy      uint32 // number of the commit that deleted it + 1; 0 = none
}

// asOf reports whether the entry exists after n commits.
func (p *indexEntry) asOf(n int) bool {
	return int(p.commit) < n && (p.deletedBy == 0 || int(p.deletedBy) > n)
}

// indexTombstone marks a deleted entry of the engine.
type indexTombstone struct {
	seq    uint64
	commit uint32
}

func (x *bufferIndex) origin(o crdt.Origin) *originIndex {
	i, found := x.search(o)
	if !found {
		x.origins = slices.Insert(x.origins, i, &originIndex{origin: o})
	}
	return x.origins[i]
}

func (x *bufferIndex) search(o crdt.Origin) (int, bool) {
	return slices.BinarySearchFunc(x.origins, o, func(f *originIndex, o crdt.Origin) int { return cmp.Compare(f.origin, o) })
}

// indexChange is what one commit changes in the index of one origin.
type indexChange struct {
	origin    crdt.Origin
	entries   []indexEntry
	deletions []indexEntry
}

// indexChanges is what one commit changes in the index, by origin. It is reused for every
// commit.
type indexChanges []indexChange

// forOrigin returns the changes of an origin and adds them if there are none yet.
func (x *indexChanges) forOrigin(origin crdt.Origin) *indexChange {
	all := *x
	if i := slices.IndexFunc(all, func(c indexChange) bool { return c.origin == origin }); i >= 0 {
		return &all[i]
	}
	n := len(all)
	all = slices.Grow(all, 1)[:n+1] // reuses the slices of earlier commits
	all[n] = indexChange{origin: origin, entries: all[n].entries[:0], deletions: all[n].deletions[:0]}
	*x = all
	return &all[n]
}

// read decodes the index changes of a journal record.
func (x *indexChanges) read(r journalRecord, commit uint32) {
	*x = (*x)[:0]
	var last *indexChange // most changes of a commit have the same origin
	var in indexCodec
	for at := r.index; at < r.end; {
		where, next, _ := in.read(r.value, at) // the record was checked or encoded by this process
		if last == nil || last.origin != where.origin {
			last = x.forOrigin(where.origin)
		}
		p := indexEntry{seq: where.seq, commit: commit, offset: uint32(at)}
		if where.set {
			last.entries = append(last.entries, p)
		} else {
			last.deletions = append(last.deletions, p)
		}
		at = next
	}
	for _, c := range *x {
		slices.SortFunc(c.entries, bySeq)
	}
}

func bySeq(a, b indexEntry) int {
	if a.seq != b.seq {
		return cmp.Compare(a.seq, b.seq)
	}
	return cmp.Compare(a.offset, b.offset)
}

// apply applies the changes of one commit: first the new entries, because the same commit may
// delete them.
func (x *bufferIndex) apply(c *indexChange) {
	origin := x.origin(c.origin)
	origin.entries = mergeSorted(origin.entries, c.entries, func(a, b *indexEntry) bool { return a.seq <= b.seq })
	var tombstones []indexTombstone
	for i := range c.deletions {
		d := &c.deletions[i]
		if !origin.deleteBefore(d) || x.replayed {
			tombstones = append(tombstones, indexTombstone{d.seq, d.commit})
		}
	}
	slices.SortFunc(tombstones, func(a, b indexTombstone) int { return cmp.Compare(a.seq, b.seq) })
	origin.tombstones = mergeSorted(origin.tombstones, tombstones, func(a, b *indexTombstone) bool { return a.seq <= b.seq })
	x.entryCount += len(c.entries)
	x.tombstoneCount += len(tombstones)
}

// deleteBefore deletes the entries with the seq of d that were added before d, and reports
// whether there were any.
func (x *originIndex) deleteBefore(d *indexEntry) (any bool) {
	for i := x.search(d.seq); i < len(x.entries) && x.entries[i].seq == d.seq; i++ {
		p := &x.entries[i]
		if p.deletedBy == 0 && (p.commit < d.commit || p.offset < d.offset) {
			p.deletedBy = d.commit + 1
			any = true
		}
	}
	return any
}

// search returns the position of the first entry with at least this seq.
func (x *originIndex) search(seq uint64) int {
	if n := len(x.entries); n > 0 { // the seqs of the own run have almost no gaps
		if i := uint64(n-1) - (x.entries[n-1].seq - seq); i > 0 && i < uint64(n) && x.entries[i].seq == seq && x.entries[i-1].seq < seq {
			return int(i)
		}
	}
	return sort.Search(len(x.entries), func(i int) bool { return x.entries[i].seq >= seq })
}

// hides reports whether the first n commits deleted the engine's entry with this seq.
func (x *originIndex) hides(seq uint64, n int) bool {
	i := sort.Search(len(x.tombstones), func(i int) bool { return x.tombstones[i].seq >= seq })
	return i < len(x.tombstones) && x.tombstones[i].seq == seq && int(x.tombstones[i].commit) < n // the oldest tombstone of a seq comes first
}

// mergeSorted merges added into old, both sorted; on a tie, elements of old come first.
func mergeSorted[T any](old, added []T, inOrder func(a, b *T) bool) []T {
	if len(added) == 0 {
		return old
	}
	if need := len(old) + len(added); need > cap(old) {
		old = slices.Grow(old, max(need, 2*cap(old))-len(old)) // append would grow a large slice by only a quarter and copy it more often
	}
	i, j := len(old)-1, len(added)-1
	old = append(old, added...)
	if i < 0 || inOrder(&old[i], &added[0]) {
		return old
	}
	for at := len(old) - 1; j >= 0; at-- {
		if i >= 0 && !inOrder(&old[i], &added[j]) {
			old[at] = old[i]
			i--
		} else {
			old[at] = added[j]
			j--
		}
	}
	return old
}
