package api_test

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// Assignment knows every agent but "unknown".
func (d *double) Assignment(_ context.Context, _, agent string) (wire.Assignment, error) {
	leave, err := d.enter(false)
	defer leave()
	if err == nil && agent == "unknown" {
		err = api.ErrNotFound
	}
	return wire.Assignment{Agent: agent, Policy: "pro"}, err
}

// ListAssignments has two for each policy.
func (d *double) ListAssignments(_ context.Context, p api.Page, policy string) (list []wire.Assignment, more bool, err error) {
	leave, err := d.enter(false)
	defer leave()
	agents, more := pageOf([]string{"a", "b"}, p)
	for _, agent := range agents {
		list = append(list, wire.Assignment{Agent: agent, Policy: policy})
	}
	return list, more, err
}

// Assign refuses the policy "team".
func (d *double) Assign(_ context.Context, _ api.ChangeCall, list []wire.Assignment) (results []wire.Assigned, err error) {
	leave, err := d.enter(true)
	defer leave()
	for i, a := range list {
		if a.Policy == "team" {
			return nil, &api.ItemError{Index: i, Err: api.ErrConflict}
		}
		results = append(results, wire.Assigned{Assignment: a, Changed: a.Policy != ""})
	}
	return results, err
}

func (*double) CountAssigned(string) []wire.AssignedCount { return nil }
