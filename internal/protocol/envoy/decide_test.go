package envoy

import (
	"context"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// forbidding is a limiter whose policy does not allow the model of any call.
type forbidding struct{ Limiter }

func (forbidding) PolicyOf(string, string) (*ratelimit.Policy, error) {
	return &ratelimit.Policy{}, nil
}

func (forbidding) Stopped(*ratelimit.Request) (api.Decision, bool) { return api.Decision{}, false }

func (forbidding) Admit(context.Context, *api.Call) error { return api.ErrForbidden }

func (forbidding) OpenHold(context.Context, *hold.Request, *api.Once) (api.HoldDecision, error) {
	return api.HoldDecision{}, api.ErrForbidden
}

// By default, Envoy forwards a request after an error.
func TestForbiddenCallIsADenial(t *testing.T) {
	for name, items := range map[string][]item{
		"consume": {{agent: "a", hits: 1}},
		"hold":    {{agent: "a", hits: 1, op: opHold}},
		"batch":   {{agent: "a", hits: 1}, {agent: "b", hits: 1}},
	} {
		s := &Server{Options: Options{Limiter: forbidding{}, Atomic: true}}
		if err := s.decide(t.Context(), nil, api.DefaultTenant, items); err != nil || !anyDenied(items) {
			t.Errorf("%s: denied %t with the error %v, want a denial", name, anyDenied(items), err)
		}
	}
}
