package replica

// Refund gives back what q says, of a budget to the current period: at most what was consumed and not refunded yet as far as
// this node knows. given is what went back to the agent's own bucket.
func (lim *limiter) Refund(now Instant, q *Request) (given int64, out Outcome, err error) {
	return lim.refund(now, q, nil)
}

// refund is Refund, and appends to effects, if not nil, what it gave back to each bucket.
func (lim *limiter) refund(now Instant, q *Request, effects *[]Effect) (given int64, out Outcome, err error) {
	var space [usualDebits]debit
	l, debits, err := lim.lockLimits(space[:0], now, q, admitted)
	if err != nil {
		return 0, out, err
	}
	defer l.unlock()
	for i := range debits {
		d := &debits[i]
		if d.c == nil {
			continue
		}
		back := lim.giveBackLocked(d.sh, d.c, now, d.amount)
		if back > 0 {
			out.Wait = max(out.Wait, lim.waitOf(d.c))
			if effects != nil {
				*effects = append(*effects, Effect{Bucket: d.c.key(), Tokens: -back})
			}
		}
		if d.c == l.own {
			given = back
		}
		d.amount = 0
		if err := lim.checkLocked(d, now, q); err != nil {
			return given, out, err
		}
	}
	lim.answer(debits, now, q, nil, &out.Decision)
	return given, out, nil
}

// giveBackLocked books up to n µtok as given back by this node: at most what was consumed.
func (lim *limiter) giveBackLocked(sh *shard, c *cell, now Instant, n int64) (given int64) {
	given = int64(min(uint64(n), c.refundable()))
	if given > 0 {
		lim.captureIfDueLocked(sh, c)
		lim.adjustRights(now, c, -min(given, c.ownNet())) // two nodes may refund the same consumption
		lim.returnLocked(sh, c, now, uint64(given))
	}
	return given
}

// returnLocked books n µtok as given back by this node. Like bookLocked, the node's sum leaves out buckets of limits.
func (lim *limiter) returnLocked(sh *shard, c *cell, now Instant, n uint64) {
	lim.noteChangeLocked(sh, c, now, true)
	c.giveBack(n)
	if !c.policy.Unfolded {
		c.bucket.Refund(now.Mono, c.limit(), lim.view.Load(), int64(n))
	}
	if c.policy.Inline {
		lim.shareLocked(sh, c, now, -int64(n))
	}
	lim.markDirtyLocked(sh, c)
	if !c.policy.Limited {
		sh.refunded += n
	}
}
