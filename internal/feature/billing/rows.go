package billing

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// UsageLife is the longest time for which the usage sums of a day are kept; see Ages.
const UsageLife = MaxBillDays * 24 * time.Hour

// countEvent adds the quantities of an event to the usage rows of this node, or subtracts them again.
func (b *Ledger) countEvent(tx commit.Tx, tenant string, c *claim.Event, count bool) error {
	var amounts [len(rating.Quantities{})]int64
	for i, n := range c.Event.Quantities() {
		amounts[i] = int64(n)
		if !count {
			amounts[i] = -amounts[i]
		}
	}
	var keys [keysPerEvent]crdt.UsageKey
	return b.addUsage(tx, c.AppendRowKeys(keys[:0], tenant), amounts[:])
}

// addUsage changes the rows of a day, whose key is the first, and their details.
func (b *Ledger) addUsage(tx commit.Tx, keys []crdt.UsageKey, amounts []int64) error {
	err := b.buckets.Counters.AddUsage(tx, keys, amounts)
	b.lines.changed(keys[0].Tenant, keys[0].Agent, keys[0].Day)
	return err
}

// keysPerEvent counts the keys of the day, of the detail and of the move.
const keysPerEvent = 3

// Usage returns what an agent used from one day to another, both included, in the order of days.
func (b *Ledger) Usage(tenant, agent string, from, to uint32) ([]rating.Line, error) {
	var r lineReader
	err := b.readLines(&r, tenant, agent, from, to)
	return r.lines, err
}

// lineReader collects usage rows into lines. Its memory can be used again for the next agent.
type lineReader struct {
	lines []rating.Line
	day   uint32
	at    map[string]int // the lines of that day, by the part of the key that follows the meter
}

// plus adds the quantities of a row to a sum, which stops at the greatest number.
func plus(sum rating.Quantities, row crdt.Line) rating.Quantities {
	for i, n := range row {
		sum[i] += min(n, math.MaxUint64-sum[i])
	}
	return sum
}

// minus subtracts the quantities of a row from a sum. A reversal may arrive before the event that
// it reverses, so the difference stops at 0. Call it only after all rows of the line were added.
func minus(sum rating.Quantities, row crdt.Line) rating.Quantities {
	for i, n := range row {
		sum[i] -= min(n, sum[i])
	}
	return sum
}

// readLines appends the lines of an agent to those of the reader.
func (b *Ledger) readLines(r *lineReader, tenant, agent string, from, to uint32) error {
	if r.at == nil {
		r.at = make(map[string]int)
	}
	clear(r.at)
	type reversal struct {
		line    int
		amounts crdt.Line
	}
	var reversals []reversal
	err := b.eachRow(tenant, agent, from, to, func(row *usageRow) bool {
		if row.day != r.day {
			r.day = row.day
			clear(r.at)
		}
		i, known := r.at[row.line]
		if !known {
			k, err := crdt.ParseUsageKey(row.key)
			if err != nil {
				return true
			}
			i, r.at[row.line] = len(r.lines), len(r.lines)
			r.lines = append(r.lines, rating.Line{Day: k.Day, Model: k.Model, Pattern: k.Price, From: k.From})
		}
		r.lines[i].Usage = plus(r.lines[i].Usage.Quantities(), row.added).Usage()
		if row.subtracted != (crdt.Line{}) {
			reversals = append(reversals, reversal{i, row.subtracted})
		}
		return true
	})
	for _, v := range reversals {
		r.lines[v.line].Usage = minus(r.lines[v.line].Usage.Quantities(), v.amounts).Usage()
	}
	r.lines = slices.DeleteFunc(r.lines, func(l rating.Line) bool { return l.Usage.Quantities() == rating.Quantities{} })
	return err
}

// UsageAgents returns the agents of a tenant that used something, in the order of their names, after the given one. It
// includes those whose rows from peers wait for a flush, and reads memory first for the reason that eachRow has.
func (b *Ledger) UsageAgents(tenant, after string, limit int) ([]string, error) {
	var agents []string
	b.buckets.Cells.Unsaved(crdt.KindUsage, crdt.UsageTenantPrefix(tenant), func(key string, _ crdt.Total) {
		if k, err := crdt.ParseUsageKey(key); err == nil && k.Agent > after {
			agents = append(agents, k.Agent)
		}
	})
	stored, err := b.storedAgents(tenant, after, limit)
	agents = slices.Compact(slices.Sorted(slices.Values(append(agents, stored...))))
	return agents[:min(len(agents), limit)], err
}

func (b *Ledger) storedAgents(tenant, after string, limit int) (agents []string, err error) {
	prefix, from := crdt.UsageTenantPrefix(tenant), ""
	if after != "" {
		from = crdt.UsagePrefixAfter(tenant, after)
	}
	for len(agents) < limit {
		found := false
		err := b.node.Store.Cells(crdt.KindUsage, prefix, from, func(key string, _ *storage.Cell) bool {
			if k, err := crdt.ParseUsageKey(key); err == nil {
				agents, found = append(agents, k.Agent), true
			}
			return !found
		})
		if err != nil || !found {
			return agents, err
		}
		from = crdt.UsagePrefixAfter(tenant, agents[len(agents)-1])
	}
	return agents, nil
}

// usageRow is one of the rows that add up to a line.
type usageRow struct {
	key               string
	day               uint32
	line              string // the part of the key with the price and the model
	added, subtracted crdt.Line
}

// eachRow calls fn with the usage rows of an agent in the order of their keys, including those that wait for a flush. It reads
// memory first: a row that leaves the memory afterwards is on the disk.
func (b *Ledger) eachRow(tenant, agent string, from, to uint32, fn func(*usageRow) (more bool)) error {
	prefix := crdt.UsagePrefix(tenant, agent, 0)
	var row usageRow
	visit := func(key string, total *crdt.Total) bool {
		day, meter, line, ok := crdt.CutUsageKey(key[len(prefix):])
		if !ok || day < from || !claim.IsDayMeter(meter) {
			return day <= to
		}
		row = usageRow{key: key, day: day, line: line}
		if row.added, row.subtracted, ok = total.Quantities(meter); !ok {
			return day <= to // a row of a newer version
		}
		return day <= to && fn(&row)
	}
	unsaved := make(map[string]crdt.Total)
	b.buckets.Cells.Unsaved(crdt.KindUsage, prefix, func(key string, total crdt.Total) { unsaved[key] = total })
	waiting, more := slices.Sorted(maps.Keys(unsaved)), true
	visitWaiting := func() (key string) {
		key, waiting = waiting[0], waiting[1:]
		more = visit(key, new(unsaved[key]))
		return key
	}
	err := b.node.Store.Cells(crdt.KindUsage, prefix, crdt.UsagePrefix(tenant, agent, from), func(key string, c *storage.Cell) bool {
		for more && len(waiting) > 0 && waiting[0] <= key {
			if visitWaiting() == key {
				return more
			}
		}
		more = more && visit(key, &c.Total)
		return more
	})
	for err == nil && more && len(waiting) > 0 {
		visitWaiting()
	}
	return err
}

// HasUsage reports whether this node has usage of an agent with exactly this name.
func (b *Ledger) HasUsage(tenant, agent string) (found bool, err error) {
	err = b.eachRow(tenant, agent, 0, math.MaxUint32, func(*usageRow) bool {
		found = true
		return false
	})
	return found, err
}
