package decide

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// pipeline implements api.Pipeline.
type pipeline struct {
	decider func() *Decider
	*Decider
	begun bool
	now   crdt.Instant
	out   bucket.Outcome

	// The usual decisions since the last End: allowed by the limit of the request alone.
	allowed int
	tokens  float64
}

// NewPipeline returns a pipeline for one connection. The connection may begin while the node still
// loads, so the pipeline asks for its decider only when it has a call.
func NewPipeline(decider func() *Decider) api.Pipeline { return &pipeline{decider: decider} }

func (p *pipeline) Consume(ctx context.Context, q *ratelimit.Request) (*ratelimit.Decision, error) {
	if !p.begun {
		p.Decider = p.decider()
		p.begun, p.now = true, p.node.Now()
	}
	q.Agent = p.Spelling(q.Tenant, q.Agent)
	if err := p.decide(ctx, &p.now, q, &p.out); err != nil {
		p.countError(ctx, q, err)
		return nil, translate.Error(err)
	}
	d := &p.out.Decision
	if d.Allowed && len(d.Limits) == 0 && inlineApplied(q, d) {
		p.node.Telemetry.Lockout.Count(q.Tenant, q.Agent, true)
		p.allowed++
		p.tokens += float64(q.Tokens) / ratelimit.Token
	} else {
		p.count(q, d)
	}
	return d, nil
}

func (p *pipeline) End() {
	if p.allowed > 0 {
		p.node.Telemetry.Allowed.Add(float64(p.allowed))
		p.node.Telemetry.InlineApplied.Add(float64(p.allowed))
		p.node.Telemetry.AllowedTokens.Add(p.tokens)
	}
	*p = pipeline{decider: p.decider}
}
