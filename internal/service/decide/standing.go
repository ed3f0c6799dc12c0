package decide

import (
	"context"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// Standing implements api.Billing.
func (s *Decider) Standing(_ context.Context, q *ratelimit.Request) (api.Decision, error) {
	q.Agent = s.Spelling(q.Tenant, q.Agent)
	if stop := s.replica.Buckets.Stops.Of(q.Tenant, q.Agent); stop != nil {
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

// MayContinue returns an error of kind api.ErrQuota if the agent is stopped. Calls that are open poll it.
func (s *Decider) MayContinue(tenant, agent string) error {
	if stop := s.replica.Buckets.Stops.Of(tenant, agent); stop != nil {
		return fmt.Errorf("%w: the agent is stopped: %s", api.ErrQuota, stop.Reason)
	}
	return nil
}

// stoppedError is the answer to an interim report of a hold whose agent is stopped. What the report says was used counts.
type stoppedError struct {
	stop *control.Stop
}

func (e *stoppedError) Error() string {
	return fmt.Sprintf("the agent is stopped: %s; the reported usage counts, end the call and settle the hold", e.stop.Reason)
}

// Unwrap returns the kind of a denial.
func (e *stoppedError) Unwrap() error { return api.ErrQuota }

// RetryAfter returns when to ask again.
func (e *stoppedError) RetryAfter() time.Duration {
	return e.stop.Deny(&ratelimit.Request{}).RetryAfter
}

// mayContinue returns an error if an open hold belongs to a stopped agent.
func (s *Decider) mayContinue(tenant, agent string) error {
	if stop := s.replica.Buckets.Stops.Of(tenant, agent); stop != nil {
		return &stoppedError{stop}
	}
	return nil
}
