package bucket

import "github.com/openclaw/clawd/crdt"

// Share returns what the selected runs have added to a cell of crdt.KindCounter, and whether one of them has a row of it. selected must
// not call the table.
func (t *Table) Share(now crdt.Instant, key string, selected func(crdt.Origin) bool) (sum int64, counted bool, err error) {
	err = t.edit(now, crdt.KindCounter, key, lookup{}, func(_ *shard, c *cell) bool {
		var up, down uint64
		if selected(t.node.Run) {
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
