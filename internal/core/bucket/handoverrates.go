package bucket

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/storage"
)

// When a new roster moves capacity of the refilling limits between nodes, the tokens move with it;
// rights/release.go has the protocol. The node that loses capacity lists the buckets that were not
// full, with their shortfalls, and the others take every unlisted bucket for full. They do so only
// if the node also states that its unlisted buckets have had the time to refill.
//
// The invariant is therefore that a list is complete, or is not made at all. Suppose that C leaves
// A and B with 140 of its 200 tokens, in a bucket that is only on its disk. If C's list lacked the
// shortfall of 60, A and B would gain 100 tokens each instead of 70. So C first loads all strict
// buckets that are not full. If that fails, or A cannot charge a listed bucket, the new capacity
// comes empty.
//
// A stored checkpoint is Present if it has a level or rights.

// refillsStrictly reports whether a cell is the bucket of a strict refilling limit. Its policy is
// bound.
func refillsStrictly(c *cell) bool {
	return c.policy.Strict && c.strictKind() == escrow.Refilling
}

// LoadPartlyFilled prepares Shortfalls, which looks only at memory: it loads the strict buckets
// that are not full. Calls must not be concurrent.
//
// It reads the store only once for each state of the policies. That is enough because a node spends
// rights only in memory, and binder.evictable keeps a cell there while its rights are not full. A
// change of the policies can make further stored buckets strict, and so needs a new scan.
//
// It fails if more than maxBalances buckets are not full, because the list must fit into memory.
func (ho *Handover) LoadPartlyFilled(now crdt.Instant) error {
	set := ho.binder.policies.Load()
	if !set.Strict || ho.loadedFor == set.Gen {
		return nil
	}
	var keys []string
	shares := ho.binder.shares.Load()
	err := ho.node.Store.Cells(crdt.KindBucket, "", "", func(key string, rec *storage.Cell) bool {
		if !rec.Check.Present {
			return true
		}
		var c cell
		c.begin(crdt.KindBucket, key, now)
		c.policy = set.Of(key)
		if refillsStrictly(&c) && !ho.storedFull(&c, &rec.Check, shares, now) {
			keys = append(keys, key)
		}
		return len(keys) <= maxBalances
	})
	if len(keys) > maxBalances {
		err = errTooManyBuckets
	}
	for i := 0; i < len(keys) && err == nil; i++ {
		// This only loads the cell. false means that no flush has to write it.
		err = ho.editor.edit(now, crdt.KindBucket, keys[i], lookup{}, func(*shard, *cell) bool { return false })
	}
	if err == nil {
		// The visit gives each loaded cell its account under the present shares. Eviction spares
		// only a cell that has an account.
		ho.eachRefilling(now, func(*cell, *escrow.Account) {})
		ho.loadedFor = set.Gen
	}
	return err
}

var errTooManyBuckets = fmt.Errorf("more than %d strict buckets are not full", maxBalances)

// storedFull reports whether a stored record lacks nothing, so that the list can omit its bucket.
//
// A record of rights names their owner. A new member starts with a copy of another node's records,
// and ignores that node's rights, so such a record is the same as none.
func (ho *Handover) storedFull(c *cell, k *storage.Checkpoint, shares *rights.Shares, now crdt.Instant) bool {
	owner, found := escrow.Owner(k)
	if !found {
		return k.Level >= c.limit().Capacity // the limit was eventual
	}
	if owner != ho.node.ID {
		return true
	}
	s := escrow.Read(c.key(), c.policy, k, shares, ho.binder.startMono)
	return s.Kind() == escrow.Refilling && s.Left(now.Mono) >= s.Capacity()
}

// eachRefilling brings the strict refilling buckets in memory to the present shares, and calls fn
// with each.
func (ho *Handover) eachRefilling(now crdt.Instant, fn func(*cell, *escrow.Account)) {
	for i := range ho.cells.shards {
		sh := &ho.cells.shards[i]
		sh.mu.Lock()
		for number := range sh.slab.next {
			c := sh.slab.at(number)
			if c.kind != crdt.KindBucket || c.void {
				continue
			}
			ho.editor.bindIfDueLocked(sh, c, now)
			if refillsStrictly(c) && (c.strict() != nil || c.present) {
				ho.editor.captureIfDueLocked(sh, c)
				fn(c, ho.binder.strictOf(c, now))
			}
		}
		sh.mu.Unlock()
	}
}

// Shortfalls lists the buckets that were not full in the capacity which this node has just
// released. The caller has called LoadPartlyFilled under the earlier shares.
func (ho *Handover) Shortfalls(tx commit.Tx) (list []rights.Shortfall, err error) {
	if !ho.binder.policies.Load().Strict {
		return nil, nil
	}
	ho.eachRefilling(tx.Now, func(c *cell, s *escrow.Account) {
		if missing := s.Shortfall(); missing > 0 {
			list = append(list, rights.Shortfall{Bucket: []byte(c.key()), Missing: missing})
		}
	})
	if len(list) > maxBalances {
		return nil, errTooManyBuckets
	}
	return list, nil
}

// ErrUnknownLimit reports that another node lists a bucket whose strict policy has not arrived
// here, or has changed since.
var ErrUnknownLimit = errors.New("the bucket has no strict refilling limit on this node")

// DeductShortfalls charges this node's part of what other nodes list as missing. h is the change
// from the earlier roster to the new one. The caller then sets shares in which the larger parts
// come full. After an error, it must not.
//
// Account.Deduct charges each node in proportion to the capacity that it gains, rounded up. In the
// example above, A gains 100 of the 200 that C has released, so it pays 30 of the 60 here, and the
// caller's shares add 100. A and B together gain 140, which is what C had.
func (ho *Handover) DeductShortfalls(tx commit.Tx, h *rights.Transition, list []rights.Shortfall) error {
	missing := make(map[string]int64)
	for _, s := range list {
		// The bound keeps the sum of up to 1,024 shortfalls within MaxCounter, whatever peers list.
		missing[string(s.Bucket)] += min(max(s.Missing, 0), crdt.MaxCounter/1024)
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(missing)), ho.epochs.Deleted)
	// The first pass loads and checks all buckets. It marks each cell as changed, by returning
	// true, so that eviction spares the cell. Only the second pass charges them, so an error in the
	// first leaves all buckets uncharged.
	for _, charges := range []bool{false, true} {
		for _, key := range keys {
			if _, err := crdt.ParseBucketKey(key); err != nil {
				return err
			}
			known := false
			err := ho.editor.edit(tx.Now, crdt.KindBucket, key, lookup{create: true}, func(sh *shard, c *cell) bool {
				ho.editor.bindIfDueLocked(sh, c, tx.Now)
				if known = refillsStrictly(c); !known {
					return false
				}
				if s := ho.binder.strictOf(c, tx.Now); charges {
					s.Deduct(c.terms(), tx.Now.Mono, h, missing[key])
				}
				return true
			})
			if err != nil {
				return err
			}
			if !known {
				return ErrUnknownLimit
			}
		}
	}
	return nil
}
