package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/replica"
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
	assign := func(ctx context.Context, call api.ChangeCall) ([]api.ObjectChange, error) {
		_, changes, err := u.assign(ctx, call, requests)
		if item, found := errors.AsType[*api.ItemError](err); found && errors.Is(err, replica.ErrReassigned) {
			return nil, changedSince(&objects[item.Index])
		}
		return changes, err
	}
	changes, err := assign(ctx, u.dryRun())
	if err != nil {
		return err
	}
	u.hasSkipped = u.hasSkipped || len(changes) < len(objects)
	u.out.Changes = append(u.out.Changes, changes...)
	if len(changes) > 0 {
		u.writes = append(u.writes, func(ctx context.Context) error {
			_, err := assign(ctx, u.call)
			return err
		})
	}
	return nil
}
