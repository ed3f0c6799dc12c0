package admin

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api/wire"
)

// planResumptions ends the suspensions that the change has begun, and begins those that it has ended.
func (u *undo) planResumptions(_ context.Context, objects []wire.AuditObject) error {
	tenant, stops := u.call.Tenant, u.replica.Buckets.Stops
	var again suspensions
	var ending []string
	for i := range objects {
		o := &objects[i]
		earlier, err := decode[suspension](o.Before)
		if err != nil {
			return err
		}
		current := suspensionOf(stops.Named(tenant, o.Name))
		isGone := current == nil && u.storedPolicy(u.replica.Buckets.Policies(), o.Name) == nil
		if isGone && u.isOverdue() {
			u.stays(fmt.Sprintf("%s was removed when the suspension ended. Undo that entry of the audit log, too.", o.Name))
			continue
		}
		must, err := u.mustRevert(o, current)
		if err != nil {
			return err
		}
		if !must {
			continue
		}
		edit := wire.Edit{Kind: wire.EditResumed, Name: o.Name}
		if current != nil {
			ending = append(ending, o.Name)
		}
		if earlier != nil {
			edit = wire.Edit{Kind: wire.EditSuspended, Name: o.Name, Detail: "removed in 7 days"}
			if earlier.ByName {
				again.named = append(again.named, o.Name)
			} else {
				again.absent = append(again.absent, o.Name)
			}
		}
		again.record(edit, o.Name, current, earlier)
	}
	if len(again.changes) == 0 {
		return nil
	}
	if _, _, err := u.takeKeys(u.call, u.liveKeys(tenant), again.begin()); err != nil {
		return err
	}
	u.out.Changes = append(u.out.Changes, again.changes...)
	u.writes = append(u.writes, func(ctx context.Context) error {
		if err := u.writeEach(ctx, tenant, ending, stops.EndSuspension); err != nil {
			return err
		}
		return u.writeSuspensions(ctx, tenant, &again)
	})
	return nil
}

// isOverdue reports whether the suspensions that the change has begun are over.
func (u *undo) isOverdue() bool { return u.node.Now().Wall >= u.endedAt+SuspensionLife.Milliseconds() }
