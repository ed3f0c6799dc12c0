package service

import (
	"context"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service/admin"
	"github.com/openclaw/clawd/internal/service/decide"
	"github.com/openclaw/clawd/internal/service/kvstore"
	"github.com/openclaw/clawd/internal/service/statements"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Public has the methods of all parts of a Service. Its callers may name an agent in any Unicode spelling: é is one character on
// most systems and two on macOS.
//
// The spelling is resolved here, once, between the API and the state:
//
//   - Not in the API itself, because the answer depends on the state: earlier versions stored agents under
//     the name that the caller sent. Such an agent keeps its name, and with it its consumption, its
//     usage and its holds. Only a new agent gets the composed name.
//   - Not in the replica, because replicated rows must keep the keys under which they were written.
//     A changed key would be a second row.
//
// If an earlier version has stored two agents, one for each spelling, both stay until one is deleted
// or expires.
//
// ASCII names are only scanned, which costs less than a nanosecond per character.
type Public struct {
	*Service
	*kvstore.Store
	*statements.Statements
	*admin.Admin
}

// Public returns the service as the listeners call it.
func (s *Service) Public() Public { return Public{s, s.Store, s.Statements, s.Admin} }

// NewPipeline returns a pipeline for one connection. The connection may begin before p has its service.
func (p *Public) NewPipeline() api.Pipeline {
	return decide.NewPipeline(func() *decide.Decider { return p.Decider })
}

// RecordUsage implements api.Billing.
func (p Public) RecordUsage(ctx context.Context, tenant string, events []rating.Event, out []api.UsageOutcome) error {
	for i := range events {
		events[i].Agent = p.Spelling(tenant, events[i].Agent)
	}
	return p.Service.RecordUsage(ctx, tenant, events, out)
}

// Statement implements api.Billing.
func (p Public) Statement(ctx context.Context, q api.StatementQuery) (wire.Statement, error) {
	q.Agent = p.Spelling(q.Tenant, q.Agent)
	return p.Statements.Statement(ctx, q)
}

// Explain implements api.Agents.
func (p Public) Explain(ctx context.Context, q *ratelimit.Request) (wire.Agent, error) {
	q.Agent = p.Spelling(q.Tenant, q.Agent)
	return p.Service.Explain(ctx, q)
}

// ExplainAgent implements api.Agents.
func (p Public) ExplainAgent(ctx context.Context, q *ratelimit.Request) (wire.Explanation, error) {
	q.Agent = p.Spelling(q.Tenant, q.Agent)
	return p.Service.ExplainAgent(ctx, q)
}

// ListAgents implements api.Agents. If no name begins with the prefix as it was sent, the prefix is
// looked for in the other spelling.
func (p Public) ListAgents(ctx context.Context, page api.Page) ([]wire.AgentSummary, bool, error) {
	list, more, err := p.Service.ListAgents(ctx, page)
	for _, form := range [...]norm.Form{norm.NFC, norm.NFD} {
		if other := form.String(page.Prefix); len(list) == 0 && err == nil && other != page.Prefix {
			page.Prefix = other
			list, more, err = p.Service.ListAgents(ctx, page)
		}
	}
	return list, more, err
}

// Refund implements api.Agents.
func (p Public) Refund(ctx context.Context, q *ratelimit.Request, once *api.Once) (wire.RefundResponse, error) {
	q.Agent = p.Spelling(q.Tenant, q.Agent)
	return p.Service.Refund(ctx, q, once)
}

// ResetAgent implements api.Agents.
func (p Public) ResetAgent(ctx context.Context, tenant, agent string) error {
	return p.Service.ResetAgent(ctx, tenant, p.Spelling(tenant, agent))
}

// DeleteAgent implements api.Agents.
func (p Public) DeleteAgent(ctx context.Context, tenant, agent string) error {
	return p.Service.DeleteAgent(ctx, tenant, p.Spelling(tenant, agent))
}

// StopAgent implements api.Agents. A stop has no spelling of its own: it matches agents in both.
func (p Public) StopAgent(ctx context.Context, tenant string, s wire.Stop) (wire.Stop, error) {
	s.Agent = norm.NFC.String(s.Agent)
	return p.Service.StopAgent(ctx, tenant, s)
}

// ResumeAgent implements api.Agents.
func (p Public) ResumeAgent(ctx context.Context, tenant, agent string) error {
	return p.Service.ResumeAgent(ctx, tenant, norm.NFC.String(agent))
}

// Feedback implements api.Pools.
func (p Public) Feedback(ctx context.Context, tenant string, r api.Reported) error {
	r.Agent = p.Spelling(tenant, r.Agent)
	return p.Service.Feedback(ctx, tenant, r)
}
