package bucket

import (
	"errors"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// Counters describes cells that only count, for the feature that owns them. Its functions may be nil, and must not call the table.
type Counters struct {
	Kind crdt.Kind
	// Superseded reports whether a counter was deleted. Its rows are then ignored when they arrive late.
	Superseded func(key string) bool
	// Kept reports whether a counter is superseded, but its rows are merged all the same. Consistency checks leave them out.
	Kept func(key string) bool
	// Obsolete reports whether a counter may be deleted as soon as its last row is collected. Other totals stay for ever.
	Obsolete func(now crdt.Instant, key string) bool
	// Merged is called when the row of another run changes a total, under the lock that readers of the total take.
	Merged func(key string)
}

// Add adds the description of counters, before any row is merged.
func (t *Table) Add(c Counters) { t.counters = append(t.counters, c) }

// superseded reports whether a row belongs to an agent or a counter that was deleted since.
func (t *Table) superseded(kind crdt.Kind, key string) bool {
	if kind == crdt.KindBucket {
		return t.Epochs.Deleted(key)
	}
	return slices.ContainsFunc(t.counters, func(c Counters) bool { return c.Kind == kind && c.Superseded != nil && c.Superseded(key) })
}

// Kept reports whether a superseded counter still takes rows; see Counters.Kept.
func (t *Table) Kept(kind crdt.Kind, key string) bool {
	return slices.ContainsFunc(t.counters, func(c Counters) bool { return c.Kind == kind && c.Kept != nil && c.Kept(key) })
}

// reportMerged calls the Merged function of a counter.
func (t *Table) reportMerged(kind crdt.Kind, key string) {
	for i := range t.counters {
		if c := &t.counters[i]; c.Kind == kind && c.Merged != nil {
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

// Tally reads a counter, and calls row, unless it is nil, with each of its rows. row must not call the table.
func (t *Table) Tally(key string, row func(crdt.Origin, crdt.Row)) (tally Tally, err error) {
	var space [keySpace]byte
	name := appendCellKey(space[:0], crdt.KindCounter, key)
	sh, hash := t.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c := sh.find(hash, name)
	if c == nil {
		tally.Found, err = t.node.Store.Cell(crdt.KindCounter, key, &sh.scratch)
		for i := 0; row != nil && i < len(sh.scratch.Slots); i++ {
			row(sh.scratch.Slots[i].Origin, sh.scratch.Slots[i].Row)
		}
		tally.Total, tally.Refusal = sh.scratch.Total, t.roomLocked(sh)
		return tally, err
	}
	if row != nil {
		if c.hasOwn() {
			row(t.node.Run, c.own)
		}
		for _, s := range c.slots() {
			row(s.origin, s.row)
		}
	}
	up, down := c.pending()
	tally = Tally{Total: c.total(), Found: true, Unsaved: up|down != 0}
	if max(c.own.Consumed+up, c.own.Refunded+down) > 1<<63 { // the own row grows until all members have it; see writeOwnRow
		tally.Refusal = ErrOverflow
	}
	return tally, nil
}

// RoomFor returns Tally.Refusal for a counter that is known not to exist. Unlike Tally, it does not ask the disk.
func (t *Table) RoomFor(key string) error {
	var space [keySpace]byte
	sh, _ := t.locate(appendCellKey(space[:0], crdt.KindCounter, key))
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return t.roomLocked(sh)
}

// Count adds to a cell of crdt.KindCounter, which begins at 0. The caller has asked Tally for a refusal.
func (t *Table) Count(now crdt.Instant, key string, by int64) error {
	return t.edit(now, crdt.KindCounter, key, lookup{create: true}, func(sh *shard, c *cell) bool {
		if by == 0 { // a row that does not grow is not written, and no peer would learn that the counter exists
			t.addLocked(sh, c, now, 1)
			by = -1
		}
		t.addLocked(sh, c, now, by)
		return true
	})
}

// counterEffect begins the bucket of an effect on a counter. No key of a bucket begins with it.
const counterEffect = "\x00"

// CounterEffect returns the effect of Count, for Apply and Revert.
func CounterEffect(key string, by int64) ratelimit.Effect {
	return ratelimit.Effect{Bucket: counterEffect + key, Tokens: by}
}

// recount is Count for an effect. A counter that was deleted since stays deleted.
func (t *Table) recount(now crdt.Instant, key string, by int64) error {
	if t.superseded(crdt.KindCounter, key) {
		return nil
	}
	return t.Count(now, key, by)
}

// addLocked adds to the own row of a counter.
func (t *Table) addLocked(sh *shard, c *cell, now crdt.Instant, n int64) {
	if n >= 0 {
		c.consume(uint64(n))
	} else {
		c.giveBack(uint64(-(n + 1)) + 1) // also right for the least int64
	}
	t.markDirtyLocked(sh, c)
	c.used = tickOf(now.Mono)
}

// AddUsage adds amounts to the usage sums of one agent: under each key, the i-th amount goes to the i-th meter after that of the
// key. All cells are in one shard and are loaded first, so that either all of them change or none.
func (t *Table) AddUsage(tx commit.Tx, keys []crdt.UsageKey, amounts []int64) error {
	var space [keySpace]byte
	sh, _ := t.locate(keys[0].Append(append(space[:0], byte(crdt.KindUsage))))
	sh.mu.Lock()
	defer sh.mu.Unlock()

	type change struct {
		c *cell
		n int64
	}
	changes := make([]change, 0, 16)
	for k := range keys {
		name := keys[k].Append(append(space[:0], byte(crdt.KindUsage)))
		meter := &name[1+keys[k].MeterOffset()]
		for _, n := range amounts {
			*meter++
			if n == 0 {
				continue
			}
			c, err := t.cellLocked(sh, t.hashOwner(name), name, tx.Now, lookup{create: true})
			if err != nil {
				return err
			}
			changes = append(changes, change{c, n})
		}
	}
	for _, ch := range changes {
		t.addLocked(sh, ch.c, tx.Now, ch.n)
	}
	return nil
}

// Total returns the sum of all rows of a key. It does not load the cell into memory.
func (t *Table) Total(kind crdt.Kind, key string) (total crdt.Total, found bool, err error) {
	var space [keySpace]byte
	name := appendCellKey(space[:0], kind, key)
	sh, hash := t.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if c := sh.find(hash, name); c != nil {
		return c.total(), true, nil
	}
	if found, err = t.node.Store.Cell(kind, key, &sh.scratch); err != nil || !found {
		return total, false, err
	}
	return sh.scratch.Total, true, nil
}

// Delete deletes a counter on this node. Its owner must report it as superseded from then on. hadRows reports that it was in use.
func (t *Table) Delete(tx commit.Tx, kind crdt.Kind, key string) (hadRows bool, err error) {
	err = t.edit(tx.Now, kind, key, lookup{}, func(_ *shard, c *cell) bool {
		hadRows, c.void = c.active(), true
		return true
	})
	return hadRows, err
}

// Keys lists the keys of buckets or counters on disk and in memory that begin with a prefix, which contains the whole name of an
// agent or a counter.
func (t *Table) Keys(kind crdt.Kind, prefix string) ([]string, error) {
	keys, err := t.storedKeys(kind, prefix)
	if err != nil {
		return nil, err
	}
	var space [keySpace]byte
	name := appendCellKey(space[:0], kind, prefix)
	sh, hash := t.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.each(hash, name, func(c *cell) {
		if key := c.key(); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	})
	return keys, nil
}

// storedKeys lists the keys on disk with a prefix.
func (t *Table) storedKeys(kind crdt.Kind, prefix string) (keys []string, err error) {
	err = t.node.Store.Cells(kind, prefix, "", func(key string, _ *storage.Cell) bool {
		keys = append(keys, key)
		return true
	})
	return keys, err
}

// Unsaved calls fn with the cells with a prefix that the disk may not have yet, with some of them twice. fn must not call the table.
func (t *Table) Unsaved(kind crdt.Kind, prefix string, fn func(key string, total crdt.Total)) {
	shards := t.shards
	if owner := placement(prefix); kind != crdt.KindBucket && len(owner) < len(prefix) {
		shards = shards[t.shardIndex(t.hashOwner(appendCellKey(nil, kind, owner))):][:1]
	}
	for i := range shards {
		sh := &shards[i]
		sh.mu.Lock()
		for _, list := range sh.unsaved() {
			for _, c := range list {
				if c.kind == kind && !c.void && strings.HasPrefix(c.borrowKey(), prefix) {
					fn(c.key(), c.total())
				}
			}
		}
		sh.mu.Unlock()
	}
}

// HasRow reports whether this node keeps a row of another run under a key. A collected row is not kept.
func (t *Table) HasRow(now crdt.Instant, kind crdt.Kind, key string, of crdt.Origin) (has bool, err error) {
	err = t.edit(now, kind, key, lookup{}, func(_ *shard, c *cell) bool {
		has = c.slotOf(of) != nil
		return false
	})
	return has, err
}
