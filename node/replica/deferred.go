package replica

// Peers have their own rows on their disks. This node must know them, but need not write them
// with each flush: the next rows of the same agents soon replace them. So buckets with nothing
// new but rows of peers are deferred, in a list of their own, until a full flush, which also
// writes the version vectors that cover them. A crash before it loses rows and vectors
// together, and the next pull brings the rows again. Acknowledgements cover only what is on
// disk, so no peer relies on deferred rows.
//
// Everything else has the next flush be a full one: registers, counters, usage, sealed runs,
// repairs, collection, which depends on the stable times on disk, and a bucket with new rows
// of its own and of peers. If a row were on disk without the vector that covers it, and its
// run were lost, no node would know that the row is complete, and none could collect it.

// WantFullFlush has the next flush write the deferred rows, too.
func (f *flushRequests) WantFullFlush() { f.fullFlushDue.Store(true) }

// neverDefers reports whether all flushes are full ones.
func (r *Replica) neverDefers() bool { return r.opts.MergeInterval <= 0 }

// deferLocked has c wait for a full flush.
func (t *cellTable) deferLocked(sh *shard, c *cell) {
	switch c.dirty {
	case clean:
	case deferred:
		return
	default:
		t.fullFlushDue.Store(true)
		return
	}
	c.dirty = deferred
	sh.deferred = append(sh.deferred, c)
	if len(sh.deferred) == dirtyHigh {
		t.fullFlushDue.Store(true)
		t.requestFlush()
	}
}

// takeDeferred adds the deferred cells to the dirty sets if a full flush is due, one shard at
// a time. Rows merged from then on are not deferred, so that the flush has all rows that its
// vectors cover.
func (r *Replica) takeDeferred(now Instant) (full bool) {
	r.merge.Lock()
	full = r.neverDefers() || r.fullFlushDue.Load() || now.Mono-r.lastFullFlush >= r.opts.MergeInterval.Nanoseconds()
	if full {
		r.deferring, r.lastFullFlush = false, now.Mono
	}
	r.merge.Unlock()
	if !full {
		return false
	}
	for i := range r.shards {
		sh := &r.shards[i]
		sh.mu.Lock()
		r.takeDeferredLocked(sh)
		sh.mu.Unlock()
	}
	return true
}

func (t *cellTable) takeDeferredLocked(sh *shard) {
	for _, c := range sh.deferred {
		if c.dirty == deferred { // else it became dirty for another reason, or holds another key by now
			c.dirty = clean
			t.markDirtyLocked(sh, c)
		}
	}
	clear(sh.deferred)
	sh.deferred = sh.deferred[:0]
}
