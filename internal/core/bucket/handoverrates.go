package bucket

import (
	"errors"
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// When a new roster moves capacity of the refilling limits between nodes, the tokens move with it;
// rights/release.go has the protocol. The node that loses capacity lists the buckets that were not
// full, with their shortfalls, and the others take every unlisted bucket for full. They do so only
// if the node also states that its unlisted buckets have had the time to refill.
//
// The invariant is therefore that a list is complete, or is not made at all. Suppose that C leaves
// A and B with 140 of its 200 tokens, in a bucket that is only on its disk. If C's list lacked the
// shortfall of 60, A and B would gain 100 tokens each instead of 70. So C first finds all stored
// strict buckets that are not full; see partlyfilled.go. If that fails, or A cannot charge a listed
// bucket, the new capacity comes empty.

// refillsStrictly reports whether a bucket's policy is a strict refilling limit.
func refillsStrictly(p *ratelimit.Compiled) bool {
	return p.Strict && escrow.KindOf(p) == escrow.Refilling
}

// hasRefillingRights reports whether a bound cell knows more about this node's rights to a strict
// refilling limit than an unknown bucket would.
func (c *cell) hasRefillingRights() bool {
	return refillsStrictly(c.policy) && (c.strict() != nil || c.present)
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
			if c.hasRefillingRights() {
				ho.editor.captureIfDueLocked(sh, c)
				fn(c, ho.binder.strictOf(c, now))
			}
		}
		sh.mu.Unlock()
	}
}

// Shortfalls lists the buckets that were not full in the capacity which this node has just
// released. The caller has called FindPartlyFilled under the earlier shares.
func (ho *Handover) Shortfalls(tx commit.Tx) (list []rights.Shortfall, err error) {
	set := ho.binder.policies.Load()
	if !set.Strict {
		return nil, nil
	}
	// A bucket in memory may have a newer state than the one that was noted, so memory comes first.
	missing := make(map[string]int64)
	ho.eachRefilling(tx.Now, func(c *cell, s *escrow.Account) {
		if n := s.Shortfall(); n > 0 || ho.partlyFilled.has(c.borrowKey()) {
			missing[c.key()] = n
		}
	})
	stored, err := ho.partlyFilled.end()
	if err != nil {
		return nil, err
	}
	for key, saved := range stored {
		if _, wasResident := missing[key]; wasResident || ho.epochs.Deleted(key) {
			continue
		}
		if p := set.Of(key); refillsStrictly(p) {
			missing[key] = escrow.Continue(key, p, saved, ho.binder.shares.Load()).Shortfall()
		}
	}
	for _, key := range slices.Sorted(maps.Keys(missing)) {
		if missing[key] > 0 {
			list = append(list, rights.Shortfall{Bucket: []byte(key), Missing: missing[key]})
		}
	}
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
				if known = refillsStrictly(c.policy); !known {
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
