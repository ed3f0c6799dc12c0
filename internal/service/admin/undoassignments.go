package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// planAssignments restores the records of assignments, all in one write.
func (u *undo) planAssignments(ctx context.Context, objects []wire.AuditObject) error {
	requests := make([]replica.Assign, len(objects))
	for i, o := range objects {
		restoration, err := decode[replica.Restoration](o.State)
		if err != nil {
			return err
		}
		if restoration == nil {
			return fmt.Errorf("%w: the audit log lacks the state of the assignment of %q: set it with clawd agents assign", api.ErrConflict, o.Name)
		}
		requests[i] = replica.Assign{Agent: u.node.Spelling(u.call.Tenant, o.Name), Restores: restoration}
	}
	assign := func(ctx context.Context, options replica.AssignOptions) ([]api.ObjectChange, error) {
		_, changes, err := u.assign(ctx, u.call.Tenant, requests, options)
		if item, found := errors.AsType[*api.ItemError](err); found && errors.Is(err, replica.ErrReassigned) {
			return nil, changedSince(&objects[item.Index])
		}
		return changes, err
	}
	changes, err := assign(ctx, replica.AssignOptions{DryRun: true, AwaitsPolicies: u.putsPolicies})
	if err != nil {
		return err
	}
	u.hasSkipped = u.hasSkipped || len(changes) < len(objects)
	u.out.Changes = append(u.out.Changes, changes...)
	if len(changes) > 0 {
		u.writes = append(u.writes, func(ctx context.Context) error {
			_, err := assign(ctx, replica.AssignOptions{})
			return err
		})
	}
	return nil
}

// endsAllAssignmentsOf reports whether a policy is assigned, and only by the change that is undone.
func (u *undo) endsAllAssignmentsOf(set *policy.Set, p *ratelimit.Policy) bool {
	all, ending := set.Assignments(u.call.Tenant), 0
	for _, o := range u.objects[wire.ObjectAssignment] {
		if a := all.Of(o.Name); a != nil && !a.Ended && a.Policy == p.GroupName() {
			ending++
		}
	}
	return ending > 0 && ending == all.Count(p)
}
