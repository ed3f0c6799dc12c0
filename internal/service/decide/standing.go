package decide

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// Standing implements api.Billing.
func (s *Decider) Standing(_ context.Context, q *ratelimit.Request) (api.Decision, error) {
	q.Agent = s.Spelling(q.Tenant, q.Agent)
	if stop := s.stopOf(q.Tenant, q.Agent); stop != nil {
		return stop.Deny(q), nil
	}
	d, err := s.replica.Buckets.Standing(s.node.Now(), q)
	if err != nil {
		return d, translate.Error(err)
	}
	s.Warn(q, &d, false)
	return d, nil
}

// Peek returns what a call would get now. It takes nothing and leaves no trace of the agent.
func (s *Decider) Peek(_ context.Context, q *ratelimit.Request) (ratelimit.Decision, error) {
	if s.node.Edge != nil {
		return ratelimit.Decision{}, errForFullNode
	}
	q.Agent = s.Spelling(q.Tenant, q.Agent)
	v, err := s.replica.Explain(s.node.Now(), q)
	if err != nil {
		return ratelimit.Decision{}, translate.Error(err)
	}
	if v.Plan != nil {
		return v.Decision, nil
	}
	return v.Buckets[0].Decision, nil
}

// MayContinue returns an error of kind api.ErrStopped if the agent is stopped. Calls that are open poll it.
func (s *Decider) MayContinue(tenant, agent string) error {
	if stop := s.stopOf(tenant, agent); stop != nil {
		return fmt.Errorf("%w: the agent is stopped: %s", api.ErrStopped, stop.Reason)
	}
	return nil
}

// stopOf returns the stop of an agent, or nil. A stop matches both spellings of a name.
func (s *Decider) stopOf(tenant, agent string) *control.Stop {
	return s.replica.Buckets.Stops.Of(tenant, agent)
}

// PermittedModels returns the test whether an agent may call a model at a provider, or nil if the agent has no allow list.
func (s *Decider) PermittedModels(tenant, agent, provider string) func(model string) bool {
	agent = s.Spelling(tenant, agent)
	c, _ := s.replica.Buckets.Policies().Table(tenant).Lookup(agent)
	if len(c.Plan.AllowLists) == 0 {
		return nil
	}
	return func(model string) bool {
		return c.Plan.PermitModel(&ratelimit.Request{Agent: agent, ModelName: model, Provider: provider}) == nil
	}
}
