package replica

import (
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/rights"
)

// GiveRights answers the question of another node. The answer may leave once wait is durable.
func (rk *rightsKeeper) GiveRights(now Instant, to crdt.NodeID, ask *rights.Ask) (a rights.Answer, wait uint64, err error) {
	key := string(ask.Bucket)
	if _, err := crdt.ParseBucketKey(key); err != nil {
		return a, 0, fmt.Errorf("rights: %w", err)
	}
	if !rk.buckets.policies.Load().Of(key).Strict || rk.buckets.bucketDeleted(key) {
		return a, 0, nil
	}
	if ask.Roster != 0 {
		rk.merge.Lock()
		defer rk.merge.Unlock()
		rk.buckets.holds.Expire(now.Mono)
	}
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := rk.buckets.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c, err := rk.buckets.lookupLocked(sh, hash, name, now, true)
	if err != nil {
		return a, 0, err
	}
	if rk.buckets.bindIfDueLocked(sh, c, now); !c.policy.Strict {
		return a, 0, nil
	}
	c.used = tickOf(now.Mono)
	rk.buckets.captureIfDueLocked(sh, c)
	s := rk.buckets.strictOf(c, now)
	switch {
	case s.closed() || s.roster != ask.Roster:
		return a, 0, nil
	case s.kind == concurrent:
		rk.buckets.countPlaces(c, s)
	case s.kind == periodic:
		if err := rk.buckets.rollOver(sh, c, now); err != nil {
			return a, 0, err
		}
	}
	if a = s.give(now, to, ask); a.Given == 0 && a.Total == 0 {
		return a, 0, nil
	}
	rk.buckets.markDirtyLocked(sh, c)
	rk.buckets.requestFlush()
	return a, rk.buckets.nextFlush.Load(), nil
}

// give deducts rights for another node. Of a stock it gives whole units: fractions would admit nothing in a partition.
func (s *strictCell) give(now Instant, to crdt.NodeID, ask *rights.Ask) rights.Answer {
	a := rights.Answer{Strict: true}
	if left := s.left(now.Mono); s.kind == refilling {
		a.Given = s.bucket.Give(now.Mono, ask.Need, ask.Wish)
	} else {
		need := (max(min(ask.Need, left), 0) + s.unit - 1) / s.unit * s.unit
		wish := min(ask.Wish, (left-need)/2) / s.unit * s.unit
		a.Total = s.stock.Give(s.part, uint64(to), need, wish)
		a.Given = left - s.left(now.Mono)
	}
	a.Left = max(s.left(now.Mono), 0)
	return a
}
