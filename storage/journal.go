package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/openclaw/clawd/crdt"
)

// A journal record makes cells and index entries of one commit durable. It is an ordinary key of
// the engine, in the batch of its commit. It contains the length of the cell records, those records
// as in a batch, and the index changes (see indexCodec).
const journalVersion = 1

// journalRecord is an encoded journal record with the offsets of its parts.
type journalRecord struct {
	value        []byte
	cells, index int // offsets of the cell records and of the index changes
	end          int // offset of the next record
}

// defaultRecordBytes bounds the cells of a journal record, and also its index changes. A larger
// commit writes several records in one batch, which is as atomic as one record.
//
// Pebble never divides a value between blocks, and the journal sorts directly after the cells. So
// the last block of cells in a table can end with a whole journal record. The lookup of a new agent
// whose name sorts last reads that block whenever the Bloom filter errs, which is one time in a
// hundred. A block of several megabytes does not fit into the cache. With ascending names, a node
// would thus read and allocate megabytes for every hundred agents.
const defaultRecordBytes = 24 << 10

// journalEncoder divides the cells and the index changes of a batch into journal records. It keeps
// their order.
type journalEncoder struct {
	batch    *Batch
	maxBytes int       // see defaultRecordBytes; one cell or one change may exceed it
	from, to int       // the cells of the present record, as positions in batch.cellOps
	changes  [2][]byte // the index operations that are not encoded yet
	entries  int       // number of encoded operations that add an entry
	nextCell int       // the first cell that was added after the next entry
}

func newJournalEncoder(b *Batch, maxBytes int) journalEncoder {
	return journalEncoder{batch: b, maxBytes: maxBytes, changes: [2][]byte{b.indexDeletes, b.index}}
}

// appendJournal encodes the changes of b to cells and the index. Without any, it appends no record.
func appendJournal(records []journalRecord, b *Batch, maxBytes int) []journalRecord {
	e := newJournalEncoder(b, maxBytes)
	for e.to < len(b.cellOps) || len(e.changes[0])+len(e.changes[1]) > 0 {
		records = append(records, e.nextRecord())
	}
	return records
}

func (e *journalEncoder) nextRecord() journalRecord {
	b, cells := e.batch, e.nextCells()
	var head [1 + binary.MaxVarintLen64]byte
	begin := binary.AppendUvarint(append(head[:0], journalVersion), uint64(len(cells)))
	r := journalRecord{cells: len(begin), index: len(begin) + len(cells)}
	b.value = e.appendIndexChanges(b.value[:0], r.cells)
	r.end = r.index + len(b.value)
	v := make([]byte, 0, r.end+4) // exact size, because the write buffer retains it
	v = append(append(append(v, begin...), cells...), b.value...)
	r.value = crdt.Seal(v, 0)
	return r
}

// nextCells chooses the cells of the next record, and returns their encoding.
func (e *journalEncoder) nextCells() []byte {
	ops := e.batch.cellOps
	e.from = e.to
	if e.from == len(ops) {
		return nil
	}
	start := ops[e.from].start
	e.to++
	for e.to < len(ops) && ops[e.to].end-start <= e.maxBytes {
		e.to++
	}
	return e.batch.cells[start:ops[e.to-1].end]
}

// decodeJournal checks a journal record and every record in it, because the write buffer later
// reads them without checks.
func decodeJournal(value []byte) (journalRecord, error) {
	d, err := crdt.Open(value, journalVersion)
	if err != nil {
		return journalRecord{}, err
	}
	cells := d.Uvarint()
	if d.Err() != nil || cells > uint64(d.Len()) {
		return journalRecord{}, crdt.ErrCorrupt
	}
	r := journalRecord{value: value, end: len(value) - 4}
	r.cells = r.end - d.Len()
	r.index = r.cells + int(cells)
	if err := checkCells(value[r.cells:r.index]); err != nil {
		return journalRecord{}, err
	}
	return r, checkIndexChanges(r)
}

// checkCells checks that ops is a sequence of complete cell records.
func checkCells(ops []byte) error {
	for at := 0; at < len(ops); {
		kind := pebble.InternalKeyKind(ops[at])
		key, next, ok := readBytes(ops, at+1)
		if ok && kind == pebble.InternalKeyKindSet {
			_, next, ok = readBytes(ops, next)
		}
		if !ok || kind != pebble.InternalKeyKindSet && kind != pebble.InternalKeyKindDelete || !hasSpace(key, cellSpace) {
			return crdt.ErrCorrupt
		}
		at = next
	}
	return nil
}

// readBytes reads a length at b[at] and the bytes that follow it. Pebble's own reader reads
// beyond the end if the input is truncated within a length.
func readBytes(b []byte, at int) (text []byte, next int, ok bool) {
	n, w := binary.Uvarint(b[at:])
	if w <= 0 || n > uint64(len(b)-at-w) {
		return nil, 0, false
	}
	at += w
	return b[at : at+int(n)], at + int(n), true
}

func isIndexKey(key []byte) bool { return len(key) == indexKeyLen && hasSpace(key, indexSpace) }

func hasSpace(key []byte, space string) bool {
	return len(key) > len(space) && string(key[:len(space)]) == space
}

// batchOp is one record of a batch: a set or a deletion.
type batchOp struct {
	set      bool
	key, val []byte
	keyStart int // offset of the key
	end      int // where the next record does
}

// decodeOp reads the record at b[at], which this process has checked or encoded.
func decodeOp(b []byte, at int) batchOp {
	o := batchOp{set: pebble.InternalKeyKind(b[at]) == pebble.InternalKeyKindSet}
	n, at := readLength(b, at+1)
	o.key, o.keyStart = b[at:at+n], at
	at += n
	if o.set {
		n, at = readLength(b, at)
		o.val = b[at : at+n]
		at += n
	}
	o.end = at
	return o
}

// readLength reads the length at b[at], which usually has one byte, and returns the offset
// behind it.
func readLength(b []byte, at int) (n, next int) {
	if b[at] < 0x80 {
		return int(b[at]), at + 1
	}
	v, w := binary.Uvarint(b[at:])
	return int(v), at + w
}

func parseIndexKey(key []byte) (crdt.Origin, uint64) {
	n := len(indexSpace)
	return crdt.Origin(binary.BigEndian.Uint64(key[n:])), binary.BigEndian.Uint64(key[n+8:])
}

// While a journal exists, the Self is wrapped in a guard with one of these schemas. A release
// that does not know the journal therefore refuses the data, instead of reading it without the
// latest commits. The batch that deletes the journal removes the guard.
const (
	loggedJournalSchema = 3 // The journal is in Pebble's logs: see migration.go.
	journalSchema       = 4
)

func guardSelf(self []byte, schema uint64) []byte {
	v := binary.AppendUvarint([]byte{selfVersion}, schema)
	return crdt.Seal(append(v, self...), 0)
}

// unguardSelf returns the Self in a stored value, and the schema of its guard, or 0 if it has none.
func unguardSelf(val []byte) (self []byte, guard uint64) {
	d, err := crdt.Open(val, selfVersion)
	if err != nil {
		return val, 0
	}
	guard = d.Uvarint()
	if d.Err() != nil || guard != loggedJournalSchema && guard != journalSchema {
		return val, 0
	}
	return val[len(val)-4-d.Len() : len(val)-4], guard
}

func journalError(n uint64, err error) error {
	return fmt.Errorf("storage: journal record %d: %w: %w", n, ErrCorrupt, err)
}
