package bucket

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/storage"
)

// A node that stops hands its parts of the running budgets to another node, and a running node
// gives some away if it has more than its share. rights/handover.go has the protocol. A handover
// has entitlements, which give a part of every budget, and a balance for each budget of which the
// node has a record. This file makes the balances from this node's allowances, and adds them at the
// recipient.
//
// The invariant is that an entitlement moves together with the balances of all its budgets, in one
// flush. Suppose that A has spent 40 of its 100 tokens of a budget, and that this record is only on
// A's disk. If the handover lacked it, B would gain the entitlement's whole 100, and the 40 would
// be spent twice.
//
// A balance is a correction to the part that the entitlement gives. Here it has Beyond −40, so B
// gains 100 − 40 = 60, and Used 40, which a later refund may return to B. A budget without a record
// needs no balance, because A has neither spent nor transferred any of it.
//
// So each side works in two passes. The first loads all budgets and pins them in memory. If it
// fails, no rights have moved. The second changes the pinned budgets.
//
// c.strict() is the account with a budget's allowance, or nil. A record on disk that has an
// escrow.Owner contains such an account.

// Handover moves all rights of this node when the members of the cluster change.
type Handover struct {
	node   *commit.Node
	opts   *Options
	epochs *control.Epochs
	cells  *Cells
	binder *binder
	editor *editor

	partlyFilled partlyFilled
}

// maxBalances bounds the budgets in a handover. The node and its recipient each hold all of them in
// memory for one flush.
const maxBalances = 250_000

// budgetStart returns the start of the period that a bucket counts, in unix ms. ok is false if the
// bucket does not belong to a budget.
func budgetStart(key string) (start int64, ok bool) {
	k, err := crdt.ParseBucketKey(key)
	return k.Limit.Start * 1000, err == nil && k.Limit.Unit != 0
}

