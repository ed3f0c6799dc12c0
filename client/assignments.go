package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Assignment     = wire.Assignment
	AssignmentList = wire.AssignmentList
	Assigned       = wire.Assigned
)

// Assign makes a policy apply to to.Agent, whatever the agent's name, and replaces its earlier
// assignment. The agent keeps what it has used, and with to.KeepLimits its own amounts of that policy.
func (a *Agents) Assign(ctx context.Context, to Assignment) (Assigned, error) {
	var out Assigned
	return out, a.t.json(ctx, call{method: http.MethodPut, path: agentPath(to.Agent, "/policy")}, to, &out)
}

// Unassign returns an agent to the policy that matches its name. It needs no assignment to succeed.
func (a *Agents) Unassign(ctx context.Context, agent string) (Assigned, error) {
	var out Assigned
	return out, a.t.json(ctx, call{method: http.MethodDelete, path: agentPath(agent, "/policy")}, nil, &out)
}

// Assignment returns the assignment of an agent, or ErrNotFound.
func (a *Agents) Assignment(ctx context.Context, agent string) (Assignment, error) {
	var out Assignment
	return out, a.t.json(ctx, call{method: http.MethodGet, path: agentPath(agent, "/policy")}, nil, &out)
}

// Assignments returns one page of the assignments of a policy, or of all policies for "".
func (a *Agents) Assignments(ctx context.Context, policy string, o ListOptions) (AssignmentList, error) {
	query := o.query()
	if policy != "" {
		query.Set("policy", policy)
	}
	var out AssignmentList
	return out, a.t.json(ctx, call{method: http.MethodGet, path: "/v1/assignments", query: query}, nil, &out)
}

// AssignMany changes up to [wire.MaxAssignments] agents, all or none. An empty policy unassigns.
func (a *Agents) AssignMany(ctx context.Context, list []Assignment) ([]Assigned, error) {
	return a.assignMany(ctx, list, nil)
}

// CheckAssignments returns what AssignMany would return, and changes nothing.
func (a *Agents) CheckAssignments(ctx context.Context, list []Assignment) ([]Assigned, error) {
	return a.assignMany(ctx, list, url.Values{"dry_run": {"true"}})
}

func (a *Agents) assignMany(ctx context.Context, list []Assignment, query url.Values) ([]Assigned, error) {
	var out wire.AssignedList
	c := call{method: http.MethodPost, path: "/v1/assignments", query: query}
	err := a.t.json(ctx, c, AssignmentList{Assignments: list}, &out)
	return out.Results, err
}
