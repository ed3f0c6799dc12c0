package client

import (
	"context"
	"iter"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Policy     = wire.Policy
	PolicyList = wire.PolicyList
)

// Policies manages the policies, which define the limits of agents. A change normally reaches
// all nodes within a second.
type Policies struct{ t *transport }

// Get returns a policy, or ErrNotFound.
func (p *Policies) Get(ctx context.Context, name string) (Policy, error) {
	var out Policy
	return out, p.t.json(ctx, call{method: http.MethodGet, path: policyPath(name)}, nil, &out)
}

// Put creates or replaces a policy and returns the stored one.
func (p *Policies) Put(ctx context.Context, policy Policy) (Policy, error) {
	var out Policy
	return out, p.t.json(ctx, call{method: http.MethodPut, path: policyPath(policy.Name), hasEffects: true}, policy, &out)
}

// Delete deletes a policy, or returns ErrNotFound. The next matching policy applies to its
// agents, or else the node's default.
func (p *Policies) Delete(ctx context.Context, name string) error {
	return p.t.json(ctx, call{method: http.MethodDelete, path: policyPath(name), hasEffects: true}, nil, nil)
}

// List returns one page of policies.
func (p *Policies) List(ctx context.Context, o ListOptions) (PolicyList, error) {
	var out PolicyList
	return out, p.t.json(ctx, call{method: http.MethodGet, path: "/v1/policies", query: o.query()}, nil, &out)
}

// All iterates over all policies. It ends after the first error.
func (p *Policies) All(ctx context.Context) iter.Seq2[Policy, error] {
	return allPages(func(after string) ([]Policy, string, error) {
		l, err := p.List(ctx, ListOptions{After: after, Limit: 1000})
		return l.Policies, l.Next, err
	})
}

func policyPath(name string) string { return "/v1/policies/" + segment(name) }
