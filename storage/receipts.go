package storage

import (
	"encoding/binary"

	"github.com/openclaw/clawd/crdt"
)

// Receipt says what the totals of a store contain of one run, beyond the rows that it still has.
// It outlives the description of the run.
type Receipt struct {
	// Dropped is the greatest seq of a row that only the totals still contain.
	Dropped uint64
	// Closed reports that the vector of the run was deleted when it had reached Have.
	Closed  bool
	Have    uint64
	Node    crdt.NodeID
	Started crdt.HLC
}

// A receipt is stored as a cell of its own kind, with its numbers in the marks. So it travels with
// each snapshot, and earlier releases accept it there.
const receiptKind crdt.Kind = 0x7e

// receiptsSince is the run whose receipt says, in Started, since when a store keeps receipts.
const receiptsSince crdt.Origin = 0

func receiptKey(run crdt.Origin) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(run)))
}

// PutReceipt writes the receipt of a run.
func (b *Batch) PutReceipt(run crdt.Origin, r Receipt) {
	marks := []Mark{{Node: r.Node, Mark: r.Dropped}}
	if r.Closed {
		marks = append(marks, Mark{Mark: r.Have})
	}
	b.PutCell(receiptKind, receiptKey(run), &Cell{Check: Checkpoint{Present: true, Reset: r.Started, Marks: marks}})
}

func receiptOf(c *Cell) (r Receipt) {
	marks := c.Check.Marks
	if len(marks) > 0 {
		r = Receipt{Node: marks[0].Node, Dropped: marks[0].Mark, Started: c.Check.Reset}
	}
	if len(marks) > 1 {
		r.Closed = true
		r.Have = marks[1].Mark
	}
	return r
}

// Receipt reads the receipt of a run.
func (q Queries) Receipt(run crdt.Origin) (r Receipt, found bool, err error) {
	var c Cell
	found, err = q.Cell(receiptKind, receiptKey(run), &c)
	return receiptOf(&c), found, err
}

// Receipts returns the receipts of all runs.
func (q Queries) Receipts() (map[crdt.Origin]Receipt, error) {
	all := make(map[crdt.Origin]Receipt)
	return all, q.Cells(receiptKind, "", receiptKey(receiptsSince), func(key string, c *Cell) bool {
		if len(key) == 8 {
			all[crdt.Origin(binary.BigEndian.Uint64([]byte(key)))] = receiptOf(c)
		}
		return true
	})
}

// PutReceiptsSince notes the time, in unix ms, until which an earlier release may have collected
// rows without a receipt. It is 0 for a store that has always kept receipts.
//
// run is the current run, or 0 for a new store. Another current run shows that an earlier release
// has used the store since.
func (b *Batch) PutReceiptsSince(ms int64, run crdt.Origin) {
	b.PutReceipt(receiptsSince, Receipt{Started: crdt.NewHLC(ms, 0), Dropped: uint64(run)})
}

// ReceiptsSince reads that time. valid is false if an earlier release has used the store last.
func (q Queries) ReceiptsSince() (ms int64, valid bool, err error) {
	r, found, errReceipt := q.Receipt(receiptsSince)
	current, ran, errRun := q.CurrentRun()
	_, imported, errImport := q.reader.Get([]byte(importingKey), nil)
	isNew := !ran || imported || r.Dropped == 0
	valid = found && (isNew || crdt.Origin(r.Dropped) == current.Origin)
	return r.Started.WallMS(), valid, firstError(errReceipt, errRun, errImport)
}
