package sim

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/storage"
)

// flush is a flush in progress, with the state that the disk will have once it is durable.
type flush struct {
	f       *replication.Flush
	know    knowledge
	regs    regKnowledge
	written int // position among the unsynced batches of the disk, from 1; 0 = not written
	begun   int64
	upto    uint64 // last sequence number of the run when the flush began
}

func (f *flush) becomeDurable(p *process) {
	p.m.disk.know, p.m.disk.regs, p.stored = f.know, f.regs, f.upto
}

// commit passes the batch to the store. Even after an error, the batch may survive a crash.
func (f *flush) commit(p *process, sync bool) error {
	engine := p.m.disk.engine
	before := engine.Unsynced() // expiry writes to a full disk without a sync
	err := p.store.Commit(f.f.Batch, sync)
	if engine.Unsynced() > before {
		f.written = before + 1
	}
	return err
}

func (w *world) opFlush(m *machine, _ *Op, c *chance) { w.beginFlush(m.proc, c) }

// pushUrgent sends the rows of buckets near their limits, unless the node has sent too many.
func (w *world) pushUrgent(p *process, c *chance) {
	if !w.plan.Urgent || c.permille(200) {
		return
	}
	pub, needsFlush := p.rep.Peers.PublishUrgent(w.instant(p))
	if needsFlush {
		p.rep.Node.RequestFlush()
	}
	taken := map[int]bool{}
	for _, page := range pub.Pages {
		for _, e := range page.Entries {
			taken[w.ledger.key(e.Kind, e.Key)] = true
		}
	}
	w.sendRows(p, pub.Pages, c, func(k int) bool { return taken[k] })
}

// flushIfWanted schedules a flush if a caller waits for one.
func (w *world) flushIfWanted(p *process, c *chance) {
	select {
	case <-p.rep.Node.FlushRequests():
	default:
		return
	}
	if p.soon || w.settling {
		return
	}
	p.soon = true
	rest := c.fork()
	w.after(int64(c.below(300)), p, func(w *world, p *process) {
		p.soon = false
		w.beginFlush(p, &rest)
	})
}

// beginFlush takes the dirty set. The commit ends later, so that other events can occur in between.
func (w *world) beginFlush(p *process, c *chance) {
	if p.flush != nil {
		return // one at a time
	}
	w.tally.Flushes++
	if p.store.Full() && p.store.Err() == nil {
		w.publish(p, c)
		return
	}
	w.noteFlush(p, p.rep.Peers.BeginFlush(w.instant(p)), c)
	fl := p.flush
	if fl == nil || w.broken != nil {
		return
	}
	if fl.f.Batch.Len() > 0 && c.permille(500) {
		// A batch is visible before it is synced.
		if err := fl.commit(p, false); err != nil && !errors.Is(err, storage.ErrFull) {
			w.failed(p, "flush", err)
			return
		}
	}
	if fl.f.PushEarly {
		w.push(p, fl.f.Pages, c)
	}
	if c.permille(400) {
		w.endFlush(p, c)
		return
	}
	rest := c.fork()
	w.endLater(p, fl, int64(c.below(1500)), &rest)
}

func (w *world) endLater(p *process, fl *flush, ms int64, c *chance) {
	rest := *c
	w.after(ms, p, func(w *world, p *process) {
		if p.flush == fl {
			w.endFlush(p, &rest)
		}
	})
}

// noteFlush records the start of a flush in the ledger.
func (w *world) noteFlush(p *process, f *replication.Flush, _ *chance) {
	if p.waitsSince > 0 {
		w.lag.pending = max(w.lag.pending, w.now-p.waitsSince)
		p.waitsSince = 0
	}
	if p.store.Tainted() { // the commit will fail, and no row is sent
		p.flush = &flush{f: f, know: p.m.disk.know, regs: p.m.disk.regs}
		return
	}
	w.noteRows(p, f)
	p.flush = &flush{f: f, know: w.written(p, f), regs: p.regs.clone(), begun: w.now, upto: w.ledger.runs[p.run].lastSeq}
}

