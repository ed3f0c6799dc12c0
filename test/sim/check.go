package sim

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// checkStore compares a disk with the ledger: the totals count each received row once, and the rows are the newest
// versions.
func (w *world) checkStore(p *process) {
	if w.broken != nil || p.m.faulty || !p.alive() {
		return
	}
	d := p.m.disk
	w.checkRegisters(p, d)
	var cell storage.Cell
	for k, key := range w.ledger.keys {
		if _, err := p.store.Cell(key.kind, key.key, &cell); err != nil {
			w.fail("calls", "%s reads %s: expected the record, got %v", p.m.name, w.keyName(k), err)
			return
		}
		want := w.ledger.sum(&d.know, k)
		least := w.ledger.sure(&d.know, k)
		if w.void(&d.regs, k) {
			want, least = amount{}, amount{} // a deleted agent or counter has no rows
		}
		if w.mayBeCollected(p, k) || w.deleted(k) { // a node that has a deletion omits the deleted rows from its pages
			least = amount{}
		}
		// A lossy node may count too little, but never too much.
		got := amount{cell.Total.Consumed.Lo, cell.Total.Refunded.Lo}
		if tooMuch := !got.within(want) && (!key.stale || w.void(&d.regs, k)); tooMuch || !least.within(got) && !d.know.lossy {
			w.fail("I4", "what %s has counted of %s: expected %s, of which it was told, got %s", p.m.name, w.keyName(k), tokens(want), tokens(got))
			return
		}
		for _, s := range cell.Slots {
			w.checkSlot(p, d, k, s)
		}
		if w.broken != nil {
			return
		}
	}
	w.checkCovered(p, d)
	w.checkOwnBills(p, d)
	w.checkOwnHolds(p, d)
}

// checkCovered checks that a node has received every row that its vectors cover, or the deletion that voids it. This
// also finds a row that another node collected before this one could receive it.
func (w *world) checkCovered(p *process, d *disk) {
	vectors, err := p.store.Vectors()
	w.must(err)
	for o, v := range vectors {
		i, known := w.ledger.runOf[o]
		if !known || d.know.lossy || w.ledger.runs[i].disowned {
			continue
		}
		run := w.ledger.runs[i]
		for k := range w.ledger.keys {
			if place := run.upTo(k, v.Seq); place > d.know.get(i, k) && !w.deleted(k) {
				w.fail("I2", "%s has all of %s up to %d; %s: expected row number %d, at seq %d, to be known, got number %d",
					p.m.name, run.name, v.Seq, w.keyName(k), place, run.rows[k][place-1].row.Seq, d.know.get(i, k))
				return
			}
		}
	}
}

// checkRegisters checks that each register has the last value that the node received, or no value if that one was
// deleted or expired long ago.
func (w *world) checkRegisters(p *process, d *disk) {
	now := p.m.wall(w.now) + p.m.lost // the clock before it stepped back
	for k, key := range w.ledger.regs.keys {
		want := w.ledger.regs.value(d.regs, k)
		reg, found, err := p.store.Register(key)
		w.must(err)
		switch {
		case w.broken != nil:
			return
		case want == nil && found:
			w.fail("I6", "%s, register %q: expected nothing, since it was told of no value, got version %v", p.m.name, key, reg.Version)
		case want == nil:
		case !found:
			if key[0] == crdt.SpaceHold {
				w.checkDropped(p, k)
				continue
			}
			if !w.passed(key, want, now) {
				w.fail("I6", "%s, register %q: expected version %v, got nothing", p.m.name, key, want.version)
			}
		case w.mayReturn(p, key, want, &reg):
		case w.ledger.regs.find(k, &reg) != d.regs.get(k):
			w.fail("I6", "%s, register %q: expected version %v, the last it was told of, got %v", p.m.name, key, want.version, reg.Version)
		case reg.Deleted && !want.deleted && !w.mayHaveExpired(want.expires):
			w.fail("I6", "%s, register %q: expected the value of version %v, got the tombstone of an expiry", p.m.name, key, want.version)
		}
	}
}

