package storage

import (
	"encoding/binary"
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// A journal record encodes each index change in few bytes: about ten for a row that gets a new
// seq, where the two operations on the engine take ninety. Most entries point to a cell of the
// same commit, so the record contains the offset of the cell instead of its key.
//
//	tag, for an entry the offset of its cell or its key, [origin], seq
//
// A seq is encoded as the difference from the previous one of the same type, deleted or added.
const (
	tagDeleted byte = 0
	tagCell    byte = 1
	tagKey     byte = 2

	tagMask      = 3 // type bits of a tag
	tagNewOrigin = 4 // the origin differs from the previous record's
)

// indexCodec encodes and decodes index changes in sequence.
type indexCodec struct {
	origin               crdt.Origin
	lastDeleted, lastPut uint64
}

// indexRef is the position of an index entry.
type indexRef struct {
	origin crdt.Origin
	seq    uint64
	set    bool
}

func (x *indexCodec) last(set bool) *uint64 {
	if set {
		return &x.lastPut
	}
	return &x.lastDeleted
}

// appendTag starts the record of p. The caller appends the target of an entry and calls
// appendSeq.
func (x *indexCodec) appendTag(v []byte, p indexRef, sort byte) []byte {
	if p.origin != x.origin {
		sort |= tagNewOrigin
	}
	return append(v, sort)
}

// appendSeq completes the record of p.
func (x *indexCodec) appendSeq(v []byte, p indexRef) []byte {
	if p.origin != x.origin {
		v = binary.BigEndian.AppendUint64(v, uint64(p.origin))
		x.origin = p.origin
	}
	last := x.last(p.set)
	v = binary.AppendVarint(v, int64(p.seq-*last))
	*last = p.seq
	return v
}

// read decodes the record at v[at]; ok is false if it is invalid.
func (x *indexCodec) read(v []byte, at int) (p indexRef, next int, ok bool) {
	tag := v[at]
	p.set = tag&tagMask != tagDeleted
	next = at + 1
	ok = tag&tagMask <= tagKey && tag <= tagMask|tagNewOrigin
	switch {
	case !ok:
		return p, next, false
	case tag&tagMask == tagCell:
		_, n := binary.Uvarint(v[next:])
		next, ok = next+n, n > 0
	case tag&tagMask == tagKey:
		_, next, ok = readBytes(v, next)
	}
	if ok && tag&tagNewOrigin != 0 {
		if len(v)-next < 8 {
			return p, next, false
		}
		x.origin = crdt.Origin(binary.BigEndian.Uint64(v[next:]))
		next += 8
	}
	if !ok {
		return p, next, false
	}
	distance, n := binary.Varint(v[next:])
	last := x.last(p.set)
	*last += uint64(distance)
	p.origin, p.seq = x.origin, *last
	return p, next + n, n > 0
}

// appendIndexChanges encodes the index changes for the present record, whose cells start at offset
// cells. It leaves the entries of later cells to the records of those cells.
func (e *journalEncoder) appendIndexChanges(v []byte, cells int) []byte {
	var x indexCodec
	ops := e.batch.cellOps
	for i := range e.changes {
		for len(e.changes[i]) > 0 {
			o := decodeOp(e.changes[i], 0)
			// A flush adds the entries of a cell before the cell itself.
			belongsToLaterCell := o.set && e.to < len(ops) && e.entries >= ops[e.to-1].entriesBefore
			if belongsToLaterCell || len(v) >= e.maxBytes {
				return v
			}
			e.changes[i] = e.changes[i][o.end:]
			p := indexRef{set: o.set}
			p.origin, p.seq = parseIndexKey(o.key)
			if o.set {
				v = e.appendEntry(v, &x, p, o.val, cells)
			} else {
				v = x.appendTag(v, p, tagDeleted)
			}
			v = x.appendSeq(v, p)
		}
	}
	return v
}

// appendEntry appends the tag and the target of the next index entry.
func (e *journalEncoder) appendEntry(v []byte, x *indexCodec, p indexRef, target []byte, cells int) []byte {
	ops := e.batch.cellOps
	for e.nextCell < len(ops) && ops[e.nextCell].entriesBefore <= e.entries {
		e.nextCell++
	}
	e.entries++
	if c := e.adjacentCell(target); c != nil {
		return binary.AppendUvarint(x.appendTag(v, p, tagCell), uint64(cells+c.start-ops[e.from].start))
	}
	return append(binary.AppendUvarint(x.appendTag(v, p, tagKey), uint64(len(target))), target...)
}

// adjacentCell returns the cell that an index entry points to, if the present record has that cell,
// and it is the last cell before the entry or the next one after it.
func (e *journalEncoder) adjacentCell(target []byte) *cellOp {
	b := e.batch
	for i := min(e.nextCell, e.to-1); i >= max(e.nextCell-1, e.from); i-- {
		if c := &b.cellOps[i]; isEscapedForm(b.cells[c.keyStart+len(cellSpace):c.keyEnd], target) {
			return c
		}
	}
	return nil
}

// appendTarget appends the target (kind and key) of the index entry at v[at].
func appendTarget(b, v []byte, at int) []byte {
	if v[at]&tagMask == tagKey {
		text, _, _ := readBytes(v, at+1)
		return append(b, text...)
	}
	cell, _ := binary.Uvarint(v[at+1:])
	b, _ = unescape(b, decodeOp(v, int(cell)).key[len(cellSpace):]) // the record was checked or encoded by this process
	return b
}

// checkIndexChanges checks the index changes of a journal record.
func checkIndexChanges(r journalRecord) error {
	var cells []int // offsets of the cells
	for at := r.cells; at < r.index; {
		o := decodeOp(r.value, at)
		if _, err := unescape(nil, o.key[len(cellSpace):]); err != nil {
			return err
		}
		cells = append(cells, at)
		at = o.end
	}
	var x indexCodec
	v := r.value[:r.end]
	for at := r.index; at < r.end; {
		_, next, ok := x.read(v, at)
		if ok && v[at]&tagMask == tagCell {
			cell, _ := binary.Uvarint(v[at+1:])
			_, ok = slices.BinarySearch(cells, int(min(cell, uint64(r.end))))
		}
		if !ok {
			return crdt.ErrCorrupt
		}
		at = next
	}
	return nil
}

// isEscapedForm reports whether escaped is the escaped form of raw.
func isEscapedForm(escaped, raw []byte) bool {
	at := 0
	for _, c := range raw {
		if at+1 >= len(escaped) || escaped[at] != c {
			return false
		}
		at++
		if c == escapeByte {
			if escaped[at] != escapedNul {
				return false
			}
			at++
		}
	}
	return len(escaped) == at+2
}
