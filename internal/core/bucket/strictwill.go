package bucket

import (
	"fmt"
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/storage"
)

// maxBalances bounds the budgets in a will. The node and its heir each hold all of them in memory for one flush.
const maxBalances = 250_000

// budgetStart returns the start of the sum that a bucket counts, in unix ms. ok is false if the bucket is not that of a budget.
func budgetStart(key string) (start int64, ok bool) {
	k, err := crdt.ParseBucketKey(key)
	return k.Limit.Start * 1000, err == nil && k.Limit.Unit != 0
}

// residentBudgets lists the budgets in memory to which this node has rights, of periods that begin before until.
func (t *Table) residentBudgets(until int64) map[string]bool {
	keys := make(map[string]bool)
	for i := range t.shards {
		sh := &t.shards[i]
		sh.mu.Lock()
		for number := range sh.slab.next {
			c := sh.slab.at(number)
			if c.kind != crdt.KindBucket || c.strict() == nil && !t.policies.Load().Of(c.key()).Strict {
				continue
			}
			if start, ok := budgetStart(c.borrowKey()); ok && start < until {
				keys[c.key()] = true
			}
		}
		sh.mu.Unlock()
	}
	return keys
}

// LoadBudgets prepares CedeBudgets: it keeps the budgets of all periods that begin before until in memory for the rest of tx. With
// an error, the node keeps its rights.
func (t *Table) LoadBudgets(tx commit.Tx, until int64) error {
	keys := t.residentBudgets(until) // first, because a cell leaves the memory only when it is on disk
	err := t.node.Store.Cells(crdt.KindBucket, "", "", func(key string, rec *storage.Cell) bool {
		if start, ok := budgetStart(key); ok && start < until {
			if _, owned := escrow.Owner(&rec.Check); owned || t.policies.Load().Of(key).Strict {
				keys[key] = true
			}
		}
		return len(keys) <= maxBalances
	})
	if err != nil {
		return err
	}
	if len(keys) > maxBalances {
		return fmt.Errorf("the node has records of more than %d strict budgets", maxBalances)
	}
	return t.pinBudgets(tx, slices.Sorted(maps.Keys(keys)))
}

// pinBudgets loads budgets, applies the present policies and shares to them, and marks them dirty, which prevents their eviction.
func (t *Table) pinBudgets(tx commit.Tx, keys []string) error {
	for _, key := range keys {
		if err := t.editStock(tx.Now, key, func(*cell, *escrow.Account) {}); err != nil {
			return err
		}
	}
	return nil
}

// editStock changes the rights to a budget. A budget that is not strict on this node keeps them for later.
func (t *Table) editStock(now crdt.Instant, key string, change func(*cell, *escrow.Account)) error {
	_, ok := budgetStart(key)
	if !ok || t.Epochs.Deleted(key) {
		return nil
	}
	return t.edit(now, crdt.KindBucket, key, lookup{create: true}, func(sh *shard, c *cell) bool {
		t.bindIfDueLocked(sh, c, now)
		if c.policy.Strict {
			t.strictOf(c, now)
		} else if c.strict() == nil {
			c.needExtra().strict = escrow.OpenPaused(key, c.terms())
		}
		c.strict().FollowDivision(c.terms(), t.Shares())
		change(c, c.strict())
		return true
	})
}

// CedeBudgets empties the stocks that a will hands over, and returns their balances. The caller has called LoadBudgets under the
// earlier shares, and has since set shares that close all budgets. withHolds reports that the heir returns the rest of open holds.
func (t *Table) CedeBudgets(tx commit.Tx, w *rights.Will, earlier *rights.Shares, withHolds bool) (balances []rights.Balance, err error) {
	for _, key := range slices.Sorted(maps.Keys(t.residentBudgets(w.Until))) {
		err := t.editStock(tx.Now, key, func(c *cell, s *escrow.Account) {
			var held int64
			if !withHolds {
				held = t.opts.Holds.Amount(key)
			}
			b := s.Cede(c.terms(), w, earlier, held)
			b.Bucket = []byte(key)
			balances = append(balances, b)
		})
		if err != nil {
			return nil, err
		}
	}
	return balances, nil
}

// GiveBudgets is CedeBudgets for a gift. The caller has called LoadBudgets, and has since set shares without the seats of the gift.
func (t *Table) GiveBudgets(tx commit.Tx, w *rights.Will) (balances []rights.Balance, err error) {
	for _, key := range slices.Sorted(maps.Keys(t.residentBudgets(w.Until))) {
		if start, _ := budgetStart(key); !w.Seats.Cover(start) {
			continue
		}
		err := t.editStock(tx.Now, key, func(c *cell, s *escrow.Account) {
			b := s.GiveSeats(c.terms(), w.Seats)
			b.Bucket = []byte(key)
			balances = append(balances, b)
		})
		if err != nil {
			return nil, err
		}
	}
	return balances, nil
}

// InheritBudgets adds the balances of a will to the stocks. The caller then sets shares that contain the seats.
func (t *Table) InheritBudgets(tx commit.Tx, seats rights.Seats, balances []rights.Balance) error {
	keys := make([]string, len(balances))
	for i := range balances {
		keys[i] = string(balances[i].Bucket)
	}
	if err := t.pinBudgets(tx, keys); err != nil { // so that an error has no effect
		return err
	}
	for i, b := range balances {
		err := t.editStock(tx.Now, keys[i], func(c *cell, s *escrow.Account) {
			s.Inherit(c.terms(), seats, b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
