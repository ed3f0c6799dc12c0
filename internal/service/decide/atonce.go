package decide

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

var _ api.Impatient = (*Decider)(nil)

// ConsumeAtOnce implements api.Impatient.
func (s *Decider) ConsumeAtOnce(ctx context.Context, q *ratelimit.Request) (d ratelimit.Decision, decided bool, err error) {
	q.Agent = s.Spelling(q.Tenant, q.Agent)
	if s.node.Lines.Occupied(waiting.Line{Tenant: q.Tenant, Agent: q.Agent}) {
		return d, false, nil
	}
	if policy, _ := s.replica.Buckets.Policies().Table(q.Tenant).Lookup(q.Agent); policy.Adaptive {
		return d, false, nil // a denial here would add the call to the agent's demand twice
	}
	if d, err = s.consume(ctx, q); err != nil {
		return ratelimit.Decision{}, false, translate.Error(err)
	}
	if !d.Allowed {
		return ratelimit.Decision{}, false, nil
	}
	s.count(q, &d)
	return d, true, nil
}

// ConsumeAtOnce implements api.Impatient. An edge node does not know which calls wait at its full node.
func (Edge) ConsumeAtOnce(context.Context, *ratelimit.Request) (d ratelimit.Decision, decided bool, err error) {
	return d, false, nil
}
