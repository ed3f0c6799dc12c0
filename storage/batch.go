package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/openclaw/clawd/crdt"
)

// maxBatchBytes is far below the 4 GiB that a Pebble batch can hold.
const maxBatchBytes = 1 << 30

// Batch collects writes that become visible and durable together. A later write of a key
// replaces an earlier one. Batch uses Pebble's batch representation, so that a commit needs no
// conversion; Reset keeps the memory. It is not safe for concurrent use.
type Batch struct {
	repr  []byte // header, then one record per operation
	value []byte // scratch buffer: a value is encoded here first, because its length precedes it
	ops   uint32

	// Records of cells, which sortCells appends to repr in the order of their keys.
	cells   []byte
	cellOps []cellOp

	// Records of the index, which follow the cells. Pebble's memtable inserts adjacent keys
	// much faster than scattered ones, and a flush moves each index entry from an old seq to a
	// new one.
	indexDeletes []byte // deletions that cannot concern an entry of this batch
	index        []byte // all other index operations, in order
	lowestSeq    uint64 // lowest seq of the entries in index; undefined while index is empty

	indexOpCount uint32
	entryCount   int    // number of indexOpCount that add an entry
	unbuffered   bool   // bypasses the write buffer: see bufferedEngine
	self         []byte // encoded Self that the batch writes
}

// cellOp is the position of one record in cells.
type cellOp struct {
	start, keyStart, keyEnd, end int

	entriesBefore int // index entries that were added before this cell; its own entry is the last of them or follows next
}

// NewBatch returns an empty batch. The zero value is one too.
func NewBatch() *Batch { return new(Batch) }

// Len is the number of operations.
func (b *Batch) Len() int { return int(b.ops) }

// Bytes is the encoded size of the batch.
func (b *Batch) Bytes() int {
	return max(len(b.repr), batchrepr.HeaderLen) + len(b.cells) + len(b.indexDeletes) + len(b.index)
}

// Reset empties the batch and keeps its memory.
func (b *Batch) Reset() {
	b.repr = b.repr[:0]
	b.indexDeletes = b.indexDeletes[:0]
	b.index = b.index[:0]
	b.cells, b.cellOps = b.cells[:0], b.cellOps[:0]
	b.ops = 0
	b.indexOpCount = 0
	b.entryCount = 0
	b.unbuffered = false
	b.self = nil
}

// Join appends the operations of o and does not change o.
func (b *Batch) Join(o *Batch) {
	b.reserveHeader()
	b.ops += o.ops
	b.indexOpCount += o.indexOpCount
	b.unbuffered = b.unbuffered || o.unbuffered
	if o.self != nil {
		b.self = o.self
	}
	b.repr = append(b.repr, o.repr[min(len(o.repr), batchrepr.HeaderLen):]...)
	shift := len(b.cells)
	b.cells = append(b.cells, o.cells...)
	for _, op := range o.cellOps {
		b.cellOps = append(b.cellOps, cellOp{
			op.start + shift, op.keyStart + shift, op.keyEnd + shift, op.end + shift, op.entriesBefore + b.entryCount,
		})
	}
	b.entryCount += o.entryCount
	// The deletions of o may concern entries of b.
	if len(b.index) == 0 || o.lowestSeq < b.lowestSeq {
		b.lowestSeq = o.lowestSeq
	}
	b.index = append(append(b.index, o.indexDeletes...), o.index...)
}

// PutCell writes the record of one counter key, without its annexes. The batch does not retain c.
func (b *Batch) PutCell(kind crdt.Kind, key string, c *Cell) {
	b.value = c.append(b.value[:0])
	b.putCellValue(kind, key)
}

// putCellValue writes b.value under the key of a cell.
func (b *Batch) putCellValue(kind crdt.Kind, key string) {
	op := b.cellOp(pebble.InternalKeyKindSet, kind, key)
	b.cells = binary.AppendUvarint(b.cells, uint64(len(b.value)))
	b.cells = append(b.cells, b.value...)
	op.end = len(b.cells)
}

// DeleteCell deletes the record of a counter key.
func (b *Batch) DeleteCell(kind crdt.Kind, key string) {
	b.cellOp(pebble.InternalKeyKindDelete, kind, key)
}

// cellOp starts the record of a cell. To add a value, the caller appends it and moves the end.
func (b *Batch) cellOp(op pebble.InternalKeyKind, kind crdt.Kind, key string) *cellOp {
	b.ops++
	at := len(b.cells)
	b.cells = append(b.cells, byte(op))
	b.cells = binary.AppendUvarint(b.cells, uint64(cellKeyLen(key)))
	start := len(b.cells)
	b.cells = appendCellKey(b.cells, kind, key)
	end := len(b.cells)
	b.cellOps = append(b.cellOps, cellOp{at, start, end, end, b.entryCount})
	return &b.cellOps[len(b.cellOps)-1]
}

