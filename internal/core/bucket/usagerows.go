package bucket

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// This file adds the quantities of usage events to the sums from which bills are computed. A sum
// is either a line row, which has all quantities, or the row of one quantity; see crdt.LineMeter.
//
// A line has the five quantities of one line of a bill. The meter of a cell is the byte of its key
// which names a table and a quantity. A line row packs the five sums into bit fields of one
// counter. If two processes added to that counter, a field could overflow into the next, so its key
// names the process.

// usageChange is what one cell grows by.
type usageChange struct {
	cell  *cell
	delta crdt.Delta
}

// AddUsage adds the quantities of a line to the usage sums of one agent, under each of some keys.
// The meter of a key names only its table. All cells are in one shard and are loaded first, so that
// either all of them change or none.
func (cn *Counters) AddUsage(tx commit.Tx, keys []crdt.UsageKey, amounts []int64) error {
	var space [keySpace]byte
	sh, _ := cn.cells.locate(keys[0].Append(append(space[:0], byte(crdt.KindUsage))))
	sh.mu.Lock()
	defer sh.mu.Unlock()

	load := func(key crdt.UsageKey) (*cell, error) {
		name := key.Append(append(space[:0], byte(crdt.KindUsage)))
		return cn.editor.cellLocked(sh, cn.cells.hashOwner(name), name, tx.Now, lookup{create: true})
	}
	line, isLine := lineOf(amounts)
	// A line row packs all quantities into one cell, which belongs to this process alone. If an
	// amount does not fit into that row, each quantity goes into its own cell: the meters that
	// follow the key's meter, in the order of amounts.
	changes := make([]usageChange, 0, 16)
	for _, key := range keys {
		if isLine {
			own := key
			own.Meter, own.Run = key.Meter|crdt.LineMeter, cn.node.Run
			c, err := load(own)
			if err != nil {
				return err
			}
			if delta, fits := c.total().AddToLine(line); fits {
				changes = append(changes, usageChange{c, delta})
				continue
			}
		}
		for _, n := range amounts {
			key.Meter++
			if n == 0 {
				continue
			}
			c, err := load(key)
			if err != nil {
				return err
			}
			changes = append(changes, usageChange{c, deltaOf(n)})
		}
	}
	for _, change := range changes {
		cn.addLocked(sh, change.cell, tx.Now, change.delta)
	}
	return nil
}

// lineOf reports whether an empty line row could take some amounts. It cannot subtract, and it
// would stay empty without any amount.
func lineOf(amounts []int64) (line crdt.Line, ok bool) {
	if slices.Min(amounts) < 0 || slices.Max(amounts) == 0 {
		return line, false
	}
	for i, n := range amounts {
		line[i] = uint64(n)
	}
	_, fits := crdt.Total{}.AddToLine(line)
	return line, fits
}
