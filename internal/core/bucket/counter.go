package bucket

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/ratelimit"
)

// This file lets features keep replicated sums that have no limit. A counter is a cell, and is
// flushed and replicated like a bucket. Each run adds only to its own row, and the total is the sum
// of all rows. If A adds 3 and B adds 4 at the same time, both have 7 when the rows have arrived.
//
// To collect a row is to delete it, and to keep its amount only in the total. This package does not
// know when a counter as a whole may go, so each feature describes that in a CounterOwner.

// Counters are the cells that only count: the counters of the store, and the sums of usage.
type Counters struct {
	node   *commit.Node
	epochs *control.Epochs
	cells  *Cells
	editor *editor

	owners []CounterOwner
}

// CounterOwner describes cells that only count, for the feature that owns them. Its functions may
// be nil, and must not call the table.
type CounterOwner struct {
	Kind crdt.Kind
	// Superseded reports whether a counter was deleted. Its rows are then ignored when they arrive
	// late.
	Superseded func(key string) bool
	// Kept reports whether a counter is superseded, but its rows are merged all the same.
	// Consistency checks leave them out.
	Kept func(key string) bool
	// Obsolete reports whether a counter may be deleted as soon as its last row is collected.
	// Other totals stay for ever.
	Obsolete func(now crdt.Instant, key string) bool
	// Merged is called when the row of another run changes a total, under the lock that readers of
	// the total take.
	Merged func(key string)
}

// Add adds the description of counters, before any row is merged.
func (cn *Counters) Add(c CounterOwner) { cn.owners = append(cn.owners, c) }

// superseded reports whether a row belongs to an agent or a counter that was deleted since.
func (cn *Counters) superseded(kind crdt.Kind, key string) bool {
	if kind == crdt.KindBucket {
		return cn.epochs.Deleted(key)
	}
	return slices.ContainsFunc(cn.owners, func(c CounterOwner) bool { return c.Kind == kind && c.Superseded != nil && c.Superseded(key) })
}

// Kept reports whether a superseded counter still takes rows; see CounterOwner.Kept.
func (cn *Counters) Kept(kind crdt.Kind, key string) bool {
	return slices.ContainsFunc(cn.owners, func(c CounterOwner) bool { return c.Kind == kind && c.Kept != nil && c.Kept(key) })
}

// reportMerged calls the Merged function of a counter.
func (cn *Counters) reportMerged(kind crdt.Kind, key string) {
	for i := range cn.owners {
		if c := &cn.owners[i]; c.Kind == kind && c.Merged != nil {
			c.Merged(key)
		}
	}
}

// ErrOverflow reports that a counter would leave the range of a signed 64-bit integer.
var ErrOverflow = errors.New("counter out of range")

// Tally is a cell of crdt.KindCounter as this node knows it.
type Tally struct {
	Total   crdt.Total
	Found   bool
	Unsaved bool  // this node has added something that no flush has taken yet
	Refusal error // why this node cannot add to it now
}

// Tally reads a counter, and calls row, unless it is nil, with each of its rows. row must not call
// the table.
func (cn *Counters) Tally(key string, row func(crdt.Origin, crdt.Row)) (tally Tally, err error) {
	var space [keySpace]byte
	name := appendCellKey(space[:0], crdt.KindCounter, key)
	sh, hash := cn.cells.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c := sh.find(hash, name)
	if c == nil {
		tally.Found, err = cn.node.Store.Cell(crdt.KindCounter, key, &sh.scratch)
		for i := 0; row != nil && i < len(sh.scratch.Slots); i++ {
			row(sh.scratch.Slots[i].Origin, sh.scratch.Slots[i].Row)
		}
		tally.Total, tally.Refusal = sh.scratch.Total, cn.cells.roomLocked(sh)
		return tally, err
	}
	if row != nil {
		if c.hasOwn() {
			row(cn.node.Run, c.own)
		}
		for _, s := range c.slots() {
			row(s.origin, s.row)
		}
	}
	up, down := c.pending()
	tally = Tally{Total: c.total(), Found: true, Unsaved: up|down != 0}
	// A run replaces a row that passes crdt.MaxCounter, 2^62, by a new one, but only when all
	// members have the old row; see writeOwnRow. Until then, the row keeps growing. The refusal at
	// 2^63 stops it before its 64 bits overflow.
	if max(c.own.Consumed+up, c.own.Refunded+down) > 1<<63 {
		tally.Refusal = ErrOverflow
	}
	return tally, nil
}

