package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
)

// Agents reads and changes the state of agents, as this node knows it.
type Agents interface {
	Budgets
	Balances

	// Explain returns a full, unused bucket for an unknown agent. With Tokens > 0, WouldAllow and RetryAfterMS answer
	// whether that many could be consumed now. It consumes nothing.
	Explain(ctx context.Context, q *ratelimit.Request) (wire.Agent, error)
	// ExplainAgent is Explain with the reasons.
	ExplainAgent(ctx context.Context, q *ratelimit.Request) (wire.Explanation, error)
	// ListAgents returns the known agents by name.
	ListAgents(ctx context.Context, p Page) (agents []wire.AgentSummary, more bool, err error)
	// TopAgents returns the n busiest agents, busiest first.
	TopAgents(ctx context.Context, tenant string, n int) ([]wire.AgentSummary, error)
	// Refund returns tokens to the bucket, at most the number consumed.
	Refund(ctx context.Context, q *ratelimit.Request, once *Once) (wire.RefundResponse, error)
	// ResetAgent fills the own limits of the agent, and the shared ones of a team with that name. Totals stay.
	ResetAgent(ctx context.Context, tenant, agent string) error
	// ResetOwnLimits is ResetAgent without the limits of a team.
	ResetOwnLimits(ctx context.Context, tenant, agent string) error
	// DeleteAgent removes the agent and its totals. An unknown agent is no error.
	DeleteAgent(ctx context.Context, tenant, agent string) error

	// StopAgent stops the agent that s names, or all agents that its pattern matches. A repeated call replaces the reason.
	StopAgent(ctx context.Context, tenant string, s wire.Stop) (wire.Stop, error)
	// StillDenied returns the stop or the spent budget that denies the calls of an agent or a team.
	StillDenied(tenant, agent string) wire.Effect
	// ResumeAgent ends the stop of exactly this name or pattern. Errors: ErrNotFound.
	ResumeAgent(ctx context.Context, tenant, agent string) error
	// ListStops returns the stops by name.
	ListStops(ctx context.Context, p Page) (list []wire.Stop, more bool, err error)
}

// agents serves /v1/agents.
type agents struct {
	Agents
	effects *effectReporter
}

func (a agents) routes(k OnceKeeper) []route {
	return []route{
		{http.MethodGet, "/v1/agents/{agent}", needs(access.Read).orOtherUser().scoped(agentInPath).atGateway(), synced, a.explain},
		{http.MethodGet, "/v1/agents", needs(access.Read).scoped(byHandler).atGateway(), synced, a.list},
		{http.MethodGet, "/v1/agents/{agent}/explain", needs(access.Read).scoped(agentInPath).atGateway(), synced, a.reasons},
		{http.MethodPost, "/v1/agents/{agent}/refund", needs(access.Adjust).scoped(agentInPath), synced, once(k, maxJSONBody, a.refund)},
		{http.MethodPost, "/v1/agents/{agent}/reset", needs(access.Manage).scoped(agentInPath), synced, a.reset},
		{http.MethodDelete, "/v1/agents/{agent}", needs(access.Manage).scoped(agentInPath), synced, a.delete},
		{http.MethodGet, "/v1/budgets", needs(access.Read).scoped(byHandler).atGateway(), synced, a.listBudgets},
		{http.MethodPost, "/v1/budgets/top-ups", needs(access.Manage).scoped(byHandler), synced, a.topUp},
		{http.MethodGet, "/v1/budgets/balance", needs(access.Read).scoped(byHandler), forwarded, a.balance},
		{http.MethodPost, "/v1/budgets/returns", needs(access.Manage).scoped(byHandler), forwarded, a.returnExpired},
		{http.MethodPost, "/v1/budgets/redivide", needs(access.Operate), forwarded, a.redivide},
	}
}

