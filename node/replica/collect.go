package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/storage"
)

// garbageCollector deletes the rows, runs and registers that no node needs any more. It walks
// over all cells and over all registers, for one caller at a time.
type garbageCollector struct {
	*registerStore
	cells    *cellTable
	members  *replication
	values   *keyValues
	holdBook *holdBook
	claims   *billing
	// resolve decides between the claims of an ID.
	resolve func(Instant, claim.ID) error

	sweep sweep
	walks registerWalks
}

// sweep is the position of the walk over all cells, which begins again at their end.
type sweep struct {
	kind int // index of crdt.RowKinds
	from string
	due  map[crdt.Origin]bool // runs that have been due since the walk began
}

// CollectStats counts what one call of CollectCells did.
type CollectStats struct {
	Looked   int
	Dropped  int  // rows
	Finished bool // the walk has reached its end
}

// Collect is CollectCells and a whole round of CollectRegisters.
func (gc *garbageCollector) Collect(now Instant, budget int) (CollectStats, error) {
	stats, err := gc.CollectCells(now, budget)
	for more := true; more && err == nil; {
		more, err = gc.CollectRegisters(now)
	}
	return stats, err
}

// CollectCells examines up to budget cells and deletes the rows that no node needs: idle rows of
// live runs, whose owner will begin a new generation, and the rows of collected runs. Rows
// need no tombstones: the version vector covers late copies. The next flush deletes them on
// disk.
func (gc *garbageCollector) CollectCells(now Instant, budget int) (CollectStats, error) {
	c := cellPass{gc: gc, now: now, collectable: gc.members.collectable(now)}
	for c.stats.Looked < budget && !c.stats.Finished {
		if err := c.step(budget - c.stats.Looked); err != nil {
			return c.stats, err
		}
	}
	gc.counters.collected.Add(uint64(c.stats.Dropped))
	return c.stats, nil
}

// cellPass is one call of CollectCells.
type cellPass struct {
	gc  *garbageCollector
	now Instant
	collectable
	stats CollectStats
}

// step examines up to budget cells of one kind.
func (c *cellPass) step(budget int) error {
	at := &c.gc.sweep
	kind := crdt.RowKinds[at.kind]
	var keys []string
	err := c.gc.store.Cells(kind, "", at.from, func(key string, _ *storage.Cell) bool {
		keys = append(keys, key)
		return len(keys) < budget
	})
	if err != nil {
		return err
	}
	for _, key := range keys {
		c.stats.Looked++
		if err := c.collect(kind, key); err != nil {
			return err
		}
	}
	last := ""
	if len(keys) == budget {
		last = keys[len(keys)-1]
	}
	if c.stats.Finished = at.advance(last, c.due); !c.stats.Finished {
		return nil
	}
	done := at.due
	*at = sweep{}
	return c.gc.purgeRuns(c.now, done)
}

// advance moves the walk behind the last key, or to the next kind if last is "". It reports whether the
// walk has ended. The runs that were due all the time have no rows left then.
func (s *sweep) advance(last string, due map[crdt.Origin]bool) (ended bool) {
	if s.due == nil {
		s.due = due
	}
	for o := range s.due {
		if !due[o] {
			delete(s.due, o)
		}
	}
	if last != "" {
		s.from = last + "\x00"
		return false
	}
	s.from = ""
	s.kind++
	return s.kind == len(crdt.RowKinds)
}

// collect deletes the due rows of one cell.
func (c *cellPass) collect(kind crdt.Kind, key string) error {
	if err := c.gc.cells.forgetOld(c.now, kind, key); err != nil {
		return err
	}
	ahead, err := c.dropRows(kind, key)
	if err == nil && ahead {
		c.gc.merge.Lock()
		c.gc.members.saveStable(c.stable)
		c.gc.merge.Unlock()
		_, err = c.dropRows(kind, key)
	}
	return err
}

// dropRows deletes the due rows of one cell. It leaves rows that are young by the stable time on disk;
// ahead reports that there are some.
func (c *cellPass) dropRows(kind crdt.Kind, key string) (ahead bool, err error) {
	gc := c.gc
	name := appendCellKey(nil, kind, key)
	sh, hash := gc.cells.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.find(hash, name) == nil {
		// Most cells have nothing to delete and are not worth loading.
		if found, err := gc.store.Cell(kind, key, &sh.scratch); err != nil || !found || !c.any(sh.scratch.Slots) {
			return false, err
		}
		if gc.values.superseded(&crdt.Entry{Kind: kind, Key: key}) {
			return false, nil // the next flush deletes the cell
		}
	}
	cell, err := gc.cells.lookupLocked(sh, hash, name, c.now, false)
	if err != nil || cell == nil {
		return false, err
	}
	gc.cells.captureIfDueLocked(sh, cell)
	before := c.stats.Dropped
	drop := func(o crdt.Origin, row *crdt.Row) bool {
		if !c.row(o, row) {
			return false
		}
		if c.aheadOfDisk(o, row) {
			ahead = true
			return false
		}
		c.stats.Dropped++
		return true
	}
	if cell.hasOwn() && drop(gc.run, &cell.own) {
		cell.forgetOwn()
	}
	slots := cell.slots()
	for i := range slots {
		if s := &slots[i]; !s.collected {
			s.collected = drop(s.origin, &s.row)
		}
	}
	if c.stats.Dropped > before {
		gc.cells.fullFlushDue.Store(true) // it writes the stable times by which the rows were due
		gc.cells.markDirtyLocked(sh, cell)
	}
	return ahead, nil
}

// forgetOwn deletes the own row. The rest of a reserve mark applies to the next one.
func (c *cell) forgetOwn() {
	if c.reserves() {
		c.needRare().marks.rebase(c.own.Consumed)
	}
	c.own = crdt.Row{}
}
