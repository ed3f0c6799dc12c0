package billing

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// UsageLife is how long the usage sums of a day are kept. Statements reach back as far.
const UsageLife = 400 * 24 * time.Hour

// obsolete reports whether a usage sum is older than UsageLife.
func obsolete(now crdt.Instant, key string) bool {
	k, err := crdt.ParseUsageKey(key)
	return err == nil && now.Wall-rating.DayStart(k.Day+1) >= UsageLife.Milliseconds()
}

// countEvent adds the quantities of an event to the usage rows of this node, or subtracts them again.
func (b *Ledger) countEvent(tx commit.Tx, tenant string, c *claim.Event, count bool) error {
	var amounts [len(rating.Quantities{})]int64
	for i, n := range c.Event.Quantities() {
		if amounts[i] = int64(n); !count {
			amounts[i] = -amounts[i]
		}
	}
	var keys [keysPerEvent]crdt.UsageKey
	return b.buckets.AddUsage(tx, c.AppendRowKeys(keys[:0], tenant), amounts[:])
}

// keysPerEvent counts the key of the day and that of the detail.
const keysPerEvent = 2

// Usage returns what an agent used from one day to another, both included, in the order of days.
func (b *Ledger) Usage(tenant, agent string, from, to uint32) ([]rating.Line, error) {
	keys, err := b.usageKeys(tenant, agent, from, to)
	if err != nil {
		return nil, err
	}
	var lines []rating.Line
	var quantities rating.Quantities
	at := make(map[crdt.UsageKey]int)
	for _, k := range keys {
		total, _, err := b.buckets.Total(crdt.KindUsage, string(k.Append(nil)))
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
		quantities[meter-1] = total.Consumed.Sub(total.Refunded).Uint64() // a reversal may arrive before the event that it reverses
		lines[i].Usage = quantities.Usage()
	}
	return slices.DeleteFunc(lines, func(l rating.Line) bool { return l.Usage == rating.Usage{} }), nil
}

// UsageAgents returns the agents of a tenant that used something, in the order of their names, after the given one. It
// reads the disk only: an event is on the disk before its sender gets an answer.
func (b *Ledger) UsageAgents(tenant, after string, limit int) (agents []string, err error) {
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

// usageKeys returns the keys of an agent's usage rows, including those that wait for a flush.
func (b *Ledger) usageKeys(tenant, agent string, from, to uint32) ([]crdt.UsageKey, error) {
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
	b.buckets.Unsaved(crdt.KindUsage, prefix, func(key string, _ crdt.Total) { consider(key) })
	err := b.node.Store.Cells(crdt.KindUsage, prefix, crdt.UsagePrefix(tenant, agent, from), func(key string, _ *storage.Cell) bool {
		return consider(key)
	})
	keys := make([]crdt.UsageKey, 0, len(found))
	for _, name := range slices.Sorted(maps.Keys(found)) {
		keys = append(keys, found[name])
	}
	return keys, err
}

// HasUsage reports whether this node has usage of an agent with exactly this name.
func (b *Ledger) HasUsage(tenant, agent string) (bool, error) {
	keys, err := b.usageKeys(tenant, agent, 0, math.MaxUint32)
	return len(keys) > 0, err
}
