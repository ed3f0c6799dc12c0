package decide

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
)

// pipeline implements api.Pipeline. Its calls form a group.
type pipeline struct {
	load    func() *Decider
	decider *Decider // nil while the group has no call
	group   group
	call    api.Call
}

// NewPipeline returns a pipeline for one connection. The connection may begin while the node still
// loads, so the pipeline asks for its decider only when it has a call.
func NewPipeline(decider func() *Decider) api.Pipeline { return &pipeline{load: decider} }

func (p *pipeline) Consume(ctx context.Context, q *ratelimit.Request) (*ratelimit.Decision, error) {
	if p.decider == nil {
		p.decider = p.load()
		p.group = group{now: p.decider.node.Now()}
	}
	p.call.Request = q
	err := p.decider.admit(ctx, &p.call, &p.group)
	if q.Inline.Name != "" { // The next request may overwrite the memory of that name.
		p.group.traffic.flush(p.group.now, p.decider.node.Telemetry.Traffic)
	}
	if err != nil {
		return nil, err
	}
	return &p.call.Answer.Decision, nil
}

func (p *pipeline) End() {
	if p.decider != nil {
		p.group.end(p.decider.node.Telemetry)
		p.decider = nil
		p.call.Answer.Decision = ratelimit.Decision{} // do not keep policies alive
	}
}