// sortCells appends the records of cells to repr, sorted by key and, for the same key, in their
// original order. A flush visits agents in the order in which they were used; Pebble's memtable
// inserts sorted keys faster.
func (b *Batch) sortCells() {
	slices.SortFunc(b.cellOps, func(x, y cellOp) int {
		if c := bytes.Compare(b.cells[x.keyStart:x.keyEnd], b.cells[y.keyStart:y.keyEnd]); c != 0 {
			return c
		}
		return x.start - y.start
	})
	b.repr = slices.Grow(b.repr, len(b.cells)+len(b.indexDeletes)+len(b.index))
	for _, op := range b.cellOps {
		b.repr = append(b.repr, b.cells[op.start:op.end]...)
	}
	b.cells, b.cellOps = b.cells[:0], b.cellOps[:0]
}

// PutIndex adds an index entry from a seq of origin to a row or register. The caller deletes
// the superseded entry in the same batch, and never overwrites an existing entry.
func (b *Batch) PutIndex(origin crdt.Origin, seq uint64, kind crdt.Kind, key string) {
	b.beginEntry(origin, seq, 1+len(key))
	b.index = append(append(b.index, byte(kind)), key...)
}

// beginEntry starts the record of an index entry; the caller appends exactly n bytes next.
func (b *Batch) beginEntry(origin crdt.Origin, seq uint64, n int) {
	if len(b.index) == 0 || seq < b.lowestSeq {
		b.lowestSeq = seq
	}
	b.entryCount++
	b.index = b.indexOp(b.index, pebble.InternalKeyKindSet, origin, seq)
	b.index = binary.AppendUvarint(b.index, uint64(n))
}

// DeleteIndex deletes one index entry.
func (b *Batch) DeleteIndex(origin crdt.Origin, seq uint64) {
	if len(b.index) == 0 || seq < b.lowestSeq {
		b.indexDeletes = b.indexOp(b.indexDeletes, pebble.InternalKeyKindDelete, origin, seq)
		return
	}
	b.index = b.indexOp(b.index, pebble.InternalKeyKindDelete, origin, seq)
}

// DeleteIndexRange deletes all index entries of origin.
func (b *Batch) DeleteIndexRange(origin crdt.Origin) {
	b.unbuffered = true
	b.index = b.indexOp(b.index, pebble.InternalKeyKindRangeDelete, origin, 0)
	// The end is exclusive, and one byte longer than any key of the origin.
	b.index = binary.AppendUvarint(b.index, uint64(indexKeyLen+1))
	b.index = after(appendIndexKey(b.index, origin, math.MaxUint64))
}

// PutVector writes the version vector entry of origin.
func (b *Batch) PutVector(origin crdt.Origin, v Vector) {
	b.putNumbered(vectorSpace, uint64(origin), v.append(b.value[:0]))
}

// DeleteVector deletes the version vector entry of origin.
func (b *Batch) DeleteVector(origin crdt.Origin) { b.deleteNumbered(vectorSpace, uint64(origin)) }

// PutRun writes a run's descriptor.
func (b *Batch) PutRun(r crdt.Run) {
	b.putNumbered(runSpace, uint64(r.Origin), appendRun(b.value[:0], r))
}

// DeleteRun deletes a run's descriptor.
func (b *Batch) DeleteRun(origin crdt.Origin) { b.deleteNumbered(runSpace, uint64(origin)) }

// PutHighWater writes this node's high-water mark of a bucket. The reservation is valid only
// after a commit with sync.
func (b *Batch) PutHighWater(key string, hw HighWater) {
	b.putNamed(highWaterSpace, key, hw.append(b.value[:0]))
}

// DeleteHighWater deletes this node's high-water mark of a bucket.
func (b *Batch) DeleteHighWater(key string) {
	b.deleteNamed(highWaterSpace, key)
}

// PutCurrentRun stores the run under which this process writes. Commit it with sync before the
// first row of the run.
func (b *Batch) PutCurrentRun(r crdt.Run) {
	b.putMeta(currentRunKey, appendRun(b.value[:0], r))
}

// PutCollected records that the rows of an ended run were collected. The caller can then ignore
// rows of this run that arrive later.
func (b *Batch) PutCollected(origin crdt.Origin) {
	b.putNumbered(collectedSpace, uint64(origin), appendMarker(b.value[:0]))
}

// DeleteCollected deletes the record of PutCollected.
func (b *Batch) DeleteCollected(origin crdt.Origin) {
	b.deleteNumbered(collectedSpace, uint64(origin))
}

func (b *Batch) putSelf(s Self, schema uint64) {
	b.unbuffered, b.self = true, s.append(nil, schema)
	b.putMeta(selfKey, s.append(b.value[:0], schema))
}

func (b *Batch) putMeta(key string, value []byte) {
	b.set(len(key))
	b.repr = append(b.repr, key...)
	b.setValue(value)
}

