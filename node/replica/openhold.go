package replica

import (
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// HoldOutcome is the answer, and what has to happen before it may be given.
type HoldOutcome struct {
	Outcome
	Hold hold.View // if it was allowed
	// TooMany: the number of open holds denied it, not a bucket.
	TooMany bool
}

// OpenHold takes tokens and money before it is known how much will be used. As with Consume, the caller may have to repeat
// the call once Wait is durable.
func (b *holdBook) OpenHold(now Instant, q *hold.Request) (out HoldOutcome, err error) {
	b.merge.Lock()
	defer b.merge.Unlock()
	b.buckets.holds.Expire(now.Mono)
	if stop := b.buckets.StopOf(q.Tenant, q.Agent); stop != nil {
		out.Decision = stop.Deny(&q.Request)
		return out, nil
	}
	if b.buckets.holds.Full() {
		return out, hold.ErrFull
	}
	if err := b.buckets.mayHold(q.Tenant); err != nil {
		return out, err
	}
	sh, c, hash, err := b.buckets.lockBucket(now, &q.Request, 0)
	if err != nil {
		return out, err
	}
	defer sh.mu.Unlock()
	policy := &c.policy.Policy
	key := c.key()
	owner := key[:len(q.Tenant)+1+len(q.Agent)] // the key begins with it
	if most := maxHolds(policy); b.buckets.holds.AgentOpen(owner) >= most {
		wait := b.buckets.holds.AgentDelay(now.Mono, owner)
		out.TooMany = true
		out.Decision = ratelimit.Decision{
			Policy: policy.Name, Unit: ratelimit.Concurrency, Tokens: ratelimit.Token, Capacity: int64(most) * ratelimit.Token,
			RetryAfter: wait, Reset: wait, Window: time.Second,
		}
		return out, nil
	}
	terms := hold.Terms{
		// The caller may reuse the memory of its strings, so they are taken from the key.
		Tenant: owner[:len(q.Tenant)], Agent: owner[len(q.Tenant)+1:], Held: hold.Amount{Tokens: q.Tokens},
		Cancels: policy.OnExpiry == ratelimit.ExpiryCancel, Durable: policy.Durability == reserve || policy.Durability == syncWrite,
	}
	if q.OnExpiry != "" {
		terms.Cancels = q.OnExpiry == ratelimit.ExpiryCancel
	}
	if err := b.buckets.consumeForHold(sh, hash, c, now, q, &out.Outcome, &terms); err != nil || out.Again || !out.Decision.Allowed {
		b.buckets.holds.NoteHeld(&out.Decision)
		return out, err
	}
	terms.Model, terms.Input, terms.Marks = strings.Clone(q.Model), q.Input, q.Marks
	out.Hold = b.buckets.holds.Open(now, terms, key, q.TTL, c.policy.Single).View(now.Mono)
	if terms.Durable {
		out.Wait = b.flushes.generation() // the hold and the rows of its tokens are in one flush
	}
	return out, nil
}

// maxHolds is the number of holds that an agent may have open.
func maxHolds(p *ratelimit.Policy) int {
	if p.MaxHolds == 0 {
		return ratelimit.MaxHolds
	}
	return int(p.MaxHolds)
}

// consumeForHold is decideLocked for a hold. It fills in the buckets that a settlement corrects: those of tokens and of
// money. What was taken from other limits, such as requests, stays taken. Buckets of money count even if nothing was taken
// from them, because a settlement may report what the call cost. Called with the merge lock held.
func (lim *limiter) consumeForHold(sh *shard, hash uint64, c *cell, now Instant, q *hold.Request, out *Outcome, t *hold.Terms) error {
	if c.policy.Single { // Table.Open names the agent's own bucket without allocating a list
		return lim.decideLocked(sh, hash, c, now, &q.Request, nil, out)
	}
	t.Durable = t.Durable || slices.ContainsFunc(c.policy.Plan.Rules, limitsPlaces) // a lost hold would free its place
	var taken []Effect
	ask := q.Request
	ask.Holds = ratelimit.Token
	err := lim.decideLocked(sh, hash, c, now, &ask, &taken, out)
	q.Pending = ask.Pending
	if err != nil {
		return err
	}
	for _, e := range taken {
		if e.Factors != nil {
			t.Weigh(e, q)
			continue
		}
		switch e.Unit {
		case ratelimit.Tokens:
			t.Buckets = append(t.Buckets, e.Bucket)
		case ratelimit.Money:
			t.MoneyBuckets, t.Held.Money = append(t.MoneyBuckets, e.Bucket), q.Money
		}
	}
	return nil
}

// checkHolds is checkLocked for a limit on the number of open holds. Called with the merge lock held.
func (lim *limiter) checkHolds(p *debit, now Instant, q *Request) {
	group := p.rule.Scope == ratelimit.ScopeGroup
	owner, open := "", 0
	if group {
		owner = agentName(q.Tenant, p.rule.Policy)
		open = lim.holds.GroupOpen(owner)
	} else {
		owner = agentName(q.Tenant, q.Agent)
		open = lim.holds.AgentOpen(owner)
	}
	p.size = p.rule.Size
	p.left = p.size - int64(open)*ratelimit.Token
	if p.amount <= p.left {
		return
	}
	p.verdict = denied
	if p.rule.Shadow {
		p.verdict = shadowed
	}
	if group {
		p.wait = lim.holds.GroupDelay(now.Mono, owner)
	} else {
		p.wait = lim.holds.AgentDelay(now.Mono, owner)
	}
}

// holdGroups returns the groups in which the holds of an agent count under the present policies.
func (t *cellTable) holdGroups(tenant, agent string) (groups []string) {
	c, _ := t.policies.Load().Table(tenant).Lookup(agent)
	for _, rule := range c.Plan.Rules {
		if rule.Unit == ratelimit.Concurrency && rule.Scope == ratelimit.ScopeGroup {
			groups = append(groups, agentName(tenant, rule.Policy))
		}
	}
	return groups
}
