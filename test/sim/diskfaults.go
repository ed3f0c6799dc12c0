package sim

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/ratelimit"
)

// Disks that accept no writes for a while: a full disk rejects each batch, and a stalled disk does not return from the
// fsync of a flush. In both cases, the peers must receive what the node grants.

// One of diskFaultEvery plans has such a fault with traffic on the same machine.
const diskFaultEvery = 4

// diskFault adds a full or stalled disk to a plan, with consumption on its machine during the fault. Random plans rarely
// combine the two.
func (p *Plan) diskFault(seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0xd15c))
	m, all := r.IntN(p.Machines), p.Machines+p.Spares
	at := p.Ops[r.IntN(len(p.Ops))].At
	add := func(kind OpKind) {
		p.Ops = append(p.Ops, Op{At: at, Kind: kind, M: m, P: r.IntN(all), R: r.Uint64()})
	}
	add(pick(r, OpDiskRefuse, OpDiskRefuse, OpDiskStall))
	for range 3 + r.IntN(12) {
		at += r.Int64N(2_000)
		kinds := []OpKind{OpConsume, OpConsume, OpConsume, OpFlush}
		if p.Keys > 0 {
			kinds = append(kinds, OpKVPut, OpKVIncrement)
		}
		if p.Holds {
			kinds = append(kinds, OpHold, OpSettle)
		}
		if p.Calls > 0 {
			kinds = append(kinds, OpKeyed)
		}
		add(pick(r, kinds...))
	}
	slices.SortStableFunc(p.Ops, func(a, b Op) int { return int(a.At - b.At) })
}

// opDiskRefuse fills a disk for a while, so that it rejects the write of a key.
func (w *world) opDiskRefuse(m *machine, op *Op, c *chance) {
	if m.full || m.stalled(w.now) {
		return
	}
	w.coverage.hit(covWriteRefused)
	w.fillDisk(m, 3_000+int64(c.below(20_000)))
	w.keepFlushing(m.proc, c)
	w.putRegister(m.proc, registerName(c.below(w.plan.Keys)), op, c)
}

// opDiskStall makes a disk accept writes without completing them for a while.
func (w *world) opDiskStall(m *machine, _ *Op, c *chance) {
	if m.full || m.stalled(w.now) {
		return
	}
	w.coverage.hit(covDiskStalled)
	m.stallEnd, m.proc.troubled = w.now+3_000+int64(c.below(20_000)), true
	w.logf("the disk of %s stalls until %s", m.name, clockText(m.stallEnd))
	w.keepFlushing(m.proc, c)
}

// stalled reports whether no write reaches the disk at an instant.
func (m *machine) stalled(now int64) bool { return now < m.stallEnd }

// flushTick is the flush interval of a process with a full or stalled disk, in ms.
const flushTick = 400

// keepFlushing imitates the flush loop of a node whose disk is full or stalled.
func (w *world) keepFlushing(p *process, c *chance) {
	for k := range p.unsent {
		if p.unsent[k] != 0 {
			p.unsent[k] = w.now + 1 // nobody flushed before
		}
	}
	w.flushAgain(p, c)
}

func (w *world) flushAgain(p *process, c *chance) {
	rest := c.fork()
	w.after(flushTick, p, func(w *world, p *process) {
		if !p.m.full && !p.m.stalled(w.now) {
			return
		}
		if p.flush == nil {
			w.beginFlush(p, &rest)
		} else if p.m.stalled(w.now) {
			w.publish(p, &rest)
		}
		if p.alive() && w.broken == nil {
			w.checkAnnounced(p)
			w.flushAgain(p, &rest)
		}
	})
}

// publish pushes granted consumption without a flush. Callers that wait for a flush get an error, unless the disk is
// only slow.
func (w *world) publish(p *process, c *chance) {
	if p.store.Err() != nil {
		return
	}
	pub := p.rep.Peers.Publish(w.instant(p))
	w.sendPublished(p, pub.Pages, c)
	if p.alive() && p.flush == nil {
		w.coverage.hit(covFlushRefused)
		w.wake(p, pub.Gen, false)
	}
}

// publishAll is publish for a process that ends and cannot flush.
func (w *world) publishAll(p *process, c *chance) {
	if !p.store.Tainted() {
		p.ending = true
		w.sendPublished(p, p.rep.Peers.PublishAll(w.instant(p)), c)
	}
}

func (w *world) sendPublished(p *process, pages []*antientropy.Page, c *chance) {
	w.sendRows(p, pages, c, func(k int) bool { return !w.waitsForDisk(&w.ledger.keys[k]) })
}

// sendRows pushes pages without a flush. taken selects the keys whose changes the pages must have.
func (w *world) sendRows(p *process, pages []*antientropy.Page, c *chance, taken func(k int) bool) {
	run := w.ledger.runs[p.run]
	for _, page := range pages {
		for i := range page.Entries {
			if e := &page.Entries[i]; e.Seq() > run.lastSeq { // otherwise it belongs to the flush in progress
				w.noteEntry(p, run, e)
			}
		}
	}
	if len(pages) > 0 && w.broken == nil {
		w.coverage.hit(covPublished)
		p.published = run.lastSeq
		w.noteTaken(p, run, taken)
		w.noteHeld(p, run)
		w.logf("%s publishes %s", run.name, w.entryNames(pages))
	}
	w.push(p, pages, c)
}