func (b *Batch) putNamed(space, key string, value []byte) {
	b.value = value
	b.set(namedKeyLen(space, key))
	b.repr = appendNamedKey(b.repr, space, key)
	b.setValue(value)
}

func (b *Batch) deleteNamed(space, key string) {
	b.delete(namedKeyLen(space, key))
	b.repr = appendNamedKey(b.repr, space, key)
}

func (b *Batch) putNumbered(space string, n uint64, value []byte) {
	b.value = value
	b.set(len(space) + 8)
	b.repr = appendNumberedKey(b.repr, space, n)
	b.setValue(value)
}

func (b *Batch) deleteNumbered(space string, n uint64) {
	b.delete(len(space) + 8)
	b.repr = appendNumberedKey(b.repr, space, n)
}

// set, delete and op start a record; the caller appends exactly keyLen bytes of key next.
func (b *Batch) set(keyLen int)    { b.op(pebble.InternalKeyKindSet, keyLen) }
func (b *Batch) delete(keyLen int) { b.op(pebble.InternalKeyKindDelete, keyLen) }

func (b *Batch) op(kind pebble.InternalKeyKind, keyLen int) {
	b.reserveHeader()
	b.ops++
	b.repr = append(b.repr, byte(kind))
	b.repr = binary.AppendUvarint(b.repr, uint64(keyLen))
}

// indexOp appends a record of the index to one of its buffers.
func (b *Batch) indexOp(to []byte, kind pebble.InternalKeyKind, origin crdt.Origin, seq uint64) []byte {
	b.ops++
	b.indexOpCount++
	to = append(to, byte(kind), byte(indexKeyLen)) // the length is a varint of one byte
	return appendIndexKey(to, origin, seq)
}

func (b *Batch) reserveHeader() {
	if len(b.repr) == 0 {
		b.repr = append(b.repr, make([]byte, batchrepr.HeaderLen)...)
	}
}

// setValue completes a set record.
func (b *Batch) setValue(v []byte) {
	b.repr = binary.AppendUvarint(b.repr, uint64(len(v)))
	b.repr = append(b.repr, v...)
}

// encode returns the complete representation with its header. The batch still owns it.
func (b *Batch) encode() ([]byte, error) {
	if b.Bytes() > maxBatchBytes {
		return nil, fmt.Errorf("storage: batch of %d bytes exceeds the limit of %d", b.Bytes(), maxBatchBytes)
	}
	b.reserveHeader()
	b.sortCells()
	b.repr = append(append(b.repr, b.indexDeletes...), b.index...)
	b.indexDeletes = b.indexDeletes[:0]
	b.index = b.index[:0]
	b.indexOpCount = 0
	b.entryCount = 0
	b.unbuffered = true // cells and index operations are no longer separate
	batchrepr.SetSeqNum(b.repr, 0)
	batchrepr.SetCount(b.repr, b.ops)
	return b.repr, nil
}

// releaseBuffer drops the buffer, because the engine retains a large one.
func (b *Batch) releaseBuffer() {
	b.repr = nil
	b.ops = 0
	b.indexOpCount = 0
	b.entryCount = 0
}

// addOthers adds the operations of o on everything except cells and the index.
func (b *Batch) addOthers(o *Batch) {
	b.reserveHeader()
	b.repr = append(b.repr, o.repr[min(len(o.repr), batchrepr.HeaderLen):]...)
	b.ops += o.ops - o.indexOpCount - uint32(len(o.cellOps))
}

// addCell adds the record of a cell at from[at].
func (b *Batch) addCell(from []byte, at int) {
	o := decodeOp(from, at)
	b.ops++
	start := len(b.cells)
	key := start + o.keyStart - at
	b.cells = append(b.cells, from[at:o.end]...)
	b.cellOps = append(b.cellOps, cellOp{start, key, key + len(o.key), len(b.cells), b.entryCount})
}

// addEntry adds the index entry that the journal record encodes at from[at].
func (b *Batch) addEntry(origin crdt.Origin, seq uint64, from []byte, at int) {
	b.value = appendTarget(b.value[:0], from, at)
	b.beginEntry(origin, seq, len(b.value))
	b.index = append(b.index, b.value...)
}

// putJournal writes a journal record.
func (b *Batch) putJournal(number uint64, value []byte) {
	b.set(journalKeyLen)
	b.repr = appendNumberedKey(b.repr, journalSpace, number)
	b.setValue(value)
}

// deleteJournal deletes the journal records from first up to, but not including, end.
func (b *Batch) deleteJournal(first, end uint64) {
	if first == end {
		return
	}
	b.op(pebble.InternalKeyKindRangeDelete, journalKeyLen)
	b.repr = appendNumberedKey(b.repr, journalSpace, first)
	b.repr = binary.AppendUvarint(b.repr, uint64(journalKeyLen))
	b.repr = appendNumberedKey(b.repr, journalSpace, end)
}
