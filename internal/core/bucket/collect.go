package bucket

import (
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// Outdated is the one rule by which an idle row may be collected, and after which its run must begin a new generation. stable is
// the stable time of that run.
func Outdated(stable int64, row *crdt.Row, idle time.Duration) bool {
	return stable >= row.TS+idle.Milliseconds()
}

// droppedRows has, for each run, the greatest seq of a row that has lately left its cell, by
// collection or for a new generation. Only the total of the cell still contains such a row.
type droppedRows struct {
	mu   sync.Mutex
	seqs crdt.VersionVector
}

func (d *droppedRows) note(run crdt.Origin, seq uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seqs == nil {
		d.seqs = make(crdt.VersionVector)
	}
	d.seqs[run] = max(d.seqs[run], seq)
}

// TakeDropped returns the rows that were dropped since the last call. After Capture, they include
// all rows that the flush removes from the disk.
func (t *Table) TakeDropped() (seqs crdt.VersionVector) {
	t.dropped.mu.Lock()
	defer t.dropped.mu.Unlock()
	seqs, t.dropped.seqs = t.dropped.seqs, nil
	return seqs
}

// DropRows deletes the rows of one cell for which drop is true. Most cells have nothing to delete, so it loads a cell only if due
// is true for one of its rows. Rows need no tombstones, because the version vector covers late copies.
func (t *Table) DropRows(now crdt.Instant, kind crdt.Kind, key string, due, drop func(crdt.Origin, *crdt.Row) bool) error {
	worth := func(rec *storage.Cell) bool {
		for i := range rec.Slots {
			if due(rec.Slots[i].Origin, &rec.Slots[i].Row) {
				return !t.superseded(kind, key) // else the next flush deletes the cell
			}
		}
		return false
	}
	return t.edit(now, kind, key, lookup{worth: worth}, func(_ *shard, c *cell) bool {
		dropped := uint64(0)
		if c.hasOwn() && drop(t.node.Run, &c.own) {
			t.dropped.note(t.node.Run, c.own.Seq)
			c.forgetOwn()
			dropped++
		}
		slots := c.slots()
		for i := range slots {
			if s := &slots[i]; !s.collected && drop(s.origin, &s.row) {
				t.dropped.note(s.origin, s.row.Seq)
				s.collected = true
				dropped++
			}
		}
		if dropped > 0 {
			t.node.RequestFull() // it writes the stable times by which the rows were due
			t.stats.collected.Add(dropped)
		}
		return dropped > 0
	})
}

// forgetOwn deletes the own row. The rest of a reserve mark applies to the next one.
func (c *cell) forgetOwn() {
	if c.reserves() {
		c.needExtra().marks.rebase(c.own.Consumed)
	}
	c.own = crdt.Row{}
}

// Forget deletes a cell without rows that is not needed any more: the bucket of a limit that is full again or whose period ended
// long ago, or an obsolete counter. An agent's own bucket keeps its lifetime total unless its policy forgets idle names; buckets
// of periods, sessions and days would accumulate.
func (t *Table) Forget(now crdt.Instant, kind crdt.Kind, key string) error {
	var k crdt.BucketKey
	if kind == crdt.KindBucket {
		var err error
		if k, err = crdt.ParseBucketKey(key); err != nil || k.Limit.Scope == crdt.ScopeNone && !t.forgetsIdle(&k) {
			return nil
		}
	} else if !t.obsolete(now, kind, key) {
		return nil
	}
	worth := func(rec *storage.Cell) bool { return len(rec.Slots) == 0 }
	return t.edit(now, kind, key, lookup{worth: worth}, func(sh *shard, c *cell) bool {
		if c.rows() > 0 || c.dirty != clean || c.marks() != (reserveMarks{}) {
			return false
		}
		if kind == crdt.KindBucket {
			t.bindIfDueLocked(sh, c, now)
		}
		c.void = kind != crdt.KindBucket || t.forgettable(c, &k.Limit, now)
		return c.void
	})
}

func (t *Table) forgetsIdle(k *crdt.BucketKey) bool {
	c, _ := t.policies.Load().Table(k.Tenant).Lookup(k.Agent)
	return c.Policy.ForgetIdle
}

func (t *Table) forgettable(c *cell, k *crdt.LimitKey, now crdt.Instant) bool {
	switch rule, s := c.policy.Rule, c.strict(); {
	case k.Unit != 0 && rule != nil && rule.Budget != nil:
		return rule.Budget.Closed(k.Start*1000, now.Proven())
	case k.Unit != 0:
		return ratelimit.ClosedUnit(k.Unit, k.Start*1000, now.Proven())
	case s != nil && s.Kind() == escrow.Concurrent:
		return !s.Transferred()
	case c.policy.Strict:
		return s == nil || t.strictOf(c, now).Full(now.Mono)
	case c.policy.CountsOnly:
		return true
	}
	return c.bucket.Level(now.Mono, c.limit(), t.view.Load()) >= c.limit().Capacity
}

// Lasts reports whether all nodes keep the total of a key. Each node forgets the other totals at its
// own time, so they may differ.
func (t *Table) Lasts(now crdt.Instant, kind crdt.Kind, key string) bool {
	tomorrow := crdt.Instant{Wall: now.Wall + (24 * time.Hour).Milliseconds(), Mono: now.Mono} // allows for other clocks
	if t.superseded(kind, key) || t.Kept(kind, key) {
		return false
	}
	if kind != crdt.KindBucket {
		return !t.obsolete(tomorrow, kind, key)
	}
	k, err := crdt.ParseBucketKey(key)
	if err != nil {
		return false
	}
	if k.Limit.Scope == crdt.ScopeNone {
		return !t.forgetsIdle(&k)
	}
	return k.Limit.Unit != 0 && !ratelimit.ClosedUnit(k.Limit.Unit, k.Limit.Start*1000, tomorrow.Wall)
}

func (t *Table) obsolete(now crdt.Instant, kind crdt.Kind, key string) bool {
	return slices.ContainsFunc(t.counters, func(c Counters) bool { return c.Kind == kind && c.Obsolete != nil && c.Obsolete(now, key) })
}
