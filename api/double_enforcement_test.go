package api_test

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// RecentRefusals always has one limit and one key.
func (d *double) RecentRefusals(_ context.Context, _ string, withCalls bool) (wire.Refusals, error) {
	leave, err := d.enter(false)
	defer leave()
	out := wire.Refusals{
		Limits:    []wire.DenyingLimit{{Limit: "free", Cause: "rate", Agents: 2, Example: "a", Since: noon, Last: noon}},
		EndedKeys: []wire.EndedKey{{ID: "0123456789ab", Cause: "revoked_key", Calls: 3, Since: noon, Last: noon}},
	}
	if withCalls {
		out.Calls = map[string]uint64{"rate": 7}
	}
	return out, err
}

// Traffic always has one entry in each list.
func (d *double) Traffic(context.Context, *api.TrafficQuery) (wire.Traffic, error) {
	leave, err := d.enter(false)
	defer leave()
	counts := wire.TrafficCounts{Allowed: 5, Denied: 2, AllowedTokens: 50, DeniedTokens: 20}
	return wire.Traffic{
		From: noon, To: noon + 60_000, StepSeconds: 60, Since: noon, Total: counts,
		Steps:    []wire.TrafficStep{{At: noon, TrafficCounts: counts}},
		Policies: []wire.PolicyTraffic{{Kind: wire.TrafficOfPolicy, Name: "free", TrafficCounts: counts}},
		Agents:   []wire.DeniedAgent{{Agent: "a", Denied: 2, Limit: "free", Cause: "rate"}},
		Missing:  []wire.MissingNode{{Node: "b", Reason: wire.MissingEdge}},
	}, err
}

func (d *double) EnforcementOf(context.Context, string) (wire.Enforcement, error) {
	leave, err := d.enter(false)
	defer leave()
	return wire.Enforcement{Off: []wire.EnforcementOff{}}, err
}

// TurnEnforcementOff begins at noon.
func (d *double) TurnEnforcementOff(_ context.Context, _, by string, in wire.EnforcementOffRequest) (wire.Enforcement, error) {
	leave, err := d.enter(true)
	defer leave()
	off := wire.EnforcementOff{Also: in.Also, Reason: in.Reason, By: by, Since: noon, Until: noon + wire.Time(in.ForSeconds*1000)}
	return wire.Enforcement{Off: []wire.EnforcementOff{off}}, err
}

func (d *double) TurnEnforcementOn(context.Context, string, []string) (wire.Enforcement, error) {
	leave, err := d.enter(true)
	defer leave()
	return wire.Enforcement{Off: []wire.EnforcementOff{}}, err
}
