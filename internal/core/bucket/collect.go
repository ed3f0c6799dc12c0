package bucket

import (
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// This file deletes what a node no longer needs, because the store would otherwise grow with every
// restart, session and period. Package replication walks over all stored cells again and again, and
// deletes in two steps:
//
//  1. DropRows deletes the rows that no member needs any more. The caller decides which those are.
//     The total keeps their amounts.
//  2. Forget deletes a cell that has no rows left, if its total is not needed either.
//
// The invariant is that a deletion gives no tokens back to an agent. A bucket without a cell counts
// as full, so the cell of a limit stays until the limit is full again or its period is long over.
// Suppose that A has spent 30 and B has spent 20 of a monthly budget of 100. When both rows have
// been idle for long enough, each node drops them and keeps the total of 50. If a node also deleted
// the cell during that month, it would admit another 100.

// Collector deletes idle rows and cells, and evicts cells from memory.
type Collector struct {
	node     *commit.Node
	opts     *Options
	cells    *Cells
	binder   *binder
	editor   *editor
	counters *Counters
	handover *Handover
}

// Load ends the first walk at once if the store has no buckets. The walk fills the filter of the
// agents that have inline buckets on disk, and that filter is usable only after a complete walk;
// see inlineFilter.
func (cl *Collector) Load() error {
	isEmpty := true
	err := cl.node.Store.Cells(crdt.KindBucket, "", "", func(string, *storage.Cell) bool {
		isEmpty = false
		return false
	})
	if isEmpty && err == nil {
		cl.EndWalk()
	}
	return err
}

// EndWalk states that Forget has seen each stored cell since the last call.
func (cl *Collector) EndWalk() { cl.cells.inlineOnDisk.endWalk() }

// IsResident reports whether a cell is in memory, where it may have rows that the store lacks.
func (cl *Collector) IsResident(kind crdt.Kind, key string) bool {
	var space [keySpace]byte
	name := appendCellKey(space[:0], kind, key)
	sh, hash := cl.cells.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.find(hash, name) != nil
}

// DropRows deletes the rows of one cell for which drop is true. Most cells have nothing to delete,
// so it loads a cell only if due is true for one of its rows. Rows need no tombstones, because the
// version vector covers late copies.
//
// The row of this run is c.own, and the rows of other runs are in slots. A cell is superseded if
// its agent or its counter was deleted.
func (cl *Collector) DropRows(now crdt.Instant, kind crdt.Kind, key string, due, drop func(crdt.Origin, *crdt.Row) bool) error {
	worth := func(rec *storage.Cell) bool {
		for i := range rec.Slots {
			if due(rec.Slots[i].Origin, &rec.Slots[i].Row) {
				return !cl.counters.superseded(kind, key) // else the next flush deletes the cell
			}
		}
		return false
	}
	return cl.editor.edit(now, kind, key, lookup{worth: worth}, func(sh *shard, c *cell) bool {
		dropped := uint64(0)
		if c.hasOwn() && drop(cl.node.Run, &c.own) {
			cl.cells.noteDropped(c, cl.node.Run, c.own.Seq)
			c.forgetOwn()
			dropped++
		}
		slots := c.slots()
		for i := range slots {
			if s := &slots[i]; !s.collected && drop(s.origin, &s.row) {
				cl.cells.noteDropped(c, s.origin, s.row.Seq)
				s.collected = true
				dropped++
			}
		}
		if dropped > 0 {
			cl.node.RequestFull() // it writes the stable times by which the rows were due
			cl.cells.stats.collected.Add(dropped)
		}
		// A short-lived cell belongs to a limit that callers send with their requests, and
		// keeps no lifetime total; see RowLife. Such a limit is never a budget, so the empty
		// key, which has no period, describes it.
		if dropped > 0 && cl.cells.isShortLived(c) {
			cl.forgetLocked(sh, c, &crdt.LimitKey{}, now) // without waiting for the next walk
		}
		return dropped > 0
	})
}

// Forget deletes a cell without rows that is not needed any more: the bucket of a limit that is
// full again or whose period ended long ago, or a counter that its feature declares obsolete. An
// agent's own bucket, whose key has ScopeNone, keeps its lifetime total unless its policy forgets
// idle names; buckets of periods, sessions and days would accumulate.
func (cl *Collector) Forget(now crdt.Instant, kind crdt.Kind, key string) error {
	var k crdt.BucketKey
	if kind == crdt.KindBucket {
		var err error
		k, err = crdt.ParseBucketKey(key)
		if k.Inline != "" {
			var space [keySpace]byte
			_, hash := cl.cells.locate(appendCellKey(space[:0], kind, key))
			cl.cells.inlineOnDisk.add(hash)
		}
		keepsTotal := k.Limit.IsAllowance() || k.Limit.Scope == crdt.ScopeNone && !cl.forgetsIdle(&k)
		if err != nil || keepsTotal && !cl.counters.superseded(kind, key) {
			cl.unloadEndedSum(now, key, &k.Limit)
			return nil
		}
	} else if !cl.counters.obsolete(now, kind, key) {
		return nil
	}
	worth := func(rec *storage.Cell) bool { return len(rec.Slots) == 0 }
	return cl.editor.edit(now, kind, key, lookup{worth: worth}, func(sh *shard, c *cell) bool {
		return cl.forgetLocked(sh, c, &k.Limit, now)
	})
}

// cellOverhead is about what a cell and its entry in the index take on disk, besides their keys.
const cellOverhead = 80

// forgetLocked deletes a cell whose total is not needed, by marking it void for the next flush. The
// cell stays if it has rows, unflushed changes or a reserve mark. A bucket must also be
// forgettable.
func (cl *Collector) forgetLocked(sh *shard, c *cell, k *crdt.LimitKey, now crdt.Instant) bool {
	hasRows := c.hasOwn() || slices.ContainsFunc(c.slots(), func(s slot) bool { return !s.collected })
	if hasRows || c.dirty != clean || c.marks() != (reserveMarks{}) {
		return false
	}
	if c.kind == crdt.KindBucket {
		cl.editor.bindIfDueLocked(sh, c, now)
	}
	// A reservation that ends after its agent's deletion writes the old bucket once more.
	c.void = c.kind != crdt.KindBucket || cl.forgettable(c, k, now) || cl.counters.superseded(c.kind, c.borrowKey())
	if c.void {
		cl.node.Store.NoteFreed(cellOverhead + 2*len(c.borrowKey()))
	}
	return c.void
}

// forgetsIdle reports whether an agent's own bucket or an inline one, with its lifetime total, may be
// deleted when it is idle. The agent's policy asks for that, or a prefix of its name or of the limit's.
func (cl *Collector) forgetsIdle(k *crdt.BucketKey) bool {
	if name, _ := ratelimit.CutInlineName(k.Inline); cl.cells.forgetsLimit(name) {
		return true
	}
	c, _ := cl.binder.policies.Load().Table(k.Tenant).Lookup(k.Agent)
	return c.Policy.ForgetIdle || strings.HasPrefix(k.Agent, ratelimit.ForgetIdlePrefix)
}

// HasForgotten reports whether an agent is one that the nodes forget when it is idle, and the disk has
// no bucket of it. limit is the name of an inline limit that the agent has met, or "". After an error,
// HasForgotten returns false.
func (cl *Collector) HasForgotten(tenant, agent, limit string) bool {
	if !cl.cells.forgetsLimit(limit) && !cl.forgetsIdle(&crdt.BucketKey{Tenant: tenant, Agent: agent}) {
		return false
	}
	isStored := false
	err := cl.node.Store.Cells(crdt.KindBucket, crdt.AgentPrefix(tenant, agent), "", func(string, *storage.Cell) bool {
		isStored = true
		return false
	})
	return err == nil && !isStored
}

// forgettable reports whether a bucket without rows may be deleted:
//
//   - A budget, whose key has a unit of time, may go when its period is closed. The time is Proven,
//     which leaves out recent jumps of the clock, because a deletion cannot be undone. The sum of an
//     allowance never goes, because its balance counts it.
//   - A strict limit of concurrency stays if this node has given or received rights, because only
//     the cell records those transfers.
//   - Another strict limit refills. It may go if this node has no account of rights to it, or a
//     full one, because a new account never opens with more than that.
//   - Any other bucket with CountsOnly limits nothing, so its deletion gives no tokens back.
//   - A bucket with a level may go when it is full.
func (cl *Collector) forgettable(c *cell, k *crdt.LimitKey, now crdt.Instant) bool {
	switch rule, s := c.policy.Rule, c.strict(); {
	case k.IsAllowance():
		return false
	case k.Unit != 0 && rule != nil && rule.Budget != nil:
		return rule.Budget.Closed(k.Start*1000, now.Proven())
	case k.Unit != 0:
		return ratelimit.ClosedUnit(k.Unit, k.Start*1000, now.Proven())
	case s != nil && s.Kind() == escrow.Concurrent:
		return !s.Transferred()
	case c.policy.Strict:
		return s == nil || cl.binder.strictOf(c, now).Full(now.Mono)
	case c.policy.CountsOnly:
		return true
	}
	return c.bucket.Level(now.Mono, c.limit(), cl.binder.view.Load()) >= c.limit().Capacity
}

// Lasts reports whether all nodes keep the total of a key. Each node forgets the other totals at
// its own time, so they may differ.
//
// A total lasts if it belongs to a counter that is not obsolete by tomorrow, to an agent's own
// bucket that is not forgotten when idle, or to a budget whose period is not closed by tomorrow. It
// never lasts after its agent or counter was deleted, even if the counter is Kept, which means that
// it still takes rows.
func (cl *Collector) Lasts(now crdt.Instant, kind crdt.Kind, key string) bool {
	tomorrow := crdt.Instant{Wall: now.Wall + (24 * time.Hour).Milliseconds(), Mono: now.Mono} // allows for other clocks
	if cl.counters.superseded(kind, key) || cl.counters.Kept(kind, key) {
		return false
	}
	if kind != crdt.KindBucket {
		return !cl.counters.obsolete(tomorrow, kind, key)
	}
	k, err := crdt.ParseBucketKey(key)
	if err != nil {
		return false
	}
	if k.Limit.Scope == crdt.ScopeNone {
		return !cl.forgetsIdle(&k)
	}
	return k.Limit.IsAllowance() || k.Limit.Unit != 0 && !ratelimit.ClosedUnit(k.Limit.Unit, k.Limit.Start*1000, tomorrow.Wall)
}
