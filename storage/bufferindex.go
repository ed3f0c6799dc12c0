package storage

import (
	"cmp"
	"slices"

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
	entryCount     int            // without deleted entries
	tombstoneCount int

	// After a restart, deletions always leave tombstones, because the engine may already have
	// the entries that were read from the journal.
	replayed bool
}

type originIndex struct {
	origin  crdt.Origin
	entries chunkedList[indexEntry] // by seq, then by age
	// Both lists are sorted by seq. A commit adds to the second one, so that it does not move all earlier tombstones.
	tombstones [2]chunkedList[indexTombstone]
}

// maxRecentTombstones is the length at which the second list joins the first.
const maxRecentTombstones = 1024

// addTombstones adds the sorted tombstones of a commit.
func (x *originIndex) addTombstones(added []indexTombstone) {
	inOrder := func(a, b *indexTombstone) bool { return a.seq <= b.seq }
	recent := &x.tombstones[1]
	recent.merge(added, inOrder)
	if recent.len >= maxRecentTombstones {
		x.tombstones[0].merge(slices.Concat(recent.chunks...), inOrder)
		*recent = chunkedList[indexTombstone]{}
	}
}

// tombstone returns the i-th tombstone of both lists, or nil after the last one.
func (x *originIndex) tombstone(i int) *indexTombstone {
	for l := range x.tombstones {
		if i < x.tombstones[l].len {
			return x.tombstones[l].at(i)
		}
		i -= x.tombstones[l].len
	}
	return nil
}

// indexEntry is an index entry that is encoded at records[record][offset].
type indexEntry struct {
	seq            uint64
	record, offset uint32
	deletedBy      uint32 // number of the record that deleted it + 1; 0 = none
}

// asOf reports whether the entry exists after n records.
func (p *indexEntry) asOf(n int) bool {
	return int(p.record) < n && (p.deletedBy == 0 || int(p.deletedBy) > n)
}

// indexTombstone marks a deleted entry of the engine.
type indexTombstone struct {
	seq    uint64
	record uint32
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

// read decodes the index changes of a commit, whose first record has the number first.
func (x *indexChanges) read(records []journalRecord, first uint32) {
	*x = (*x)[:0]
	for i, r := range records {
		x.add(r, first+uint32(i))
	}
	for _, c := range *x {
		slices.SortFunc(c.entries, bySeq)
	}
}

func (x *indexChanges) add(r journalRecord, record uint32) {
	var last *indexChange // most changes of a commit have the same origin
	var in indexCodec
	for at := r.index; at < r.end; {
		where, next, _ := in.read(r.value, at) // the record was checked or encoded by this process
		if last == nil || last.origin != where.origin {
			last = x.forOrigin(where.origin)
		}
		p := indexEntry{seq: where.seq, record: record, offset: uint32(at)}
		if where.set {
			last.entries = append(last.entries, p)
		} else {
			last.deletions = append(last.deletions, p)
		}
		at = next
	}
}

func bySeq(a, b indexEntry) int {
	if a.seq != b.seq {
		return cmp.Compare(a.seq, b.seq)
	}
	return cmp.Compare(a.position(), b.position())
}

// position orders the changes of a buffer by age.
func (p *indexEntry) position() uint64 { return uint64(p.record)<<32 | uint64(p.offset) }

// apply applies the changes of one commit: first the new entries, because the same commit may
// delete them.
func (x *bufferIndex) apply(c *indexChange) {
	origin := x.origin(c.origin)
	origin.entries.merge(c.entries, func(a, b *indexEntry) bool { return a.seq <= b.seq })
	var tombstones []indexTombstone
	for i := range c.deletions {
		d := &c.deletions[i]
		deleted := origin.deleteBefore(d)
		x.entryCount -= deleted
		if deleted == 0 || x.replayed {
			tombstones = append(tombstones, indexTombstone{d.seq, d.record})
		}
	}
	slices.SortFunc(tombstones, func(a, b indexTombstone) int { return cmp.Compare(a.seq, b.seq) })
	origin.addTombstones(tombstones)
	x.entryCount += len(c.entries)
	x.tombstoneCount += len(tombstones)
}

// deleteBefore deletes the entries with the seq of d that were added before d, and returns their
// number.
func (x *originIndex) deleteBefore(d *indexEntry) (deleted int) {
	for i := x.search(d.seq); i < x.entries.len && x.entries.at(i).seq == d.seq; i++ {
		p := x.entries.at(i)
		if p.deletedBy == 0 && p.position() < d.position() {
			p.deletedBy = d.record + 1
			deleted++
		}
	}
	return deleted
}

// search returns the position of the first entry with at least this seq.
func (x *originIndex) search(seq uint64) int {
	if n := x.entries.len; n > 0 { // the seqs of the own run have almost no gaps
		if i := uint64(n-1) - (x.entries.at(n-1).seq - seq); i > 0 && i < uint64(n) && x.entries.at(int(i)).seq == seq &&
			x.entries.at(int(i)-1).seq < seq {
			return int(i)
		}
	}
	return x.entries.search(func(e *indexEntry) bool { return e.seq >= seq })
}

// hides reports whether the first n records deleted the engine's entry with this seq.
func (x *originIndex) hides(seq uint64, n int) bool {
	for l := range x.tombstones {
		list := &x.tombstones[l]
		i := list.search(func(t *indexTombstone) bool { return t.seq >= seq }) // the oldest tombstone of a seq comes first
		if i < list.len && list.at(i).seq == seq {
			return int(list.at(i).record) < n
		}
	}
	return false
}
