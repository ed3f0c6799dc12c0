package decide

import (
	"context"

	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// The operations in this file are those that only descriptors of Envoy need. Their names are ASCII, and have one spelling.

// PolicyOf returns the stored policy that matches an agent, or nil.
func (s *Decider) PolicyOf(tenant, agent string) (*ratelimit.Policy, error) {
	if c, source := s.replica.Buckets.Policies().Table(tenant).Lookup(agent); source != ratelimit.SourceDefault {
		return &c.Policy, nil
	}
	return nil, nil
}

// InlineAllowed reports whether a limit in a request would replace the policy of an agent.
func (s *Decider) InlineAllowed(tenant, agent string) bool {
	return s.replica.Buckets.Policies().Table(tenant).InlineMode(agent) == ratelimit.InlineRequest
}

// PermitCall returns an error if an allow list of an agent refuses a model call.
func (s *Decider) PermitCall(tenant, agent string, call *ratelimit.ModelCall) error {
	c, _ := s.replica.Buckets.Policies().Table(tenant).Lookup(agent)
	return translate.Error(c.Plan.PermitCall(agent, call))
}

// Stopped returns the denial of a request if an operator has stopped its agent.
func (s *Decider) Stopped(q *ratelimit.Request) (d ratelimit.Decision, stopped bool) {
	if stop := s.stopOf(q.Tenant, q.Agent); stop != nil {
		return stop.Deny(q), true
	}
	return d, false
}

// Charge takes what was used already, as debt if necessary. It is durable with the next flush: nobody waits for the answer.
func (s *Decider) Charge(_ context.Context, q *ratelimit.Request) error {
	now := s.node.Now()
	tx := s.replica.Node.Begin(now)
	_, err := s.replica.Buckets.Charge(tx, q)
	tx.End()
	if err != nil {
		return translate.Error(err)
	}
	s.countLateTokens(q, s.replica.Buckets.Policies().Table(q.Tenant).InlineDecidesAlone(q))
	return nil
}
