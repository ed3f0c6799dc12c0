package client

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// The types of package wire, under the names that callers use.
type (
	Agent        = wire.Agent
	AgentSummary = wire.AgentSummary
	AgentList    = wire.AgentList
	Refund       = wire.RefundResponse
	InlinePolicy = wire.InlinePolicy
	Explanation  = wire.Explanation
	PolicyMatch  = wire.PolicyMatch
	LastDenial   = wire.LastDenial
	Origin       = wire.Origin
	BatchRequest = wire.BatchRequest
	BatchCheck   = wire.BatchCheck
	BatchResult  = wire.BatchResponse
	// RefundRequest says what a refund returns.
	RefundRequest = wire.RefundRequest
	// ConsumeRequest is a consume call for an agent with several limits.
	ConsumeRequest = wire.ConsumeRequest
	Amounts        = wire.Amounts
	LimitState     = wire.LimitState
	RightsHolder   = wire.RightsHolder
)

// Agents consumes tokens and reads the state of agents.
type Agents struct{ t *transport }

// Decision is the response to a consume call.
type Decision struct {
	wire.Decision
	// Violated contains the policies that denied the call.
	Violated []string `json:"violated-policies,omitempty"`
}

// RetryAfter is the time until the same call can pass; 0 if it was allowed.
func (d Decision) RetryAfter() time.Duration {
	return time.Duration(d.RetryAfterMS) * time.Millisecond
}

// Err returns nil if the call was allowed, and otherwise an error that wraps ErrDenied, for
// callers that handle a denial like any other failure.
func (d Decision) Err() error {
	if d.Allowed {
		return nil
	}
	if d.Reason != "" {
		return fmt.Errorf("%w: %q is stopped: %s", ErrDenied, d.Agent, d.Reason)
	}
	if why := d.LackOfRights(); why != "" {
		return fmt.Errorf("%w: %q: %s, retry in %v", ErrDenied, d.Agent, why, d.RetryAfter())
	}
	if l := d.Deciding(); l != nil && l.Currency != "" {
		return fmt.Errorf("%w: %q has %s left, retry in %v", ErrDenied, d.Agent, l.LeftText(), d.RetryAfter())
	}
	return fmt.Errorf("%w: %q asked for %d tokens, %d of %d are left, retry in %v",
		ErrDenied, d.Agent, d.Tokens, d.Remaining, d.Limit, d.RetryAfter())
}

// Consume consumes tokens of an agent. A denial is not an error: read Decision.Allowed. After
// any error except ErrUnreachable, the node may have counted the tokens.
func (a *Agents) Consume(ctx context.Context, agent string, tokens int64) (Decision, error) {
	return a.consume(ctx, agent, wire.ConsumeRequest{Tokens: &tokens})
}

// ConsumeAmounts is Consume with all options: amounts of other units than tokens, and the
// session.
func (a *Agents) ConsumeAmounts(ctx context.Context, agent string, in ConsumeRequest) (Decision, error) {
	return a.consume(ctx, agent, in)
}

// ConsumeInline is Consume with a limit in the request. Calls with equal limits share a bucket.
// The call must also fit the agent's stored policy, unless that states another inline mode, or the
// limit is independent.
func (a *Agents) ConsumeInline(ctx context.Context, agent string, tokens int64, p InlinePolicy) (Decision, error) {
	return a.consume(ctx, agent, wire.ConsumeRequest{Tokens: &tokens, Policy: &p})
}

func (a *Agents) consume(ctx context.Context, agent string, in wire.ConsumeRequest) (Decision, error) {
	d, err := a.consumeTimed(ctx, agent, in)
	return d.Decision, err
}

func (a *Agents) consumeTimed(ctx context.Context, agent string, in wire.ConsumeRequest) (timedDecision, error) {
	hasCompany := a.t.sharing.consumptions.enter()
	defer a.t.sharing.consumptions.leave()
	if hasCompany {
		if d, decided, err := a.t.consumeShared(ctx, agent, &in); decided {
			return d, err
		}
	}
	c, ans, err := a.t.decide(ctx, agentPath(agent, "/consume"), in)
	if err != nil {
		return timedDecision{}, err
	}
	d := timedDecision{timing: timingOf(ans.header)}
	if ans.status == http.StatusTooManyRequests {
		d.Decision, err = ans.denial(c)
	} else {
		err = ans.decode(c, &d.Decision.Decision)
	}
	return d, err
}

