package storage

import (
	"encoding/binary"

	"github.com/openclaw/clawd/crdt"
)

// Cell is everything that this node stores for one counter key. One commit writes it, so that
// its parts stay consistent. It is a single record, unless many runs have ended: see annex.go.
type Cell struct {
	// Total is the sum of all increments ever applied on this node, including its own.
	Total crdt.Total
	// Check is the checkpoint of the bucket's level, from which the node continues after a
	// restart or after evicting the bucket from memory.
	Check Checkpoint
	// Slots are the rows that were not collected yet, one per origin, in any order.
	Slots []Slot
	// Annexes is the number of further records that contain slots of this cell.
	Annexes uint8
}

// Slot is the row of one origin.
type Slot struct {
	Origin crdt.Origin
	Row    crdt.Row
	Annex  uint8 // number of the annex that contains it, from 1; 0 = the record of the cell
}

// Checkpoint is the state of a bucket's level at WallMS. It is local: nodes neither send nor
// merge it.
type Checkpoint struct {
	Present   bool
	Level     int64 // µtok
	WallMS    int64
	Forfeited uint64 // µtok
	Marks     []Mark
	Reset     crdt.HLC // version of the last applied reset register
}

// Mark is the forfeited amount at the last update from a peer.
type Mark struct {
	Node crdt.NodeID
	Mark uint64 // µtok
}

// Slot returns the row of origin, or nil. The pointer is valid until Slots changes.
func (c *Cell) Slot(origin crdt.Origin) *crdt.Row {
	for i := range c.Slots {
		if c.Slots[i].Origin == origin {
			return &c.Slots[i].Row
		}
	}
	return nil
}

// PutSlot sets the row of origin.
func (c *Cell) PutSlot(origin crdt.Origin, row crdt.Row) {
	if have := c.Slot(origin); have != nil {
		*have = row
		return
	}
	c.Slots = append(c.Slots, Slot{Origin: origin, Row: row})
}

// RemoveSlot removes the row of origin and reports whether it existed.
func (c *Cell) RemoveSlot(origin crdt.Origin) bool {
	for i := range c.Slots {
		if c.Slots[i].Origin == origin {
			last := len(c.Slots) - 1
			c.Slots[i] = c.Slots[last]
			c.Slots = c.Slots[:last]
			return true
		}
	}
	return false
}

// Reset empties the cell and keeps its memory.
func (c *Cell) Reset() {
	*c = Cell{Slots: c.Slots[:0], Check: Checkpoint{Marks: c.Check.Marks[:0]}}
}

// Clone returns a copy that shares nothing with c.
func (c *Cell) Clone() *Cell {
	clone := *c
	clone.Slots = append([]Slot(nil), c.Slots...)
	clone.Check.Marks = append([]Mark(nil), c.Check.Marks...)
	return &clone
}

const cellVersion = 1

// Flags of an encoded cell.
const (
	cellHasCheckpoint = 1 << iota
	cellHasAnnexes
)

func (c *Cell) append(b []byte) []byte {
	start := len(b)
	var flags byte
	if c.Check.Present {
		flags |= cellHasCheckpoint
	}
	if c.Annexes > 0 {
		flags |= cellHasAnnexes
	}
	b = append(b, cellVersion, flags)
	b = crdt.AppendTotal(b, c.Total)
	if c.Check.Present {
		b = c.Check.append(b)
	}
	b = appendSlots(b, c.Slots, 0)
	if c.Annexes > 0 {
		b = append(b, c.Annexes)
	}
	return crdt.Seal(b, start)
}

// appendSlots appends the slots that belong to an annex or, for 0, to the record of the cell.
func appendSlots(b []byte, slots []Slot, annex uint8) []byte {
	var n uint64
	for i := range slots {
		if slots[i].Annex == annex {
			n++
		}
	}
	b = binary.AppendUvarint(b, n)
	for i := range slots {
		if s := &slots[i]; s.Annex == annex {
			b = crdt.AppendRow(binary.BigEndian.AppendUint64(b, uint64(s.Origin)), s.Row)
		}
	}
	return b
}

func (c *Cell) decodeSlots(d *crdt.Reader, annex uint8) {
	for n := d.Count(minSlotBytes); n > 0; n-- {
		c.Slots = append(c.Slots, Slot{Origin: crdt.Origin(d.Uint64()), Row: d.Row(), Annex: annex})
	}
}

func (k *Checkpoint) append(b []byte) []byte {
	b = binary.AppendVarint(b, k.Level)
	b = binary.AppendVarint(b, k.WallMS)
	b = binary.AppendUvarint(b, k.Forfeited)
	b = binary.AppendUvarint(b, uint64(k.Reset))
	b = binary.AppendUvarint(b, uint64(len(k.Marks)))
	for _, m := range k.Marks {
		b = binary.BigEndian.AppendUint64(b, uint64(m.Node))
		b = binary.AppendUvarint(b, m.Mark)
	}
	return b
}

// Minimum encoded sizes of the repeated parts, which limit what a decoder allocates.
const (
	minSlotBytes = 8 + 5 // origin, five varints
	minMarkBytes = 8 + 1 // node, one varint
)

// decode replaces c with an encoded cell and reuses its memory. After an error, c is empty.
func (c *Cell) decode(b []byte) error {
	c.Reset()
	d, err := crdt.Open(b, cellVersion)
	if err != nil {
		return err
	}
	flags := d.Byte()
	c.Total = d.Total()
	if flags&cellHasCheckpoint != 0 {
		c.Check.decode(d)
	}
	c.decodeSlots(d, 0)
	if flags&cellHasAnnexes != 0 {
		if c.Annexes = d.Byte(); c.Annexes == 0 || c.Annexes > MaxAnnexes {
			d.Fail(crdt.ErrCorrupt)
		}
	}
	if flags&^(cellHasCheckpoint|cellHasAnnexes) != 0 {
		d.Fail(crdt.ErrCorrupt)
	}
	if err := d.End(); err != nil {
		c.Reset()
		return err
	}
	return nil
}

func (k *Checkpoint) decode(d *crdt.Reader) {
	k.Present = true
	k.Level = d.Varint()
	k.WallMS = d.Varint()
	k.Forfeited = d.Uvarint()
	k.Reset = crdt.HLC(d.Uvarint())
	for n := d.Count(minMarkBytes); n > 0; n-- {
		k.Marks = append(k.Marks, Mark{Node: crdt.NodeID(d.Uint64()), Mark: d.Uvarint()})
	}
}
