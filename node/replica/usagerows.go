package replica

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// countEvent adds the quantities of an event to the usage rows of this node, or subtracts them again. Called with the merge
// lock held.
func (b *billing) countEvent(now Instant, tenant string, c *claim.Event, count bool) error {
	var amounts usageAmounts
	for i, n := range c.Event.Quantities() {
		if amounts[i] = int64(n); !count {
			amounts[i] = -amounts[i]
		}
	}
	var keys [keysPerEvent]crdt.UsageKey
	return b.bookUsage(now, c.AppendRowKeys(keys[:0], tenant), &amounts)
}

// keysPerEvent counts the key of the day and that of the detail.
const keysPerEvent = 2

// usageAmounts are changes of usage rows, in the order of rating.Quantities.
type usageAmounts = [len(rating.Quantities{})]int64

// bookUsage adds amounts to the usage rows of this node with the keys of an event. All rows are in one shard and
// are loaded first, so that either all of them change or none. Called with the merge lock held.
func (b *billing) bookUsage(now Instant, keys []crdt.UsageKey, amounts *usageAmounts) error {
	var space [keySpace]byte
	sh, _ := b.buckets.locate(keys[0].Append(append(space[:0], byte(crdt.KindUsage))))
	sh.mu.Lock()
	defer sh.mu.Unlock()
	var cells [keysPerEvent * len(amounts)]*cell
	for k := range keys {
		name := keys[k].Append(append(space[:0], byte(crdt.KindUsage)))
		meter := &name[1+keys[k].MeterOffset()]
		for quantity, n := range amounts {
			if *meter++; n == 0 {
				continue
			}
			var err error
			if cells[k*len(amounts)+quantity], err = b.buckets.lookupLocked(sh, b.buckets.hashUsage(name), name, now, true); err != nil {
				return err
			}
		}
	}
	for i, cell := range cells {
		if cell == nil {
			continue
		}
		b.buckets.captureIfDueLocked(sh, cell)
		if n := amounts[i%len(amounts)]; n > 0 {
			cell.consume(uint64(n))
		} else {
			cell.giveBack(uint64(-n))
		}
		b.buckets.markDirtyLocked(sh, cell)
		cell.used = tickOf(now.Mono)
	}
	return nil
}

// Usage returns what an agent used from one day to another, both included, in the order of days.
func (b *billing) Usage(tenant, agent string, from, to uint32) ([]rating.Line, error) {
	keys, err := b.usageKeys(tenant, agent, from, to)
	if err != nil {
		return nil, err
	}
	var lines []rating.Line
	var quantities rating.Quantities
	at := make(map[crdt.UsageKey]int)
	for _, k := range keys {
		n, err := b.usageValue(k)
		if err != nil {
			return nil, err
		}
		meter := int(k.Meter)
		if meter < 1 || meter > len(quantities) {
			continue // written by a newer version
		}
		k.Meter = 0
		i, ok := at[k]
		if !ok {
			i, at[k] = len(lines), len(lines)
			lines = append(lines, rating.Line{Day: k.Day, Model: k.Model, Pattern: k.Price, From: k.From})
		}
		quantities = lines[i].Usage.Quantities()
		quantities[meter-1] = n
		lines[i].Usage = quantities.Usage()
	}
	return slices.DeleteFunc(lines, func(l rating.Line) bool { return l.Usage == rating.Usage{} }), nil
}

// UsageAgents returns the agents of a tenant that used something, in the order of their names, after the given one. It
// reads the disk only: an event is on the disk before its sender gets an answer.
func (b *billing) UsageAgents(tenant, after string, limit int) (agents []string, err error) {
	prefix, from := crdt.UsageTenantPrefix(tenant), ""
	if after != "" {
		from = crdt.UsagePrefixAfter(tenant, after)
	}
	for len(agents) < limit {
		found := false
		err := b.store.Cells(crdt.KindUsage, prefix, from, func(key string, _ *storage.Cell) bool {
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

// usageKeys returns the keys of an agent's usage rows, including those that wait for a flush.
func (b *billing) usageKeys(tenant, agent string, from, to uint32) ([]crdt.UsageKey, error) {
	found := make(map[string]crdt.UsageKey)
	consider := func(key string) (within bool) {
		k, err := crdt.ParseUsageKey(key)
		if err != nil || k.Tenant != tenant || k.Agent != agent || k.Day > to {
			return false
		}
		if _, _, _, detail := claim.DetailOf(&k); k.Day >= from && !detail {
			found[key] = k
		}
		return true
	}
	prefix := crdt.UsagePrefix(tenant, agent, 0)
	sh, _ := b.buckets.locate(appendCellKey(nil, crdt.KindUsage, prefix))
	sh.mu.Lock()
	for _, list := range sh.unsaved() {
		for _, c := range list {
			if c.kind == crdt.KindUsage && !c.void {
				consider(c.key())
			}
		}
	}
	sh.mu.Unlock()
	err := b.store.Cells(crdt.KindUsage, prefix, crdt.UsagePrefix(tenant, agent, from), func(key string, _ *storage.Cell) bool {
		return consider(key)
	})
	keys := make([]crdt.UsageKey, 0, len(found))
	for _, name := range sortedKeys(found) {
		keys = append(keys, found[name])
	}
	return keys, err
}

func (b *billing) usageValue(k crdt.UsageKey) (uint64, error) {
	name := k.Append([]byte{byte(crdt.KindUsage)})
	sh, hash := b.buckets.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	total := &sh.scratch.Total
	if c := sh.find(hash, name); c != nil {
		inMemory := c.total()
		total = &inMemory
	} else if _, err := b.store.Cell(crdt.KindUsage, string(name[1:]), &sh.scratch); err != nil {
		return 0, err
	}
	// A reversal may arrive before the event that it reverses.
	return total.Consumed.Sub(total.Refunded).Uint64(), nil
}