// waitsForDisk reports whether the rows of a key may have to wait for their fsync.
func (w *world) waitsForDisk(key *ledgerKey) bool {
	return key.kind != crdt.KindBucket || w.mayReserve(key)
}

// noteHeld records the rows of a rejected flush that still wait for the disk. The pages just sent cover their sequence
// numbers, so the rows get new ones.
func (w *world) noteHeld(p *process, run *ledgerRun) {
	for k := range w.ledger.keys {
		for i := len(run.rows[k]) - 1; i >= 0 && w.waitsForDisk(&w.ledger.keys[k]) && p.unsent[k] != 0 && run.rows[k][i].row.Seq > p.stored; i-- {
			run.rows[k][i].held = true
		}
	}
}

// noteRefused records that the rows of a rejected flush, up to a sequence number, were neither sent nor stored. They get
// new sequence numbers.
func (w *world) noteRefused(p *process, upto uint64) {
	run := w.ledger.runs[p.run]
	for k := range w.ledger.keys {
		for i := range run.rows[k] {
			if v := &run.rows[k][i]; v.row.Seq > max(p.stored, p.published) && v.row.Seq <= upto {
				v.held = true
			}
		}
	}
}

// notePartly records whether a peer may receive rows that are not on disk without a version vector that covers them.
// That happens if a page of a session is lost, or if the session is incomplete.
func (p *process) notePartly(run *ledgerRun, page *antientropy.Page) {
	if page.Run.Origin == run.origin && !page.Complete && len(page.Entries) > 0 && page.LastSeq() > p.stored {
		p.partly = p.published > p.stored
	}
}

// noteOrphanedRows records the end of a process whose peers have rows that it did not store. The parts of holds and the
// claims that belong to these rows are lost. If the rows were sent during a stalled flush, no version vector covers
// them, and they remain until the collection stops waiting for members.
func (w *world) noteOrphanedRows(p *process) {
	if p.published > p.stored {
		w.coverage.hit(covAdrift)
		w.orphanedRows, w.lostDurable = true, w.lostDurable || p.partly
	}
}

// noteLostVectors records the end of a process that has vectors in doubt. It has stored their rows, but not the vectors. If the writer
// of such a row has not stored it, no vector may cover it any more.
func (w *world) noteLostVectors(p *process) {
	if p.rep != nil && !maps.Equal(p.rep.Peers.Received(), p.rep.Peers.PullRequest(w.instant(p)).Have) {
		w.lostVectors = true
	}
}

// withoutClaims reports whether the rows of a key may have outlived their claims. Usage rows cannot, because they also
// wait for the disk.
func (w *world) withoutClaims(key *ledgerKey) bool {
	return w.orphanedRows && key.kind != crdt.KindUsage
}

// announceWithin is the maximum age of consumption that was sent to no peer, in ms.
const announceWithin = 2_500

// checkAnnounced checks that a process with a full or stalled disk keeps pushing what it grants. Usage rows, counters and
// consumption under a reserve mark wait for the disk.
func (w *world) checkAnnounced(p *process) {
	if len(p.peers) == 0 {
		p.unsent = [maxKeys]int64{}
		return
	}
	if p.flush != nil && !p.m.stalled(w.now) || p.store.Err() != nil {
		return // the flush or the process ends soon
	}
	for k := range w.ledger.keys {
		key := &w.ledger.keys[k]
		since := p.unsent[k]
		if since == 0 || w.now-since <= announceWithin || w.waitsForDisk(key) || w.void(&p.regs, k) {
			continue
		}
		w.fail("A1", "%s has granted %s of %s: expected a page to the peers within %d ms, got none for %d",
			p.m.name, tokens(p.accepted[k]), w.keyName(k), announceWithin, w.now-since)
		return
	}
	w.coverage.hit(covAnnounced)
}

// mayReserve reports whether a bucket may be under a reserve mark.
func (w *world) mayReserve(key *ledgerKey) bool {
	if key.kind != crdt.KindBucket {
		return false
	}
	is := func(l *ratelimit.Policy) bool { return l.Durability == ratelimit.Reserve }
	return is(&w.plan.Default) || slices.ContainsFunc(w.plan.Policies, func(l ratelimit.Policy) bool { return is(&l) })
}

// noteSent records which consumption is in the pages that a process sends.
func (w *world) noteSent(p *process, page *antientropy.Page) {
	run := w.ledger.runs[p.run]
	if page.Run.Origin != run.origin {
		return
	}
	for i := range page.Entries {
		e := &page.Entries[i]
		k, known := w.ledger.keyOf[string(e.Kind)+e.Key]
		if !known || e.Kind == crdt.KindRegister {
			continue
		}
		p.unsent[k] = 0
		if !p.pending[k].zero() || run.find(k, e.Row) < len(run.rows[k]) {
			p.unsent[k] = w.now + 1 // more was consumed since
		}
	}
}
