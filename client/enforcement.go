package client

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Episode               = wire.Episode
	Refusals              = wire.Refusals
	EnforcementState      = wire.Enforcement
	EnforcementOff        = wire.EnforcementOff
	EnforcementOffRequest = wire.EnforcementOffRequest
)

// Enforcement shows what is refused, and turns the enforcement of limits off and on.
type Enforcement struct{ t *transport }

// Refusals returns what all nodes have refused in the last five minutes.
func (e *Enforcement) Refusals(ctx context.Context) (Refusals, error) {
	var out Refusals
	return out, e.t.json(ctx, call{method: http.MethodGet, path: "/v1/refusals"}, nil, &out)
}

// Get returns where enforcement is off.
func (e *Enforcement) Get(ctx context.Context) (EnforcementState, error) {
	var out EnforcementState
	return out, e.t.json(ctx, call{method: http.MethodGet, path: "/v1/enforcement"}, nil, &out)
}

// TurnOff makes limits allow every call for a time. The calls are still counted and billed.
func (e *Enforcement) TurnOff(ctx context.Context, in EnforcementOffRequest) (EnforcementState, error) {
	var out EnforcementState
	return out, e.t.json(ctx, call{method: http.MethodPost, path: "/v1/enforcement/off", idempotent: true}, in, &out)
}

// TurnOn ends that time early, for some policies or for the whole tenant.
func (e *Enforcement) TurnOn(ctx context.Context, policies ...string) (EnforcementState, error) {
	var out EnforcementState
	return out, e.t.json(ctx, call{method: http.MethodPost, path: "/v1/enforcement/on", idempotent: true},
		wire.EnforcementOnRequest{Policies: policies}, &out)
}