// written returns the state of the disk once a flush is durable: all that the process has, or only its own rows in the
// flush.
func (w *world) written(p *process, f *replication.Flush) knowledge {
	if f.Full {
		return p.know.clone()
	}
	w.coverage.hit(covFlushPart)
	know := p.m.disk.know.clone()
	know.lossy = p.know.lossy
	know.parts = slices.Clone(p.know.parts) // parts of holds are registers, which are not deferred
	f.Cells.Keys(func(kind crdt.Kind, key string) {
		if k := w.ledger.key(kind, key); k >= 0 && p.know.get(p.run, k) > 0 {
			know.learn(p.run, k, p.know.get(p.run, k))
		}
	})
	return know
}

// endFlush syncs the batch of the flush in progress.
func (w *world) endFlush(p *process, c *chance) {
	fl := p.flush
	if fl == nil || !p.alive() {
		return // the response to the push has ended the process
	}
	if p.m.stalled(w.now) {
		w.endLater(p, fl, p.m.stallEnd-w.now, c)
		return
	}
	f := fl.f
	var err error
	switch {
	case f.Batch.Len() == 0:
		err = p.store.Err()
	case fl.written > 0:
		err = p.store.Commit(storage.NewBatch(), true)
	default:
		err = fl.commit(p, true)
	}
	if err != nil && !errors.Is(err, storage.ErrFull) {
		if !p.store.Tainted() && c.permille(500) { // it can still push to its peers
			w.logf("%s cannot flush: %v", w.ledger.runs[p.run].name, err)
			p.rep.Peers.EndFlush(f, w.instant(p), err)
			w.publishAll(p, c)
		}
		if p.alive() && w.broken == nil {
			w.failed(p, "flush", err) // the process ends with its flush
		}
		return
	}
	p.flush = nil
	p.rep.Peers.EndFlush(f, w.instant(p), err)
	if err != nil {
		w.coverage.hit(covFlushRefused)
		w.logf("%s cannot flush: %v", w.ledger.runs[p.run].name, err)
		if !f.PushEarly {
			w.noteRefused(p, fl.upto)
		}
		w.wake(p, f.Gen, false)
		return
	}
	w.lag.flush = max(w.lag.flush, w.now-fl.begun)
	fl.becomeDurable(p)
	w.wake(p, f.Gen, true)
	if !f.PushEarly {
		w.push(p, f.Pages, c)
	}
	if c.permille(150) {
		w.checkStore(p)
	}
}

// noteRows records the rows of a flush. They must equal the previous rows of this run plus all that was accepted since
// the last flush.
func (w *world) noteRows(p *process, f *replication.Flush) {
	run := w.ledger.runs[p.run]
	for _, page := range f.Pages {
		for i := range page.Entries {
			w.noteEntry(p, run, &page.Entries[i])
		}
	}
	if len(f.Pages) == 0 && f.Batch.Len() > 0 {
		w.noteUnsentRows(p, run, f)
	}
	w.checkTouched(p)
	if w.broken != nil {
		return
	}
	if len(f.Pages) > 1 {
		w.coverage.hit(covMultiPage)
	}
	w.noteTaken(p, run, func(int) bool { return true })
	if w.story != nil && len(f.Pages) > 0 {
		w.logf("%s flushes %s", run.name, w.entryNames(f.Pages))
	}
}

// noteTaken checks that no accepted consumption remains under the keys that a flush must contain.
func (w *world) noteTaken(p *process, run *ledgerRun, takes func(k int) bool) {
	for k := range w.ledger.keys {
		if !takes(k) {
			continue
		}
		if !p.pending[k].zero() && !w.void(&p.regs, k) {
			w.fail("I4", "a flush of %s: expected a row for %s, of which it accepted %s, got none", run.name, w.keyName(k), tokens(p.pending[k]))
			return
		}
		p.voided[k], p.pending[k] = p.voided[k].plus(p.pending[k]), amount{}
	}
}

func (w *world) noteEntry(p *process, run *ledgerRun, e *crdt.Entry) {
	if e.Seq() <= run.lastSeq {
		w.fail("I5", "a flush of %s: expected a seq after %d, got %d", run.name, run.lastSeq, e.Seq())
		return
	}
	run.lastSeq = e.Seq()
	if e.Kind == crdt.KindRegister && e.Key[0] == crdt.SpaceHold && e.Register.Writer == p.node && !w.noteFloor(p, e) {
		w.noteSegment(p, e)
	} else if e.Kind == crdt.KindRegister {
		w.noteRegister(p, run, e)
	} else {
		w.noteRow(p, run, e)
	}
}

