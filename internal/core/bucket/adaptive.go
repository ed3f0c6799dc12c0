package bucket

import (
	"math"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file connects decisions to package refill, for policies with an adaptive rate or a pool. An
// adaptive rate follows a forecast of the agent's demand.
//
// A call with a pool must fit both the agent's own bucket and the pool. Suppose that the agent's
// bucket has 100 tokens, and the pool has 20 for the agent. A call for 30 is denied with the pool
// as its cause, unless other nodes can give the missing tokens; see pooltransfer.go.
//
// The invariant is that an admitted call is paid once from its bucket and once from its pool. So
// the pool pays only if the bucket has the tokens, and the bucket pays after the pool has. The
// caller holds the lock of the bucket throughout.
//
// decideAdaptive decides for an agent with a single limit. With several limits, a call has a debit
// for each. drawPools then draws for all debits or for none, and askPools only checks them.
//
// The file relies on these functions:
//
//   - drawOf describes a debit to its pool. Its last three arguments are the index of the debit in
//     the call, its amount, and the level of its bucket.
//   - Agent.Take counts the draw as demand, for the forecast, and has one of three results. With
//     OK, the pool has paid. With a Ticket, the draw has taken nothing, and must wait while this
//     node asks the others for tokens. With neither, the draw is denied. Take never returns OK or a
//     Ticket if the level is below the amount.
//   - repeatAfter keeps the ticket in the request, and sets out.Again, so that the caller repeats
//     the call. repeatedTooEarly sets out.Again once more if a ticket is still undecided.
//     dropTickets removes the tickets of a call that is decided.

// decideAdaptive decides about a bucket with an adaptive rate or a pool. The bucket bounds what
// one agent can take of the pool.
func (t *Table) decideAdaptive(c *cell, now crdt.Instant, q *ratelimit.Request, out *Outcome) {
	a := c.adaptive()
	view := t.View()
	d := &out.Decision
	if a == nil { // this node plans no rates
		*d = c.bucket.Decide(now.Mono, c.policy, view, q.Tokens)
		return
	}
	// Renew gives the bucket the rate that was planned last.
	a.Renew(now.Mono, &c.bucket, t.View())
	// Without a pool, the bucket decides alone, and Want only counts the demand.
	if a.Pool() == nil {
		*d = c.bucket.Decide(now.Mono, c.policy, view, q.Tokens)
		a.Want(now.Mono, refill.Draw{Tokens: q.Tokens, Retry: q.Retry, Counted: q.Counted, Fits: d.Allowed})
		return
	}
	if repeatedTooEarly(q, out) {
		return
	}
	r := a.Take(now.Mono, drawOf(q, a.Pool(), 0, q.Tokens, c.bucket.Level(now.Mono, c.limit(), view)), view)
	if r.Ticket != nil {
		repeatAfter(q, a.Pool(), 0, r.Ticket, out)
		return
	}
	dropTickets(q)
	// OK implies that the bucket has the tokens, so Decide allows the call and takes them. Describe
	// takes nothing, and false makes its result a denial.
	if r.OK {
		*d = c.bucket.Decide(now.Mono, c.policy, view, q.Tokens)
	} else {
		*d = c.bucket.Describe(now.Mono, c.policy, view, q.Tokens, false)
		if d.Remaining >= q.Tokens {
			d.Cause = ratelimit.CausePool
			d.Pool = a.Pool().Name()
		}
	}
	narrow(d, r.Room, r.Wait)
}

// narrow limits the decision of a bucket to what its pool allows. room is what the agent could get
// of the pool, and wait is the time until a pool that denies has the tokens.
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

// adaptive is the adaptive state of a debit's bucket, or nil.
func (d *debit) adaptive() *refill.Agent {
	if d.c == nil {
		return nil
	}
	return d.c.adaptive()
}

// toDraw is what a debit draws from its pool, if drawerAt lets it draw.
func (d *debit) toDraw() int64 { return d.amount - d.drawnByMembers }

// drawerAt returns the adaptive state through which the i-th debit draws from a pool, or nil. If a
// member and its parent have the same pool, only the member draws, so that the call counts once.
//
// A batch sums the debits of several requests, so it has applied that rule to each request before.
// Suppose that a member with the parent's pool takes 3 tokens, and a member without a pool takes 4.
// The parent's debit has 7 tokens, of which 3 are drawnByMembers, and it draws the other 4.
func drawerAt(debits []debit, i int) *refill.Agent {
	a := debits[i].adaptive()
	// Limited marks the bucket of a further limit, such as a parent's. The agent's own bucket
	// always draws.
	if a == nil || !debits[i].c.policy.Limited {
		return a
	}
	if d := &debits[i]; d.inBatch {
		if d.toDraw() == 0 {
			return nil
		}
		return a
	}
	for j := range i {
		if member := debits[j].adaptive(); member != nil && member.Pool() == a.Pool() {
			return nil
		}
	}
	return a
}

// drawPools draws what debits need of pools, all or nothing. It returns the debit that a pool
// denied, or nil. If the call has to wait for a transfer, it draws nothing and sets out.Again. The
// limits of the debits have let the call pass, and the caller charges their buckets afterwards.
//
// Suppose that a call has two debits of 30, for the pools P and Q. P pays, and Q denies or returns
// a ticket. returnToPools then gives P its 30 back. A repeated call draws them again.
func drawPools(debits []debit, now crdt.Instant, q *ratelimit.Request, view *ratelimit.View, out *Outcome) (denier *debit) {
	if len(debits) == 0 || repeatedTooEarly(q, out) {
		return nil
	}
	var pool *refill.Pool
	var total int64 // of the debits of pool
	for i := range debits {
		d, a := &debits[i], drawerAt(debits, i)
		if a == nil {
			continue
		}
		if a.Pool() != pool {
			pool, total = a.Pool(), poolTotal(debits, a.Pool())
		}
		// A limit may have let the debit pass although it has too little left, for example as debt.
		// max keeps Take from denying the debit for that reason.
		draw := drawOf(q, pool, i, d.toDraw(), max(d.left, d.amount))
		// Await is the amount for which the call may wait. One ticket must pay for all its debits
		// of a pool, so the call asks for their total. If the caller has bounded the draw by
		// PoolTokens, drawOf has set the bounded amount, and that stays.
		if draw.Await > 0 && q.PoolTokens == 0 {
			draw.Await = total
		}
		r := a.Take(now.Mono, draw, view)
		if r.OK {
			d.isGuaranteed = r.IsGuaranteed
			continue
		}
		returnToPools(debits[:i], now, q, view)
		if r.Ticket != nil {
			repeatAfter(q, pool, i, r.Ticket, out)
			return nil
		}
		denier, d.verdict, d.wait = d, denied, max(ceilMillis(r.Wait), time.Millisecond)
		d.fullPool = pool
		break
	}
	dropTickets(q)
	return denier
}

// poolTotal is what debits need of one pool.
func poolTotal(debits []debit, p *refill.Pool) (sum int64) {
	for i := range debits {
		if a := drawerAt(debits, i); a != nil && a.Pool() == p {
			sum += min(debits[i].toDraw(), math.MaxInt64-sum)
		}
	}
	return sum
}

// returnToPools undoes the draws of debits, all of which a pool has paid. drawOf finds the amount
// and the ticket of each draw again. Neither depends on the level, so that argument is 0.
// isGuaranteed means that the draw has also used up some of the share that the pool guarantees the
// agent, which GiveBack then restores.
func returnToPools(debits []debit, now crdt.Instant, q *ratelimit.Request, view *ratelimit.View) {
	for i := range debits {
		if a := drawerAt(debits, i); a != nil {
			drawn := drawOf(q, a.Pool(), i, debits[i].toDraw(), 0)
			a.GiveBack(now.Mono, drawn.Tokens, debits[i].isGuaranteed, drawn.Ticket, view)
		}
	}
}

// askPools finds the debit that a pool would deny, and draws nothing. It checks each debit alone,
// and does not add up the debits of one pool.
func askPools(debits []debit, now crdt.Instant, view *ratelimit.View) (denier *debit) {
	for i := range debits {
		d := &debits[i]
		if d.adaptive() == nil {
			continue
		}
		if ok, _, wait := d.c.adaptive().Could(now.Mono, d.amount, view); !ok {
			d.verdict, d.wait = denied, max(ceilMillis(wait), time.Millisecond)
			d.fullPool = d.c.adaptive().Pool()
			return d
		}
	}
	return nil
}

// Adaptive returns the adaptive state of an agent's configured bucket, nil if its policy is not
// adaptive or the bucket is not resident.
func (t *Table) Adaptive(tenant, agent string) *refill.Agent {
	var space [keySpace]byte
	return t.adaptiveAt(t.binder.appendBucketCellKey(space[:0], tenant, agent))
}

// AdaptiveUnder is Adaptive for an agent with a known policy. If the agent draws from a pool only
// through a parent, it returns the state of that parent's bucket.
func (t *Table) AdaptiveUnder(tenant, agent string, c *ratelimit.Compiled) *refill.Agent {
	if c.Adaptive {
		return t.Adaptive(tenant, agent)
	}
	if shared := c.SharedPoolRule(); shared != nil {
		return t.adaptiveAt(t.binder.placesKey(tenant, agent, shared))
	}
	return nil
}

func (t *Table) adaptiveAt(key []byte) *refill.Agent {
	sh, hash := t.Cells.locate(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if c := sh.find(hash, key); c != nil {
		return c.adaptive()
	}
	return nil
}