// denial decodes the decision in a 429 response. A response without one comes from a proxy and
// does not concern the agent's tokens.
func (a response) denial(c call) (Decision, error) {
	var body struct {
		wire.Denial
		Allowed *bool `json:"allowed"`
	}
	if err := wirejson.Unmarshal(a.body, &body); err != nil || body.Allowed == nil {
		return Decision{}, &Error{
			Method: c.method, Path: c.path, Status: a.status,
			Problem: body.Problem, RetryAfter: retryAfter(a.header),
		}
	}
	d := Decision{Decision: body.Decision, Violated: body.Violated}
	d.Allowed = *body.Allowed
	return d, nil
}

// ConsumeBatch sends up to wire.MaxBatchChecks consume calls in one request. With Atomic, the
// node allows all or none. A denial is not an error: read BatchResult.Allowed and its Results.
func (a *Agents) ConsumeBatch(ctx context.Context, in BatchRequest) (BatchResult, error) {
	c, ans, err := a.t.decide(ctx, "/v1/consume", in)
	if err != nil {
		return BatchResult{}, err
	}
	var out BatchResult
	err = wirejson.Unmarshal(ans.body, &out)
	if ans.status == http.StatusTooManyRequests && (err != nil || out.Results == nil) {
		return BatchResult{}, &Error{Method: c.method, Path: c.path, Status: ans.status, RetryAfter: retryAfter(ans.header)}
	}
	return out, ans.decode(c, &out)
}

// Get returns the state of an agent: level, policy, consumption per node, and the possible
// error of this node's view. An agent without any call has consumed nothing; this is not an
// error.
func (a *Agents) Get(ctx context.Context, agent string) (Agent, error) {
	var out Agent
	return out, a.t.json(ctx, call{method: http.MethodGet, path: agentPath(agent, "")}, nil, &out)
}

// Peek is Get that also reports, in WouldAllow, whether the node would allow tokens now. It
// consumes nothing.
func (a *Agents) Peek(ctx context.Context, agent string, tokens int64) (Agent, error) {
	var out Agent
	return out, a.t.json(ctx, call{
		method: http.MethodGet,
		path:   agentPath(agent, ""),
		query:  url.Values{"tokens": {strconv.FormatInt(tokens, 10)}},
	}, nil, &out)
}

// Question contains the parameters of PeekWith and ExplainWith. Money and Session concern
// agents with limits on money or per session.
type Question struct {
	Tokens  int64
	Money   string // an amount such as "0.10"
	Session string
	Model   string // for limits for certain models
}

func (q Question) values() url.Values {
	v := url.Values{}
	if q.Tokens > 0 {
		v.Set("tokens", strconv.FormatInt(q.Tokens, 10))
	}
	if q.Money != "" {
		v.Set("money", q.Money)
	}
	if q.Session != "" {
		v.Set("session", q.Session)
	}
	if q.Model != "" {
		v.Set("model", q.Model)
	}
	return v
}

// PeekWith is Peek with all parameters.
func (a *Agents) PeekWith(ctx context.Context, agent string, q Question) (Agent, error) {
	var out Agent
	return out, a.t.json(ctx, call{method: http.MethodGet, path: agentPath(agent, ""), query: q.values()}, nil, &out)
}

// ExplainWith is Explain with all parameters.
func (a *Agents) ExplainWith(ctx context.Context, agent string, q Question) (Explanation, error) {
	var out Explanation
	return out, a.t.json(ctx, call{method: http.MethodGet, path: agentPath(agent, "/explain"), query: q.values()}, nil, &out)
}

// Explain returns the reasons for this node's decisions about an agent, as sentences and
// numbers; with tokens > 0, also whether the node would allow them now. It consumes nothing.
func (a *Agents) Explain(ctx context.Context, agent string, tokens int64) (Explanation, error) {
	return a.ExplainWith(ctx, agent, Question{Tokens: tokens})
}

