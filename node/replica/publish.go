package replica

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/antientropy"
)

// A full or stalled disk must not keep the peers from learning what this node admits: they
// would admit it once more. So rows of buckets and counters are also published without a
// flush. The next flush that the disk accepts writes them.
//
// Registers are not published that way, since a register leaves the node only after its
// fsync. Neither are usage rows, which belong to their claims, nor rows under a reserve mark,
// for which the next start charges the mark.
//
// Rows that were published before their agent was deleted are published again: the deletion is
// not on the disk either, and would be lost with this process.

// Publication is what the peers have to learn while the disk accepts nothing.
type Publication struct {
	// Gen is the generation of the next flush. What waits for it, or for an earlier one, is
	// not on the disk.
	Gen   uint64
	Pages []*antientropy.Page

	spent []Spent
}

// Spent calls fn with the usage that p contains.
func (p *Publication) Spent(fn func(Spent)) {
	for _, s := range p.spent {
		fn(s)
	}
}

// Publish takes the rows that changed since the last pages, without the disk. The caller
// calls it instead of a flush that the store would refuse, or repeatedly while the commit of
// a flush does not return, but never at the same time as BeginFlush or EndFlush.
func (r *Replica) Publish(now Instant) *Publication { return r.publish(now, (*cell).leavesAfterSync) }

// publish leaves out the rows of cells that have to wait for the disk.
func (r *Replica) publish(now Instant, waits func(*cell) bool) *Publication {
	r.merge.Lock()
	r.own.rowTime = max(r.own.rowTime, now.Wall)
	k := capture{now: now, rowTime: r.own.rowTime, stable: r.own.stable, ackedByAll: r.own.ackedByAll}
	f, seq, silent := r.flushing, r.own.seq, len(r.peers) == 0 || r.store.Err() != nil
	// The pages of a flush that waits for its fsync come before those of the next one. Until
	// they are sent, no page can say that the peers have everything. Nor can it if the disk
	// may have a flush that no peer will ever receive.
	complete := (f == nil || f.PushEarly) && !r.own.uncertain
	again := complete || f == nil
	p := &Publication{Gen: r.nextFlush.Load()}
	if f == nil {
		r.nextFlush.Store(p.Gen + 2) // as after a refused flush, so that dirty cells keep their generation
	}
	r.merge.Unlock()
	if silent {
		return p // a node that joins receives the rows later; after a failed read they may be wrong
	}
	if f != nil && !f.PushEarly && !f.published {
		f.published = true
		r.takeUnsent(f, &k, waits)
	}
	for i := range r.shards {
		seq = r.publishShard(&r.shards[i], &k, seq, complete, again, waits)
	}
	p.spent = k.spent
	r.merge.Lock()
	defer r.merge.Unlock()
	r.own.seq = seq
	if complete {
		p.Pages = r.completePages(now, &k)
	} else if len(k.rows) > 0 {
		p.Pages = r.partialPages(now, r.own.pushed, k.rows)
	}
	r.own.unstored = r.own.unstored || len(k.rows) > 0
	return p
}

// publishShard gives the changed rows of a shard the seqs after seq, and returns the last
// one. again includes the rows of pages that were never sent.
func (t *cellTable) publishShard(sh *shard, k *capture, seq uint64, complete, again bool, waits func(*cell) bool) uint64 {
	for at, end := 0, 0; ; at = end {
		sh.mu.Lock()
		end = min(at+captureBatch, len(sh.dirty)) // the list may grow meanwhile
		for _, c := range sh.dirty[at:end] {
			consumed, refunded := c.pending()
			changed := consumed|refunded != 0 && !c.void
			if !changed && !(again && c.resend && c.hasOwn()) || waits(c) {
				continue
			}
			seq++
			t.writeOwnRow(k, c, seq)
			c.resend = !complete // the next complete session needs it, too
		}
		last := end == len(sh.dirty)
		sh.mu.Unlock()
		if last {
			return seq
		}
	}
}

// takeUnsent adds the rows of a flush whose pages wait for its fsync. Rows that changed again
// since then get a later seq anyway.
func (t *cellTable) takeUnsent(f *Flush, k *capture, waits func(*cell) bool) {
	for i := range f.captures {
		sh, taken := &t.shards[i], &f.captures[i]
		sh.mu.Lock()
		for _, c := range taken.list {
			if c.hasOwn() && c.own.Seq > taken.base && !waits(c) {
				k.rows = append(k.rows, crdt.Entry{Kind: c.kind, Key: taken.keys.of(c), Row: c.own})
			}
		}
		sh.mu.Unlock()
	}
}

