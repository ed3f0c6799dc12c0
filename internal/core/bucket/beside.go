package bucket

import (
	"errors"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// Under a policy with the mode ratelimit.InlineBoth, the limit of a request is one more limit of the
// agent's plan. It gets a debit like the others, so a denial takes nothing from either, and a hold
// or a refund reaches both.
//
// The invariant is that a call counts once in its agent's totals. Those add up the agent's own bucket
// and the inline buckets that decide alone. So a limit that applies beside a policy has a bucket with
// another key, which ratelimit.Limit.IsBeside marks. The two buckets of one limit are siblings.
// Suppose that an agent has used 2 of its 3 exports, and an operator then stores a budget for it. The
// new bucket begins with 1, and the agent's total stays 2.

// appliesBeside reports whether the limit of a request applies beside a policy. A member of the
// previous release would take the marked key for a second bucket of that policy.
func (bn *binder) appliesBeside(q *ratelimit.Request, policy *ratelimit.Compiled) bool {
	return q.Inline.Capacity > 0 && policy.InlineMode == ratelimit.InlineBoth && !bn.hasOlderMember.Load()
}

// AppliesBeside reports whether a request must fit both its own limit and its agent's policy.
func (t *Table) AppliesBeside(q *ratelimit.Request) bool {
	if q.Inline.Capacity == 0 || q.Inline.Independent {
		return false
	}
	policy, _ := t.Policies().Table(q.Tenant).Lookup(q.Agent)
	return t.binder.appliesBeside(q, policy)
}

// appendBesideDebit appends the debit of the request's limit. owner is the cell key of the agent's own
// bucket, whose shard is locked.
func (t *Table) appendBesideDebit(
	debits []debit, sh *shard, hash uint64, owner []byte, now crdt.Instant, q *ratelimit.Request, m mode,
) ([]debit, error) {
	limit := q.Inline
	limit.IsBeside = true
	// The agent's own bucket has passed the quotas of the tenant.
	c, err := t.bucketLocked(sh, hash, limit.AppendInline(owner), now, q, admitted)
	if m&happened != 0 && errors.Is(err, ErrTooManyInline) { // The policy must still count past usage.
		return debits, nil
	}
	if err != nil {
		return nil, err
	}
	return append(debits, debit{sh: sh, c: c, rule: c.policy.Rule, amount: q.Tokens}), nil
}
