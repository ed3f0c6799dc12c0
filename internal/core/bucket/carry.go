package bucket

import (
	"cmp"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/storage"
)

// A node whose store is too old or damaged replaces it by the snapshot of a peer. That snapshot
// has the peer's rights to strict limits, and not this node's. Suppose that A has spent 40 of its
// 100 tokens of a budget, and given 30 to B. Only A's own record says that it has 30 left. So that
// record, and the reserve marks that no peer has either, are copied into the new store.

// carryBatch is the number of records that CarryOver commits at a time.
const carryBatch = 4096

// CarryOver copies what no peer has from a node's old store to the snapshot that replaces it: the
// reserve marks and, if strict is set, the rights that the node has used, given and received.
func CarryOver(self crdt.NodeID, old, loaded *storage.Store, strict bool) error {
	c := carrier{self: self, old: old, loaded: loaded}
	err := old.HighWaters(func(key string, mark storage.HighWater) bool {
		c.batch.PutHighWater(key, mark)
		return c.goesOn(nil)
	})
	if strict && err == nil {
		err = cmp.Or(loaded.Cells(crdt.KindBucket, "", "", c.beginRights), old.Cells(crdt.KindBucket, "", "", c.keepRights))
	}
	return cmp.Or(err, c.err, loaded.Commit(&c.batch, true))
}

type carrier struct {
	self        crdt.NodeID
	old, loaded *storage.Store
	batch       storage.Batch
	other       storage.Cell
	err         error
}

func (c *carrier) goesOn(err error) bool {
	c.err = cmp.Or(c.err, err)
	if c.err == nil && c.batch.Len() >= carryBatch {
		c.err = c.loaded.Commit(&c.batch, false)
		c.batch.Reset()
	}
	return c.err == nil
}

// beginRights gives the node its unused part of a budget whose period began while it was away.
// Without a record, the node would assume that its peers had spent their tokens before the budget
// became strict, and would take its part only of the remainder.
func (c *carrier) beginRights(key string, rec *storage.Cell) bool {
	marks := escrow.Unused(&rec.Check, c.self)
	if marks == nil {
		return true
	}
	if found, err := c.old.Cell(crdt.KindBucket, key, &c.other); found || err != nil {
		return c.goesOn(err)
	}
	rec.Check.Marks = marks
	c.batch.PutCell(crdt.KindBucket, key, rec)
	return c.goesOn(nil)
}

// keepRights combines the node's own rights with the rows and the total of the snapshot.
func (c *carrier) keepRights(key string, rec *storage.Cell) bool {
	if owner, found := escrow.Owner(&rec.Check); !found || owner != c.self {
		return true
	}
	_, err := c.loaded.Cell(crdt.KindBucket, key, &c.other)
	combined := c.other
	combined.Check = rec.Check
	c.batch.PutCell(crdt.KindBucket, key, &combined)
	return c.goesOn(err)
}
