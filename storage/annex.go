package storage

import (
	"errors"

	"github.com/openclaw/clawd/crdt"
)

// The rows of ended runs stay for a day, and do not change. If a cell has many of them, they are in annexes: further records, which a
// change of the cell does not rewrite. Readers get the whole cell, and so does a node that imports this store.

// MaxAnnexes bounds the reads that load one cell.
const MaxAnnexes = 8

// annexKind puts annexes among the cells, so that they pass through the write buffer with them.
const annexKind crdt.Kind = 0x7f

const annexVersion = 1

func annexKey(kind crdt.Kind, key string, number uint8) string {
	return string([]byte{byte(kind), number}) + key
}

// PutAnnex writes an annex of a cell, with those of the slots that have its number.
func (b *Batch) PutAnnex(kind crdt.Kind, key string, number uint8, slots []Slot) {
	b.value = crdt.Seal(appendSlots(append(b.value[:0], annexVersion), slots, number), 0)
	b.putCellValue(annexKind, annexKey(kind, key, number))
}

// DeleteAnnex deletes an annex of a cell.
func (b *Batch) DeleteAnnex(kind crdt.Kind, key string, number uint8) {
	b.DeleteCell(annexKind, annexKey(kind, key, number))
}

// addAnnexes completes c, which was decoded from the record of a cell with annexes.
func (q Queries) addAnnexes(kind crdt.Kind, key string, c *Cell) (found bool, err error) {
	if engine, live := q.reader.(Engine); live { // a commit between two reads could move rows, so all come from one snapshot
		snapshot, err := engine.Snapshot()
		if err != nil {
			return false, err
		}
		found, err = Queries{reader: snapshot}.Cell(kind, key, c)
		return found, errors.Join(err, snapshot.Close())
	}
	s := scratches.Get().(*scratch)
	defer s.release()
	for number := uint8(1); number <= c.Annexes; number++ {
		s.key = appendCellKey(s.key[:0], annexKind, annexKey(kind, key, number))
		val, _, err := q.get(s)
		if err != nil {
			return false, err
		}
		d, err := crdt.Open(val, annexVersion) // also fails if the annex is missing
		if err == nil {
			c.decodeSlots(d, number)
			err = d.End()
		}
		if err != nil {
			return false, decodeError(s.key, err)
		}
	}
	return true, nil
}

// withoutAnnexes returns a pair of the space of cells as a transfer contains it: a cell as one record, and nil for an annex.
func (q Queries) withoutAnnexes(k, val []byte) ([]byte, error) {
	kind := crdt.Kind(k[len(cellSpace)])
	if kind == annexKind {
		return nil, nil
	}
	if len(val) < 2 || val[1]&cellHasAnnexes == 0 {
		return val, nil
	}
	key, err := unescape(nil, k[len(cellSpace)+1:])
	if err != nil {
		return nil, err
	}
	var c Cell
	if _, err := q.Cell(kind, string(key), &c); err != nil {
		return nil, err
	}
	c.Annexes = 0
	for i := range c.Slots {
		c.Slots[i].Annex = 0
	}
	return c.append(nil), nil
}