// mayReturn reports whether an older value may have replaced a collected tombstone. It can come from a node that the
// collection did not wait for, or from a backup made before the deletion.
func (w *world) mayReturn(p *process, key string, want *regValue, older *crdt.Register) bool {
	now := p.m.wall(w.now) + p.m.lost
	return (p.m.disk.know.lossy || w.restored) && want != nil && w.passed(key, want, now) && older.Version < want.version
}

// passed reports whether a register has been deleted or expired long enough to be collected.
func (w *world) passed(key string, v *regValue, now int64) bool {
	old := now - w.plan.Tombstones.Milliseconds()
	if key[0] == crdt.SpaceClaim || key[0] == crdt.SpaceOnce {
		old = now
	}
	return v.deleted && v.version.WallMS() < old || v.expires != 0 && v.expires < old
}

// checkDropped checks that no collected hold can still be settled.
func (w *world) checkDropped(p *process, key int) {
	for _, s := range w.holds.segments[key] {
		h := w.holds.of[s.number]
		if j := h.joined(&p.m.disk.know); !w.mayForget(p, &j) && w.jumped == 0 {
			w.fail("I6", "%s: expected what it was told of hold%d, which may still be settled, got nothing", p.m.name, w.holdNumber(h))
		}
	}
}

func (w *world) checkSlot(p *process, d *disk, k int, s storage.Slot) {
	i, ok := w.ledger.runOf[s.Origin]
	if !ok {
		w.fail("I5", "%s, rows of %s: expected runs that once were, got %v", p.m.name, w.keyName(k), s.Origin)
		return
	}
	run := w.ledger.runs[i]
	if run.disowned {
		return
	}
	if place, at := run.find(k, s.Row), d.know.get(i, k); place != at || place == 0 {
		w.fail("I1", "the row of %s for %s at %s: expected number %d of those it wrote, got number %d, %s",
			run.name, w.keyName(k), p.m.name, at, place, rowText(s.Row))
	}
}

// checkIndex compares the by-sequence index on a disk with the rows and registers.
func (w *world) checkIndex(p *process) {
	type place struct {
		origin crdt.Origin
		seq    uint64
	}
	listed := make(map[place]string)
	note := func(o crdt.Origin, seq uint64, name string) {
		if listed[place{o, seq}] != "" {
			w.fail("I5", "seq %d of %s at %s: expected one row, got %q and %q", seq, w.runName(o), p.m.name, listed[place{o, seq}], name)
		}
		listed[place{o, seq}] = name
	}
	for _, kind := range crdt.RowKinds {
		err := p.store.Cells(kind, "", "", func(key string, c *storage.Cell) bool {
			for _, s := range c.Slots {
				note(s.Origin, s.Row.Seq, string(kind)+key)
			}
			return true
		})
		w.must(err)
	}
	w.must(p.store.Registers("", "", func(key string, r crdt.Register) bool {
		note(r.Origin, r.Seq, string(crdt.KindRegister)+key)
		return true
	}))
	runs, err := p.store.Runs()
	w.must(err)
	for o := range runs {
		w.must(p.store.Index(o, 0, func(seq uint64, kind crdt.Kind, key string) bool {
			if listed[place{o, seq}] != string(kind)+key {
				w.fail("index", "seq %d of %s at %s: expected %q, which has it, got %q listed", seq, w.runName(o), p.m.name, listed[place{o, seq}], string(kind)+key)
			}
			delete(listed, place{o, seq})
			return true
		}))
	}
	for at, name := range listed {
		w.fail("index", "seq %d of %s at %s: expected %q to be listed, got nothing", at.seq, w.runName(at.origin), p.m.name, name)
	}
}

func (w *world) must(err error) {
	if err != nil {
		w.fail("calls", "a check reads a store: expected an answer, got %v", err)
	}
}
