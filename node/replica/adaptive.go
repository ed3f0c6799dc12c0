package replica

import (
	"math"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// side is the adaptive state of a bucket, nil without an adaptive policy.
func (c *cell) side() *refill.Agent {
	if c.more == nil || c.more.rare == nil {
		return nil
	}
	return c.more.side
}

// bindSide creates or removes the adaptive state of a bucket, which then has a limit of its own.
func (t *cellTable) bindSide(c *cell, now Instant) {
	have := c.side()
	if c.kind != crdt.KindBucket || !c.policy.Adaptive {
		if have != nil {
			c.more.side = nil
		}
		return
	}
	name := c.key()
	a := t.opts.Refill.Bind(have, placement(name), c.policy, now.Mono, t.view.Load())
	c.needRare().side = a
	c.policy = a.Policy()
}

// renewLocked applies a changed refill rate to the bucket.
func (t *cellTable) renewLocked(c *cell, a *refill.Agent, now Instant) {
	if a.Moved() {
		old, since := a.Renew()
		c.bucket.Relimit(min(now.Mono, since), &old, c.limit(), t.view.Load())
	}
}

// decideAdaptive decides about a bucket with an adaptive rate or a pool. The bucket bounds what one agent can take of the pool.
func (lim *limiter) decideAdaptive(c *cell, now Instant, q *Request, out *Outcome) {
	a, view, d := c.side(), lim.view.Load(), &out.Decision
	if a == nil { // this node plans no rates
		*d = c.bucket.Decide(now.Mono, c.policy, view, q.Tokens)
		return
	}
	lim.renewLocked(c, a, now)
	if a.Pool() == nil {
		a.Want(now.Mono, refill.Draw{Tokens: q.Tokens, Retry: q.Retry})
		*d = c.bucket.Decide(now.Mono, c.policy, view, q.Tokens)
		return
	}
	if awaitOpenTicket(q, out) {
		return
	}
	r := a.Take(now.Mono, drawOf(q, a.Pool(), 0, q.Tokens, c.bucket.Level(now.Mono, c.limit(), view)), view)
	if r.Ticket != nil {
		awaitTicket(q, a.Pool(), 0, r.Ticket, out)
		return
	}
	dropTickets(q)
	if r.OK {
		*d = c.bucket.Decide(now.Mono, c.policy, view, q.Tokens)
	} else {
		*d = c.bucket.Describe(now.Mono, c.policy, view, q.Tokens, false)
	}
	narrow(d, r.Room, r.Wait)
}

// narrow limits the decision of a bucket to what its pool allows.
func narrow(d *ratelimit.Decision, room int64, wait time.Duration) {
	d.Remaining = min(d.Remaining, room)
	if !d.Allowed {
		d.RetryAfter = max(d.RetryAfter, ceilMillis(wait), time.Millisecond)
	}
}

func ceilMillis(d time.Duration) time.Duration {
	if d > ratelimit.Never-time.Millisecond {
		return ratelimit.Never
	}
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// side is the adaptive state of a debit's bucket, or nil.
func (d *debit) side() *refill.Agent {
	if d.c == nil {
		return nil
	}
	return d.c.side()
}

// drawPools draws what debits need of pools, all or nothing. It returns the debit that a pool denied, or nil. If the call has
// to wait for a transfer, it draws nothing and sets out.Again.
func drawPools(debits []debit, now Instant, q *Request, view *ratelimit.View, out *Outcome) (denier *debit) {
	if len(debits) == 0 || awaitOpenTicket(q, out) {
		return nil
	}
	var pool *refill.Pool
	var total int64 // of the debits of pool
	for i := range debits {
		d, a := &debits[i], debits[i].side()
		if a == nil {
			continue
		}
		if a.Pool() != pool {
			pool, total = a.Pool(), poolTotal(debits, a.Pool())
		}
		draw := drawOf(q, pool, i, d.amount, max(d.left, d.amount))
		if draw.Await > 0 {
			draw.Await = total
		}
		r := a.Take(now.Mono, draw, view)
		if r.OK {
			continue
		}
		returnToPools(debits[:i], now, q, view)
		if r.Ticket != nil {
			awaitTicket(q, pool, i, r.Ticket, out)
			return nil
		}
		denier, d.verdict, d.wait = d, denied, max(ceilMillis(r.Wait), time.Millisecond)
		break
	}
	dropTickets(q)
	return denier
}

// poolTotal is what debits need of one pool.
func poolTotal(debits []debit, p *refill.Pool) (sum int64) {
	for i := range debits {
		if a := debits[i].side(); a != nil && a.Pool() == p {
			sum += min(debits[i].amount, math.MaxInt64-sum)
		}
	}
	return sum
}

// returnToPools undoes the draws of debits.
func returnToPools(debits []debit, now Instant, q *Request, view *ratelimit.View) {
	for i := range debits {
		if a := debits[i].side(); a != nil {
			a.GiveBack(now.Mono, debits[i].amount, drawOf(q, a.Pool(), i, 0, 0).Ticket, view)
		}
	}
}

// askPools finds the debit that a pool would deny, and draws nothing.
func askPools(debits []debit, now Instant, view *ratelimit.View) (denier *debit) {
	for i := range debits {
		d := &debits[i]
		if d.side() == nil {
			continue
		}
		if ok, _, wait := d.c.side().Could(now.Mono, d.amount, view); !ok {
			d.verdict, d.wait = denied, max(ceilMillis(wait), time.Millisecond)
			return d
		}
	}
	return nil
}

// SideOf returns the adaptive state of an agent's configured bucket, nil if its policy is not adaptive or the bucket is not resident.
func (t *cellTable) SideOf(tenant, agent string) *refill.Agent {
	key := t.appendBucketCellKey(nil, tenant, agent)
	sh, hash := t.locate(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if c := sh.find(hash, key); c != nil {
		return c.side()
	}
	return nil
}
