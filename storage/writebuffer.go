package storage

import (
	"math/rand/v2"

	"github.com/zeebo/xxh3"
)

// writeBuffer holds what the latest commits wrote to cells and the index. The engine below it
// has only their journal records so far. The cell of an active agent changes with every flush:
// the buffer stores each version, and the engine receives only the last one.
//
// Journal records are numbered from 0 within a buffer, and nothing is overwritten: a reader that
// uses only the first n records keeps seeing the same state. Readers always stop at the end of a
// commit. The buffer is released as a whole when the engine has its contents.
type writeBuffer struct {
	firstRecord uint64   // number of the first record in the journal
	records     [][]byte // journal records
	bytes       int
	index       bufferIndex

	seed     uint64   // random, so that callers cannot choose keys that collide
	table    []uint32 // open addressing by hash: number of a cell + 1
	hashes   []uint32 // by cell number
	latest   []uint32 // by cell number: its latest version
	versions chunkedList[version]
	sorted   cellOrder

	// The sizes when the last complete window of commits began, and when the present one did.
	lastWindow, window bufferSize
}

type bufferSize struct{ cells, versions int }

// windowVersions is the least number of versions in a window. A commit for a few waiting callers is
// too small a sample.
const windowVersions = 4096

// version is the record of a cell as one commit wrote it.
type version struct {
	record, offset uint32
	previous       uint32 // previous version + 1; 0 = none
}

// nextRecord is the number of the next record in the journal.
func (w *writeBuffer) nextRecord() uint64 { return w.firstRecord + uint64(len(w.records)) }

func newWriteBuffer(firstRecord uint64) *writeBuffer {
	return &writeBuffer{firstRecord: firstRecord, seed: rand.Uint64()}
}

func (w *writeBuffer) hash(key []byte) uint32 { return uint32(xxh3.HashSeed(key, w.seed)) }

// addRecord adds a journal record, and returns its number within the buffer.
func (w *writeBuffer) addRecord(record journalRecord) uint32 {
	if w.versions.len-w.window.versions >= windowVersions {
		w.lastWindow = w.window
		w.window = bufferSize{len(w.latest), w.versions.len}
	}
	w.records = append(w.records, record.value)
	w.bytes += len(record.value)
	return uint32(len(w.records) - 1)
}

// oftenReplaces reports whether more than a third of the latest versions replaced cells that the
// buffer already had. Then a larger buffer saves the engine more writes.
func (w *writeBuffer) oftenReplaces() bool {
	since := w.window
	if w.versions.len-since.versions < windowVersions {
		since = w.lastWindow
	}
	return 3*(len(w.latest)-since.cells) < 2*(w.versions.len-since.versions)
}

// enoughVersions is the number of versions per cell at which draining costs little compared with
// the commits.
const enoughVersions = 16

// hasFewVersions reports whether the average cell has fewer than enoughVersions.
func (w *writeBuffer) hasFewVersions() bool { return w.versions.len < enoughVersions*len(w.latest) }

// putCell adds the cell record at the given offset of a journal record and returns the offset
// of the next one.
func (w *writeBuffer) putCell(record uint32, offset int) int {
	o := decodeOp(w.records[record], offset)
	w.versions.push(version{record: record, offset: uint32(offset)})
	v := uint32(w.versions.len - 1)
	hash := w.hash(o.key)
	if (len(w.latest)+1)*4 > len(w.table)*3 {
		w.growTable()
	}
	slot, cell, found := w.find(hash, o.key)
	if !found {
		w.table[slot] = uint32(len(w.latest)) + 1
		w.hashes = append(w.hashes, hash)
		w.latest = append(w.latest, v)
		return o.end
	}
	w.versions.at(int(v)).previous = w.latest[cell] + 1
	w.latest[cell] = v
	return o.end
}

// find returns the table slot that key occupies or would occupy.
func (w *writeBuffer) find(hash uint32, key []byte) (slot, cell uint32, found bool) {
	mask := uint32(len(w.table) - 1)
	for slot = hash & mask; w.table[slot] != 0; slot = (slot + 1) & mask {
		if cell = w.table[slot] - 1; w.hashes[cell] == hash && string(w.cellKey(cell)) == string(key) {
			return slot, cell, true
		}
	}
	return slot, 0, false
}

const minTableSize = 64

func (w *writeBuffer) growTable() {
	w.table = make([]uint32, max(minTableSize, 2*len(w.table)))
	mask := uint32(len(w.table) - 1)
	for cell, hash := range w.hashes {
		slot := hash & mask
		for w.table[slot] != 0 {
			slot = (slot + 1) & mask
		}
		w.table[slot] = uint32(cell) + 1
	}
}

func (w *writeBuffer) latestVersion(cell uint32) *version { return w.versions.at(int(w.latest[cell])) }

func (w *writeBuffer) cellKey(cell uint32) []byte {
	v := w.latestVersion(cell)
	return decodeOp(w.records[v.record], int(v.offset)).key
}

// get returns the record of a cell after the first n records. found is false if none of them
// wrote the cell; a deletion is found, with set == false.
func (w *writeBuffer) get(key []byte, n int) (o batchOp, found bool) {
	if len(w.table) == 0 {
		return batchOp{}, false
	}
	_, cell, found := w.find(w.hash(key), key)
	if !found {
		return batchOp{}, false
	}
	return w.asOf(cell, n)
}

func (w *writeBuffer) asOf(cell uint32, n int) (o batchOp, found bool) {
	for v := w.latestVersion(cell); ; v = w.versions.at(int(v.previous - 1)) {
		if int(v.record) < n {
			return decodeOp(w.records[v.record], int(v.offset)), true
		}
		if v.previous == 0 {
			return batchOp{}, false
		}
	}
}