// RoomFor returns Tally.Refusal for a counter that is known not to exist. Unlike Tally, it does
// not ask the disk.
func (cn *Counters) RoomFor(key string) error {
	var space [keySpace]byte
	sh, _ := cn.cells.locate(appendCellKey(space[:0], crdt.KindCounter, key))
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return cn.cells.roomLocked(sh)
}

// Count adds to a cell of crdt.KindCounter, which begins at 0. The caller has asked Tally for a
// refusal.
func (cn *Counters) Count(now crdt.Instant, key string, by int64) error {
	return cn.editor.edit(now, crdt.KindCounter, key, lookup{create: true}, func(sh *shard, c *cell) bool {
		// A row that does not grow is not written, and no peer would learn that the counter exists.
		// So a change of 0 adds 1 and subtracts 1.
		if by == 0 {
			cn.addLocked(sh, c, now, deltaOf(1))
			by = -1
		}
		cn.addLocked(sh, c, now, deltaOf(by))
		return true
	})
}

// counterEffect begins the bucket of an effect on a counter. No key of a bucket begins with it.
const counterEffect = "\x00"

// CounterEffect returns the effect of Count, for Apply and Revert.
// An effect records what a call has changed under one key, so that the change can be repeated or
// undone.
func CounterEffect(key string, by int64) ratelimit.Effect {
	return ratelimit.Effect{Bucket: counterEffect + key, Tokens: by}
}

// recount is Count for an effect. A counter that was deleted since stays deleted.
func (cn *Counters) recount(now crdt.Instant, key string, by int64) error {
	if cn.superseded(crdt.KindCounter, key) {
		return nil
	}
	return cn.Count(now, key, by)
}

// deltaOf returns what a row grows by when a number is added to its counter.
func deltaOf(n int64) crdt.Delta {
	if n >= 0 {
		return crdt.Delta{Consumed: uint64(n)}
	}
	return crdt.Delta{Refunded: uint64(-(n + 1)) + 1} // also right for the least int64
}

// addLocked adds to the own row of a counter.
func (cn *Counters) addLocked(sh *shard, c *cell, now crdt.Instant, d crdt.Delta) {
	c.consume(d.Consumed)
	if d.Refunded != 0 {
		c.giveBack(d.Refunded)
	}
	cn.cells.markDirtyLocked(sh, c)
	c.used = tickOf(now.Mono)
}

// Delete deletes a counter on this node. Its owner must report it as superseded from then on.
// hadRows reports that it was in use.
func (cn *Counters) Delete(tx commit.Tx, kind crdt.Kind, key string) (hadRows bool, err error) {
	err = cn.editor.edit(tx.Now, kind, key, lookup{}, func(_ *shard, c *cell) bool {
		hadRows, c.void = c.active(), true
		return true
	})
	return hadRows, err
}

// HasRow reports whether this node keeps a row of another run under a key. A collected row is not
// kept.
func (cn *Counters) HasRow(now crdt.Instant, kind crdt.Kind, key string, of crdt.Origin) (has bool, err error) {
	err = cn.editor.edit(now, kind, key, lookup{}, func(_ *shard, c *cell) bool {
		has = c.slotOf(of) != nil
		return false
	})
	return has, err
}

// Share returns what the selected runs have added to a cell of crdt.KindCounter, and whether one
// of them has a row of it. selected must not call the table.
func (cn *Counters) Share(now crdt.Instant, key string, selected func(crdt.Origin) bool) (sum int64, counted bool, err error) {
	err = cn.editor.edit(now, crdt.KindCounter, key, lookup{}, func(_ *shard, c *cell) bool {
		var up, down uint64
		if selected(cn.node.Run) {
			up, down = c.pending()
			counted = c.hasOwn() || up|down != 0
			up += c.own.Consumed
			down += c.own.Refunded
		}
		for _, s := range c.slots() {
			if selected(s.origin) {
				counted = true
				up += s.row.Consumed
				down += s.row.Refunded
			}
		}
		sum = int64(up - down)
		return false
	})
	return sum, counted, err
}

func (cn *Counters) obsolete(now crdt.Instant, kind crdt.Kind, key string) bool {
	return slices.ContainsFunc(cn.owners, func(c CounterOwner) bool { return c.Kind == kind && c.Obsolete != nil && c.Obsolete(now, key) })
}