// noteUnsentRows reads the rows of a flush from its batch, because a node without peers builds no pages.
func (w *world) noteUnsentRows(p *process, run *ledgerRun, f *replication.Flush) {
	p.unsent = [maxKeys]int64{} // a joining node gets it from the disk
	engine := p.m.disk.engine.Clone()
	engine.CorruptKey(nil)
	scratch, err := storage.New(engine)
	w.must(err)
	w.must(scratch.Commit(f.Batch, false))
	var cell storage.Cell
	w.must(scratch.Index(run.origin, run.lastSeq, func(_ uint64, kind crdt.Kind, key string) bool {
		e := crdt.Entry{Kind: kind, Key: key}
		if kind == crdt.KindRegister {
			e.Register, _, err = scratch.Register(key)
		} else if _, err = scratch.Cell(kind, key, &cell); err == nil {
			e.Row = *cell.Slot(run.origin)
		}
		w.must(err)
		w.noteEntry(p, run, &e)
		return w.broken == nil
	}))
}

func (w *world) noteRow(p *process, run *ledgerRun, e *crdt.Entry) {
	k := w.ledger.key(e.Kind, e.Key)
	if k < 0 {
		return
	}
	list := run.rows[k]
	var last version
	if len(list) > 0 {
		last = list[len(list)-1]
	}
	grown := p.pending[k]
	want := grown
	if last.row.Birth == e.Row.Birth {
		want = want.plus(amount{last.row.Consumed, last.row.Refunded})
	} else if e.Row.Birth != e.Row.Seq {
		w.fail("I5", "%s begins a generation of %s: expected birth %d, its seq, got %d", run.name, w.keyName(k), e.Row.Seq, e.Row.Birth)
		return
	} else if len(list) > 0 {
		w.coverage.hit(covBirth)
	}
	if all := want.plus(p.voided[k]); (amount{e.Row.Consumed, e.Row.Refunded}) == all {
		// If a deletion is not on disk, the row is published again with all that was accepted before the deletion.
		want, grown, p.voided[k] = all, grown.plus(p.voided[k]), amount{}
	}
	if (amount{e.Row.Consumed, e.Row.Refunded}) != want {
		w.fail("I4", "the row of %s for %s: expected %s, with the %s accepted since the last one, got %s",
			run.name, w.keyName(k), tokens(want), tokens(grown), rowText(e.Row))
		return
	}
	p.pending[k] = amount{}
	if w.outlived(run.origin) {
		run.disowned = true // a process continues on a copy of the disk; nodes that collected the run ignore its rows
	}
	run.rows[k] = append(list, version{row: e.Row, sum: last.sum.plus(grown)})
	p.know.learn(p.run, k, len(run.rows[k]))
}

// noteRegister checks that a register is sent as it was written.
func (w *world) noteRegister(p *process, run *ledgerRun, e *crdt.Entry) {
	k := w.ledger.regs.key(e.Key)
	if w.ledger.regs.find(k, &e.Register) != p.regs.get(k) && !w.mayReturn(p, e.Key, w.ledger.regs.value(p.regs, k), &e.Register) {
		w.fail("I6", "a flush of %s, register %q: expected the value it was last told of, got version %v", run.name, e.Key, e.Register.Version)
	}
}

// push sends pages to all other machines.
func (w *world) push(p *process, pages []*antientropy.Page, c *chance) {
	for _, page := range pages {
		w.checkLeaving(p, page)
		w.noteSent(p, page)
		body := w.encode(page)
		for _, to := range w.machines {
			if to != p.m {
				w.send(&message{kind: msgPush, from: p.m.id, to: to.id, body: body, chance: c.fork()})
			}
		}
	}
}

func (w *world) opIdle(m *machine, _ *Op, c *chance) {
	w.push(m.proc, []*antientropy.Page{m.proc.rep.Peers.IdlePage(w.instant(m.proc))}, c)
}
