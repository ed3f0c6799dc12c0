package repair

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/storage"
)

// Stores are the two stores of a rebuild. No replica has them open.
type Stores struct {
	Old    storage.Queries
	Loaded *storage.Store // the snapshot of the donor
	Own    *History       // of Old
	// Damaged states that only the necessary parts of Old may be read.
	Damaged bool
}

// Merge adds to a snapshot what only the old store has, and returns what it could not add. The
// vectors of the result claim exactly what its totals contain.
func Merge(now crdt.Instant, s Stores) (loss string, err error) {
	theirs, err := ReadHistory(s.Loaded.Queries, 0, now)
	if err != nil {
		return "", err
	}
	m := merger{Stores: s, own: index(s.Own), donor: index(theirs)}
	g := m.donor.gapTo(m.own)
	since := theirs.Since
	if g.addsTotals {
		since = max(since, s.Own.Since)
		m.addTotals()
	}
	m.batch.PutReceiptsSince(since, 0)
	for _, r := range s.Own.Runs {
		m.addRun(r, slices.Contains(g.lost, r))
	}
	m.dropDeletedCounters()
	if loss = g.loss(); loss != "" || s.Damaged || m.err != nil {
		return loss, m.err
	}
	return m.checkTotals(now)
}

// merger is one call of Merge. After its first error, it writes nothing more.
type merger struct {
	Stores
	own, donor *indexed
	ages       billing.Ages // of the merged store
	batch      storage.Batch
	err        error
}

// batchBytes bounds the memory of a merger.
const batchBytes = 4 << 20

// goesOn notes the result of a step. Each walk meets a key only once, so it need not see its own
// writes.
func (m *merger) goesOn(err error) bool {
	m.err = cmp.Or(m.err, err)
	if m.batch.Bytes() >= batchBytes {
		m.commit(nil)
	}
	return m.err == nil
}

// commit ends a walk with its result.
func (m *merger) commit(err error) {
	if m.err = cmp.Or(m.err, err); m.err == nil {
		m.err = m.Loaded.Commit(&m.batch, false)
	}
	m.batch.Reset()
}

// addRun adds the changes of a run that the donor lacks. Of a lost run, it saves the registers.
func (m *merger) addRun(r run, isLost bool) {
	has := m.donor.of(r)
	takesRows := !isLost && (!has.Collected || has.Seq < r.Seq)
	hasRegisters := false
	err := m.Old.Index(r.Origin, has.Seq, func(_ uint64, kind crdt.Kind, key string) bool {
		if kind == crdt.KindRegister {
			hasRegisters = true
			return m.goesOn(m.joinRegister(key))
		}
		return !takesRows || m.goesOn(m.joinRow(r.Origin, kind, key))
	})
	description, _ := has.Join(r.Run)
	isNewMember := !r.Collected && !has.Collected
	switch {
	case takesRows && has.Seq < r.Seq:
		r.Run = description
		r.Dropped = max(r.Dropped, has.Dropped)
		r.Stable = max(r.Stable, has.Stable)
		m.putRun(r)
	case hasRegisters || isNewMember:
		if has.Collected {
			description.SealedAt = max(description.SealedAt, 1)
			m.batch.PutCollected(r.Origin)
		}
		m.batch.PutRun(description)
	}
	m.commit(err)
}

// putRun makes the snapshot describe a run as the old store does.
func (m *merger) putRun(r run) {
	b := &m.batch
	b.DeleteRun(r.Origin)
	b.DeleteVector(r.Origin)
	b.DeleteCollected(r.Origin)
	receipt := storage.Receipt{Dropped: r.Dropped, Node: r.Node, Started: r.Started}
	if r.Collected && !r.Estimated {
		receipt.Closed = true
		receipt.Have = r.Seq
	}
	b.PutReceipt(r.Origin, receipt)
	if r.Forgotten {
		return
	}
	b.PutRun(r.Run)
	if r.Collected {
		b.PutCollected(r.Origin)
	} else {
		b.PutVector(r.Origin, storage.Vector(r.Vector))
	}
}

func (m *merger) joinRegister(key string) error {
	ours, _, errOurs := m.Old.Register(key)
	theirs, found, errTheirs := m.Loaded.Register(key)
	if joined, newValue, newListing := theirs.Join(ours); newValue || newListing {
		if storage.IsLarge(key, &theirs) {
			m.batch.DeleteLargeValue(key)
		}
		m.batch.PutRegister(key, joined)
		if found {
			m.batch.DeleteIndex(theirs.Origin, theirs.Seq)
		}
		m.batch.PutIndex(joined.Origin, joined.Seq, crdt.KindRegister, key)
	}
	return cmp.Or(errOurs, errTheirs)
}

func (m *merger) joinRow(origin crdt.Origin, kind crdt.Kind, key string) error {
	var ours, theirs storage.Cell
	_, errOurs := m.Old.Cell(kind, key, &ours)
	_, errTheirs := m.Loaded.Cell(kind, key, &theirs)
	before := *cmp.Or(theirs.Slot(origin), new(crdt.Row))
	joined, delta := before.Join(*cmp.Or(ours.Slot(origin), new(crdt.Row)))
	if delta.Changed {
		if before.Seq != 0 {
			m.batch.DeleteIndex(origin, before.Seq)
		}
		theirs.PutSlot(origin, joined)
		m.add(kind, key, &theirs, &ours, crdt.Total{}.Add(delta))
		m.batch.PutIndex(origin, joined.Seq, kind, key)
	}
	return cmp.Or(errOurs, errTheirs)
}

// addTotals adds what the old store has of rows that it has dropped.
func (m *merger) addTotals() {
	var theirs storage.Cell
	for _, kind := range crdt.RowKinds {
		m.commit(m.Old.Cells(kind, "", "", func(key string, ours *storage.Cell) bool {
			var ofRows crdt.Total
			for _, slot := range ours.Slots {
				ofRows = ofRows.Add(crdt.Delta{Consumed: slot.Row.Consumed, Refunded: slot.Row.Refunded})
			}
			_, err := m.Loaded.Cell(kind, key, &theirs)
			m.add(kind, key, &theirs, ours, ours.Total.Minus(ofRows))
			return m.goesOn(err)
		}))
	}
}

// add writes a cell of the snapshot with further consumption. A bucket continues from the level that
// was stored last.
func (m *merger) add(kind crdt.Kind, key string, theirs, ours *storage.Cell, more crdt.Total) {
	theirs.Total = theirs.Total.Plus(more)
	if ours.Check.WallMS > theirs.Check.WallMS {
		theirs.Check = ours.Check
	}
	m.batch.PutCell(kind, key, theirs)
}

// dropDeletedCounters deletes the counters of one store that a register of the other has ended.
func (m *merger) dropDeletedCounters() {
	m.commit(m.Loaded.Cells(crdt.KindCounter, "", "", func(key string, c *storage.Cell) bool {
		deleted, err := keyvalue.IsDeleted(m.Loaded.Queries, key)
		if deleted {
			m.batch.DeleteCell(crdt.KindCounter, key)
			for _, slot := range c.Slots {
				m.batch.DeleteIndex(slot.Origin, slot.Row.Seq)
			}
		}
		return m.goesOn(err)
	}))
}