// explain answers GET /v1/agents/{agent}, and with ?tokens= whether that many could be consumed now.
func (a agents) explain(w http.ResponseWriter, r *http.Request) error {
	q, err := peeked(w, r)
	if err != nil {
		return err
	}
	answer, err := a.Explain(r.Context(), &q)
	if err != nil {
		return err
	}
	if callerOf(w).Scoped() {
		answer.Team = nil
	}
	answer.Origins = orEmpty(answer.Origins)
	answer.Buckets = orEmpty(answer.Buckets)
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// reasons answers GET /v1/agents/{agent}/explain.
func (a agents) reasons(w http.ResponseWriter, r *http.Request) error {
	q, err := peeked(w, r)
	if err != nil {
		return err
	}
	answer, err := a.ExplainAgent(r.Context(), &q)
	if err != nil {
		return err
	}
	if callerOf(w).Scoped() { // the first sentences are about the team
		answer.Why, answer.State.Team = answer.Why[TeamSentences(&answer.State):], nil
	}
	answer.Why, answer.Policies, answer.Degraded = orEmpty(answer.Why), orEmpty(answer.Policies), orEmpty(answer.Degraded)
	answer.State.Origins, answer.State.Buckets = orEmpty(answer.State.Origins), orEmpty(answer.State.Buckets)
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// peeked parses a request that consumes nothing: about an agent, the amounts in ?tokens= and ?money=, ?session= and ?model=.
func peeked(w http.ResponseWriter, r *http.Request) (q ratelimit.Request, err error) {
	q.Tenant, q.Calls = tenantOf(w), ratelimit.Token
	if q.Agent, err = pathName(r, "agent", MaxNameBytes); err != nil {
		return q, err
	}
	params, err := query(r, "tokens", "money", "session", "model")
	if err != nil {
		return q, err
	}
	tokens, err := queryInt(params, "tokens", MaxTokens, 0)
	if err != nil {
		return q, err
	}
	q.Tokens = tokens * ratelimit.Token
	if params.Has("money") {
		number, _ := literal.Number(params.Get("money")) // empty after an error
		m, err := ratelimit.ParseQuantity(number)
		if err != nil || m == 0 {
			return q, Invalid("money", `must be an amount of at most nine digits after the point, such as 0.0125, and more than 0`)
		}
		q.Money = int64(m)
	}
	if params.Has("model") {
		q.ModelName = params.Get("model")
		if err := checkName("model", q.ModelName, MaxNameBytes); err != nil {
			return q, err
		}
	}
	if params.Has("session") {
		q.Session = params.Get("session")
		err = checkName("session", q.Session, maxSessionBytes)
	}
	return q, err
}

// list answers GET /v1/agents: by name, or with ?top= the busiest.
func (a agents) list(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, append([]string{"top"}, pageParams...)...)
	if err != nil {
		return err
	}
	if q.Has("top") {
		if len(q) > 1 {
			return Invalid("top", "does not go with other parameters")
		}
		n, err := queryInt(q, "top", maxPage, 0)
		if err != nil {
			return err
		}
		top, err := a.top(r.Context(), callerOf(w), int(n))
		if err != nil {
			return err
		}
		writeJSON(w, http.StatusOK, wire.AgentList{Agents: orEmpty(top)})
		return nil
	}
	p, err := page(tenantOf(w), q, MaxNameBytes)
	if err != nil {
		return err
	}
	c := callerOf(w)
	list, more, err := inScope(c, a.ListAgents, func(s *wire.AgentSummary) string { return s.Agent }, c.ReachesAgent)(r.Context(), p)
	if err != nil {
		return err
	}
	answer := wire.AgentList{Agents: orEmpty(list)}
	if more {
		answer.Next = list[len(list)-1].Agent
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// top returns the n busiest agents. A caller with a scope gets those of its agents that are among the busiest of the tenant.
func (a agents) top(ctx context.Context, c *access.Caller, n int) ([]wire.AgentSummary, error) {
	if !c.Scoped() {
		return a.TopAgents(ctx, tenantName(c), n)
	}
	top, err := a.TopAgents(ctx, tenantName(c), maxPage)
	top = slices.DeleteFunc(top, func(s wire.AgentSummary) bool { return !c.ReachesAgent(s.Agent) })
	return top[:min(len(top), n)], err
}

// refund answers POST /v1/agents/{agent}/refund.
func (a agents) refund(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	body, err := readRequest[wire.RefundRequest](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if body.Tokens < 1 || body.Tokens > MaxTokens {
		return tokensOutOfRange()
	}
	q := ratelimit.Request{Tenant: tenantOf(w), Agent: agent, Tokens: body.Tokens * ratelimit.Token, ModelName: body.Model}
	if err := checkPrefix("model", body.Model, MaxNameBytes); err != nil {
		return err
	}
	if q.Classes, _, err = readClasses(body.Amounts, &body.Tokens); err != nil {
		return err
	}
	if body.Requests < 0 || body.Requests > wire.MaxRequests {
		return Invalid("requests", "must be a whole number from 0 to %d", wire.MaxRequests)
	}
	q.Calls = body.Requests * ratelimit.Token
	if body.Policy != nil {
		if q.Inline, err = inlineLimit(body.Policy); err != nil {
			return err
		}
	}
	answer, err := a.Refund(r.Context(), &q, onceOf(r))
	return respond(w, http.StatusOK, answer, err)
}

// reset answers POST /v1/agents/{agent}/reset.
func (a agents) reset(w http.ResponseWriter, r *http.Request) error {
	agent, err := nameAlone(w, r, "agent")
	if err != nil {
		return err
	}
	reset := a.ResetAgent
	change := wire.Change{Reset: &wire.Reset{Owner: agent, Scope: ratelimit.ScopeAgent, Teams: true}}
	if callerOf(w).Scoped() { // A lead must not reset its own team.
		reset = a.ResetOwnLimits
		change.Reset.Teams = false
	}
	if err := a.effects.around(w, r, change, func() error { return reset(r.Context(), tenantOf(w), agent) }); err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, wire.ResetResponse{Agent: agent, Reset: true})
	return nil
}

// delete answers DELETE /v1/agents/{agent}.
func (a agents) delete(w http.ResponseWriter, r *http.Request) error {
	agent, err := nameAlone(w, r, "agent")
	if err != nil {
		return err
	}
	// The record of a deletion keeps the name for ever. Only earlier releases could make such an agent.
	if refusal := checkNoSecret("agent", agent); refusal != nil {
		listed, _, err := a.ListAgents(r.Context(), Page{Tenant: tenantOf(w), Prefix: agent, Limit: 1})
		if err != nil || len(listed) == 0 {
			return cmp.Or(err, refusal)
		}
	}
	// The audit log must name destroyed credit, so neither the client nor the tenant's allowance of
	// time can skip these effects. They need no bills. The budgets of the agent's teams stay.
	deletion := wire.Change{Reset: &wire.Reset{Owner: agent, Scope: ratelimit.ScopeAgent, Deletes: true}}
	found, err := a.effects.teams.Change(r.Context(), ChangeCall{Tenant: tenantOf(w), By: callerOf(w), DryRun: true}, deletion)
	if err != nil {
		found.Effects = []wire.Effect{effectsUnknown}
	}
	if err := a.DeleteAgent(r.Context(), tenantOf(w), agent); err != nil {
		return err
	}
	var lost []string
	for _, e := range found.Effects {
		if e.Kind == wire.EffectDestroysCredit {
			lost = append(lost, e.Text)
		}
	}
	auditChanges(w, lost...)
	if len(found.Effects) > 0 && !prefers(r.Header, wire.PreferNoEffects) {
		w.Header().Set(wire.HeaderEffects, effectsHeader(found.Effects))
	}
	return noContent(w, nil)
}
