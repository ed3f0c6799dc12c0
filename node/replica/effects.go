package replica

import "github.com/openclaw/clawd/crdt"

// applyAll adds the effects of a call to the own rows, or subtracts them.
func (lim *limiter) applyAll(now Instant, effects []Effect, in bool) error {
	for _, e := range effects {
		if !in {
			e.Tokens = -e.Tokens
		}
		if err := lim.bookBucket(now, e.Bucket, e.Tokens); err != nil {
			return err
		}
		if err := lim.adjustBucket(now, e.Bucket, e.Tokens); err != nil {
			return err
		}
	}
	return nil
}

// coverAgain raises the reserve marks by what a call took and gave back. The call will take the same again, and the consumption of
// a row never decreases.
func (lim *limiter) coverAgain(now Instant, effects []Effect) error {
	for _, e := range effects {
		if e.Tokens > 0 {
			if err := lim.raiseMark(now, e.Bucket, uint64(e.Tokens)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (lim *limiter) raiseMark(now Instant, key string, by uint64) error {
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := lim.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c, err := lim.lookupLocked(sh, hash, name, now, false)
	if err != nil || c == nil || c.policy == nil || c.limit().Durability != reserve {
		return err
	}
	lim.captureIfDueLocked(sh, c)
	m := &c.needRare().marks
	m.want = max(m.want, m.mark) + by
	lim.markDirtyLocked(sh, c)
	return nil
}

// bookBucket adds diff to what this node consumed of a bucket, as debt if the bucket has less. A negative diff may
// exceed the known consumption: other rows may be in transit, and one change subtracts exactly what another has added.
func (lim *limiter) bookBucket(now Instant, key string, diff int64) error {
	if lim.bucketDeleted(key) {
		return nil // its agent was deleted with all consumption
	}
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := lim.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c, err := lim.lookupLocked(sh, hash, name, now, true)
	if err != nil {
		return err
	}
	lim.captureIfDueLocked(sh, c)
	lim.bindIfDueLocked(sh, c, now)
	if diff > 0 {
		if !c.policy.Unfolded {
			c.bucket.Charge(now.Mono, c.limit(), lim.view.Load(), diff)
		}
		lim.bookLocked(sh, c, now, uint64(diff))
	} else {
		lim.returnLocked(sh, c, now, uint64(-diff))
	}
	c.used = tickOf(now.Mono)
	return nil
}