// completePages cover everything up to the last seq given out. Called with the merge lock
// held.
func (rep *replication) completePages(now Instant, k *capture) []*antientropy.Page {
	upto := rep.own.seq
	if upto == rep.own.pushed {
		return nil
	}
	rep.setVector(rep.run, antientropy.Vector{Seq: upto, Stable: rep.own.stable})
	pages := rep.ownPages(now, k.rows, upto)
	rep.own.pushed = upto
	rep.own.written(upto, k.rowTime)
	// Each page is a session of its own. If one were lost, and then this process, peers would
	// otherwise keep rows that no vector covers. A scan of the store must not do that; here it
	// is right, since a peer with everything that was pushed before lacks no older row of
	// these keys.
	for i, page := range pages[:len(pages)-1] {
		page.Complete, page.Upto, page.Stable = true, page.LastSeq(), rep.own.stable
		next := pages[i+1]
		next.Session, next.FromSeq = rep.sessions.Add(1), page.Upto
	}
	return pages
}

// partialPages contain rows without saying that these are all: no vector moves, and this node
// counts as silent. Called with the merge lock held.
func (rep *replication) partialPages(now Instant, from uint64, rows []crdt.Entry) []*antientropy.Page {
	pages := rep.sessionOf(now, from, rows, 0)
	last := pages[len(pages)-1]
	last.Complete, last.Upto, last.Stable = false, 0, 0
	return pages
}

// PublishAll is Publish for a process that ends. The pages have all published rows that are
// not on the disk, also those of earlier pages, which a peer may have missed. They include
// rows under a reserve mark, which would be lost if the process never starts again. If it does,
// it may charge them a second time, up to one step of the mark.
func (r *Replica) PublishAll(now Instant) []*antientropy.Page {
	waits := func(c *cell) bool { return c.kind == crdt.KindUsage }
	r.publish(now, waits)
	return r.unstoredPages(now, 0, waits)
}

// sendUnstored answers a pull with the own rows that were published and are not on the disk
// yet. A peer that missed their pages, or joined since, cannot get them from the store.
func (r *Replica) sendUnstored(now Instant, q *antientropy.Pull, emit func(*antientropy.Page) error) error {
	if q.Run.Node == r.self {
		return nil
	}
	for _, page := range r.unstoredPages(now, q.Have[r.run], (*cell).leavesAfterSync) {
		if err := emit(page); err != nil {
			return err
		}
	}
	return nil
}

// unstoredPages are for a peer that has everything on this disk, and all own rows up to have.
func (r *Replica) unstoredPages(now Instant, have uint64, waits func(*cell) bool) []*antientropy.Page {
	r.merge.Lock()
	from, upto, pushed := max(r.durableVV[r.run], have), r.own.seq, r.own.pushed
	missing := r.own.unstored && from < upto
	r.merge.Unlock()
	if !missing {
		return nil
	}
	rows := r.unstoredRows(from, upto, pushed, waits)
	r.merge.Lock()
	defer r.merge.Unlock()
	switch {
	case r.store.Err() != nil: // after a failed read, a flush may have captured wrong rows
	case pushed == upto:
		return r.sessionOf(now, from, rows, upto)
	case len(rows) > 0:
		return r.partialPages(now, from, rows)
	}
	return nil
}

// unstoredRows are the published rows in memory within a range of seqs. Beyond what complete
// sessions have pushed, a row may be one that waits for its fsync.
func (t *cellTable) unstoredRows(from, upto, pushed uint64, waits func(*cell) bool) (rows []crdt.Entry) {
	for i := range t.shards {
		sh := &t.shards[i]
		sh.mu.Lock()
		for _, list := range sh.unsaved() {
			for _, c := range list {
				sent := !c.resend
				if c.own.Seq > pushed {
					sent = !waits(c)
				}
				if sent && c.hasOwn() && c.own.Seq > from && c.own.Seq <= upto {
					rows = append(rows, crdt.Entry{Kind: c.kind, Key: c.key(), Row: c.own})
				}
			}
		}
		sh.mu.Unlock()
	}
	slices.SortFunc(rows, bySeq)
	return slices.CompactFunc(rows, func(a, b crdt.Entry) bool { return a.Seq() == b.Seq() })
}