// Refund returns tokens to an agent, at most as many as it has consumed according to the node.
// The result contains the refunded number.
func (a *Agents) Refund(ctx context.Context, agent string, tokens int64) (Refund, error) {
	return a.RefundWith(ctx, agent, wire.RefundRequest{Tokens: tokens})
}

// RefundInline is Refund for tokens that were consumed with ConsumeInline and p.
func (a *Agents) RefundInline(ctx context.Context, agent string, tokens int64, p InlinePolicy) (Refund, error) {
	return a.RefundWith(ctx, agent, wire.RefundRequest{Tokens: tokens, Policy: &p})
}

// RefundWith is Refund with all fields of the request. With Requests, it also returns calls to the
// agent's limits of requests.
func (a *Agents) RefundWith(ctx context.Context, agent string, in RefundRequest) (Refund, error) {
	var out Refund
	return out, a.t.json(ctx, call{method: http.MethodPost, path: agentPath(agent, "/refund"), idempotent: true}, in, &out)
}

// Reset fills the agent's buckets on all nodes. Its lifetime totals do not change.
func (a *Agents) Reset(ctx context.Context, agent string) error {
	return a.t.json(ctx, call{method: http.MethodPost, path: agentPath(agent, "/reset"), hasEffects: true}, nil, nil)
}

// Delete deletes an agent and its totals.
func (a *Agents) Delete(ctx context.Context, agent string) error {
	return a.t.json(ctx, call{method: http.MethodDelete, path: agentPath(agent, ""), hasEffects: true}, nil, nil)
}

// ListOptions select a page of a listing, which is sorted by name.
type ListOptions struct {
	Prefix string // list only names with this prefix
	After  string // list only names after this one: Next of the previous page
	Limit  int    // maximum names per page, up to 1000; 0 = the node's default
}

func (o ListOptions) query() url.Values {
	q := url.Values{}
	if o.Prefix != "" {
		q.Set("prefix", o.Prefix)
	}
	if o.After != "" {
		q.Set("after", o.After)
	}
	if o.Limit > 0 {
		q.Set("limit", strconv.Itoa(o.Limit))
	}
	return q
}

// List returns one page of agents.
func (a *Agents) List(ctx context.Context, o ListOptions) (AgentList, error) {
	var out AgentList
	return out, a.t.json(ctx, call{method: http.MethodGet, path: "/v1/agents", query: o.query()}, nil, &out)
}

// All iterates over all agents whose names start with prefix. It ends after the first error.
func (a *Agents) All(ctx context.Context, prefix string) iter.Seq2[AgentSummary, error] {
	return allPages(func(after string) ([]AgentSummary, string, error) {
		l, err := a.List(ctx, ListOptions{Prefix: prefix, After: after, Limit: 1000})
		return l.Agents, l.Next, err
	})
}

// Top returns the n agents that consumed the most tokens on this node, in descending order.
func (a *Agents) Top(ctx context.Context, n int) ([]AgentSummary, error) {
	var out AgentList
	q := url.Values{"top": {strconv.Itoa(n)}}
	err := a.t.json(ctx, call{method: http.MethodGet, path: "/v1/agents", query: q}, nil, &out)
	return out.Agents, err
}

func agentPath(agent, verb string) string { return "/v1/agents/" + segment(agent) + verb }

// segment escapes a name as one path segment. A name that consists of dots would otherwise be a
// relative path.
func segment(name string) string {
	switch name {
	case ".":
		return "%2E"
	case "..":
		return "%2E%2E"
	}
	return url.PathEscape(name)
}

// allPages iterates over the items of all pages of a listing.
func allPages[T any](page func(after string) ([]T, string, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		after := ""
		for {
			items, next, err := page(after)
			if err != nil {
				var zero T
				yield(zero, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			if next == "" || next == after {
				return
			}
			after = next
		}
	}
}

// TokenClasses is wire.TokenClasses.
type TokenClasses = wire.TokenClasses

// RefundClasses is Refund for tokens that were consumed with their classes.
func (a *Agents) RefundClasses(ctx context.Context, agent string, c TokenClasses) (Refund, error) {
	return a.RefundWith(ctx, agent, wire.RefundRequest{Tokens: c.InputTokens + c.OutputTokens, Amounts: c})
}
