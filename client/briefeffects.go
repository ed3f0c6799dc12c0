package client

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

// BriefEffects is Effects for a caller that cannot wait while the node reads the bills of all agents.
// After a second, an effect of the kind wire.EffectNotShown replaces the effects that need them.
func (p *Policies) BriefEffects(ctx context.Context, in Change) (Changed, error) {
	var out Changed
	c := call{method: http.MethodPost, path: "/v1/effects", header: withHeader(nil, "Prefer", wire.PreferBriefEffects)}
	return out, p.t.json(ctx, c, in, &out)
}
