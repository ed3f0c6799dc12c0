package service

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// UntilFull returns when the limits that callers have sent for an agent are full again, or 0. It ignores stored policies.
func (p Public) UntilFull(tenant, agent string) (wait time.Duration, err error) {
	used, err := p.usedSent(tenant, p.Spelling(tenant, agent))
	for i := range used {
		wait = max(wait, used[i].Decision.Reset, time.Millisecond)
	}
	return wait, err
}

// FillSent fills the limits that callers have sent for an agent. It refunds what they lack. A reset would also clear the budgets of
// stored policies, and would leave a register for each agent.
func (p Public) FillSent(ctx context.Context, tenant, agent string) error {
	agent = p.Spelling(tenant, agent)
	used, err := p.usedSent(tenant, agent)
	for i := 0; i < len(used) && err == nil; i++ {
		q := ratelimit.Request{Tenant: tenant, Agent: agent, Inline: used[i].Limit, Tokens: lack(&used[i])}
		q.Inline.Independent = true // The agent's policy gets nothing back.
		_, err = p.Service.Refund(ctx, &q, nil)
	}
	return err
}

// usedSent returns the buckets of the sent limits without a name that are in force and lack tokens.
func (s *Service) usedSent(tenant, agent string) ([]bucket.View, error) {
	if known, err := s.replica.Buckets.HasAgent(tenant, agent); !known {
		return nil, translate.Error(err)
	}
	v, err := s.replica.Buckets.Explain(s.Now(), &ratelimit.Request{Tenant: tenant, Agent: agent})
	if err != nil {
		return nil, translate.Error(err)
	}
	table := s.replica.Buckets.Policies().Table(tenant)
	return slices.DeleteFunc(v.Buckets, func(b bucket.View) bool {
		q := ratelimit.Request{Tenant: tenant, Agent: agent, Inline: b.Limit}
		isInForce := b.Inline && (table.InlineDecidesAlone(&q) || s.replica.Buckets.AppliesBeside(&q))
		return !isInForce || b.Limit.Name != "" || lack(&b) <= 0
	}), nil
}

// lack returns the µtok that are missing in a bucket.
func lack(b *bucket.View) int64 { return b.Decision.Capacity - b.Level }