// residentBudgets lists the budgets in memory to which this node has rights, of periods that begin
// before until.
//
// A budget counts if it has an account or is strict. An account remains while its budget is not
// strict, and still says what the node has spent and given. A strict budget without an account may
// have consumption from before it became strict, which reduces the part.
func (ho *Handover) residentBudgets(until int64) map[string]bool {
	keys := make(map[string]bool)
	for i := range ho.cells.shards {
		sh := &ho.cells.shards[i]
		sh.mu.Lock()
		for number := range sh.slab.next {
			c := sh.slab.at(number)
			if c.kind != crdt.KindBucket || c.strict() == nil && !ho.binder.policies.Load().Of(c.key()).Strict {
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

// LoadBudgets prepares CedeBudgets: it keeps the budgets of all periods that begin before until in
// memory for the rest of tx. With an error, the node keeps its rights.
func (ho *Handover) LoadBudgets(tx commit.Tx, until int64) error {
	keys := ho.residentBudgets(until) // first, because a cell leaves the memory only when it is on disk
	err := ho.node.Store.Cells(crdt.KindBucket, "", "", func(key string, rec *storage.Cell) bool {
		if start, ok := budgetStart(key); ok && start < until {
			if _, owned := escrow.Owner(&rec.Check); owned || ho.binder.policies.Load().Of(key).Strict {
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
	return ho.pinBudgets(tx, slices.Sorted(maps.Keys(keys)))
}

// pinBudgets loads budgets, applies the present policies and shares to them, and marks them dirty,
// which prevents their eviction.
func (ho *Handover) pinBudgets(tx commit.Tx, keys []string) error {
	for _, key := range keys {
		if err := ho.editAllowance(tx.Now, key, func(*cell, *escrow.Account) {}); err != nil {
			return err
		}
	}
	return nil
}

// editAllowance changes the rights to a budget. It does nothing if the key belongs to no budget, or
// to a deleted agent. A budget that is not strict on this node keeps the rights in a paused
// account, for the time when it is strict.
func (ho *Handover) editAllowance(now crdt.Instant, key string, change func(*cell, *escrow.Account)) error {
	_, ok := budgetStart(key)
	if !ok || ho.epochs.Deleted(key) {
		return nil
	}
	var failed error
	err := ho.editor.edit(now, crdt.KindBucket, key, lookup{create: true}, func(sh *shard, c *cell) bool {
		ho.editor.bindIfDueLocked(sh, c, now)
		if failed = ho.editor.followOwnPeriod(sh, c, now); failed != nil {
			return false
		}
		if c.policy.Strict {
			ho.binder.strictOf(c, now)
		} else if c.strict() == nil {
			c.needExtra().strict = escrow.OpenPaused(key, c.terms())
		}
		// After a new division, FollowDivision voids the allowance of the earlier one. A paused
		// account needs that, too, or a balance would pass void rights on.
		c.strict().FollowDivision(c.terms(), ho.binder.shares.Load())
		change(c, c.strict())
		return true
	})
	return cmp.Or(err, failed)
}

// CedeBudgets empties the allowances that a handover covers, and returns their balances. The caller
// has called LoadBudgets under the earlier shares, and has since set shares that close all budgets.
// So no decision spends rights that a balance has counted. earlier still gives the part that the
// node had.
//
// withHolds is set if the recipient, and not this node, will regain the unused rest of the open
// holds. Suppose that 30 of A's 40 spent tokens are in open holds. B gains 60 in either case. With
// withHolds, the balance has Used 40. Without it, the balance has Used 10, and the 30 stay spent at
// A. So only one of the two nodes can regain them.
func (ho *Handover) CedeBudgets(tx commit.Tx, w *rights.Handover, earlier *rights.Shares, withHolds bool) (balances []rights.Balance, err error) {
	for _, key := range slices.Sorted(maps.Keys(ho.residentBudgets(w.Until))) {
		err := ho.editAllowance(tx.Now, key, func(c *cell, s *escrow.Account) {
			var held int64
			if !withHolds {
				held = ho.opts.Holds.Amount(key)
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

// GiveBudgets is CedeBudgets for a rebalancing. The caller has called LoadBudgets, and has since
// set shares without the entitlements of the rebalancing.
//
// What is left of a budget is split in the same ratio as the part. Suppose that A gives away 300 of
// a part of 600, and has 400 left. A keeps 200. The balance has Beyond −100, so the recipient gains
// 300 − 100 = 200.
func (ho *Handover) GiveBudgets(tx commit.Tx, w *rights.Handover) (balances []rights.Balance, err error) {
	for _, key := range slices.Sorted(maps.Keys(ho.residentBudgets(w.Until))) {
		if start, _ := budgetStart(key); !w.Entitlements.Cover(start) {
			continue
		}
		err := ho.editAllowance(tx.Now, key, func(c *cell, s *escrow.Account) {
			b := s.GiveEntitlements(c.terms(), ho.binder.shares.Load(), w.Entitlements)
			b.Bucket = []byte(key)
			balances = append(balances, b)
		})
		if err != nil {
			return nil, err
		}
	}
	return balances, nil
}

// InheritBudgets adds the balances of a handover to the allowances. The caller then sets shares
// that contain the entitlements. In the other order, a decision in between could spend the whole
// 100 of the example at the top, before the −40 apply.
func (ho *Handover) InheritBudgets(tx commit.Tx, entitlements rights.Entitlements, balances []rights.Balance) error {
	keys := make([]string, len(balances))
	for i := range balances {
		keys[i] = string(balances[i].Bucket)
	}
	if err := ho.pinBudgets(tx, keys); err != nil { // so that an error has no effect
		return err
	}
	for i, b := range balances {
		err := ho.editAllowance(tx.Now, keys[i], func(c *cell, s *escrow.Account) {
			s.Inherit(c.terms(), ho.binder.shares.Load(), entitlements, b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// CountMissing adds consumption that the rows lack to what a new division has subtracted from a
// budget. If the rows show 300 of a budget of 900, and n is 60, this node takes its part of 540
// instead of 600.
func (ho *Handover) CountMissing(tx commit.Tx, key string, n int64) error {
	if !ho.binder.policies.Load().Of(key).Strict {
		return nil
	}
	return ho.editAllowance(tx.Now, key, func(c *cell, s *escrow.Account) {
		s.CountMissing(c.terms(), n)
	})
}

// TakeStarts returns the starts of the long periods whose budgets were used since the last call, in
// unix ms. A period is long once it has run for more than longPeriod. The caller publishes the
// starts, so that the nodes keep their parts of these periods.
func (ho *Handover) TakeStarts() (starts []int64) {
	for key := range ho.binder.starts.Range {
		if start, ok := key.(int64); ok {
			starts = append(starts, start)
		}
		ho.binder.starts.Delete(key)
	}
	slices.Sort(starts)
	return starts
}
