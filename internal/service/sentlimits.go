package service

import (
	"context"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// UntilFull returns when the limits that callers have sent for an agent are full again, or 0. It ignores stored policies.
func (p Public) UntilFull(tenant, agent string) (time.Duration, error) {
	b, err := p.emptiestSent(tenant, p.Spelling(tenant, agent))
	if b == nil {
		return 0, err
	}
	return max(b.Decision.Reset, time.Millisecond), nil
}

// FillSent fills the limits that callers have sent for an agent. It refunds what they lack. A reset would also clear the budgets of
// stored policies, and would leave a register for each agent.
func (p Public) FillSent(ctx context.Context, tenant, agent string) error {
	agent = p.Spelling(tenant, agent)
	b, err := p.emptiestSent(tenant, agent)
	if b == nil {
		return err
	}
	_, err = p.Service.Refund(ctx, &ratelimit.Request{Tenant: tenant, Agent: agent, Inline: b.Limit, Tokens: lack(b)}, nil)
	return err
}

// emptiestSent returns the bucket of a sent limit without a name that lacks the most tokens, or nil. All such buckets of an agent share their refunds.
func (s *Service) emptiestSent(tenant, agent string) (emptiest *bucket.View, err error) {
	if known, err := s.replica.Buckets.HasAgent(tenant, agent); !known {
		return nil, translate.Error(err)
	}
	q := ratelimit.Request{Tenant: tenant, Agent: agent}
	v, err := s.replica.Buckets.Explain(s.Now(), &q)
	if err != nil {
		return nil, translate.Error(err)
	}
	for i := range v.Buckets {
		b := &v.Buckets[i]
		isUnnamed := b.Inline && b.Limit.Name == ""
		if isUnnamed && lack(b) > 0 && (emptiest == nil || lack(b) > lack(emptiest)) {
			emptiest = b
		}
	}
	if emptiest == nil {
		return nil, nil
	}
	q.Inline = emptiest.Limit
	if v, err = s.replica.Buckets.Explain(s.Now(), &q); err != nil || !v.Buckets[0].Inline { // a policy that was stored since decides
		return nil, translate.Error(err)
	}
	return emptiest, nil
}

// lack returns the µtok that are missing in a bucket.
func lack(b *bucket.View) int64 { return b.Decision.Capacity - b.Level }
