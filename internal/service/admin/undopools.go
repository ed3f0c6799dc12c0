package admin

import (
	"context"
	"errors"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service/translate"
)

// Pools is the part of api.Pools with which an undo writes pools.
type Pools interface {
	PutPool(ctx context.Context, tenant string, p wire.Pool, cond api.Condition) (api.Written, error)
	DeletePool(ctx context.Context, tenant, name string, cond api.Condition) error
}

// planPools restores each pool under the condition that nobody changes it in the meantime.
func (u *undo) planPools(_ context.Context, objects []wire.AuditObject) error {
	for i := range objects {
		o := &objects[i]
		earlier, err := decode[wire.Pool](o.Before)
		if err != nil {
			return err
		}
		var current *wire.Pool
		unchanged := api.Condition{NoneMatch: []string{"*"}}
		switch pool, version, writer, err := u.replica.Config.ReadPool(u.call.Tenant, o.Name); {
		case err == nil:
			current = &pool
			unchanged = api.Condition{Match: []string{translate.Revision(version, writer)}}
		case !errors.Is(err, api.ErrNotFound):
			return translate.Error(err)
		}
		must, err := u.mustRevert(o, current)
		if err != nil {
			return err
		}
		if !must {
			continue
		}
		u.out.Changes = append(u.out.Changes, api.ObjectChange{Kind: o.Kind, Name: o.Name, Before: current, After: earlier})
		u.writes = append(u.writes, func(ctx context.Context) error {
			if earlier == nil {
				return u.node.Pools.DeletePool(ctx, u.call.Tenant, o.Name, unchanged)
			}
			_, err := u.node.Pools.PutPool(ctx, u.call.Tenant, *earlier, unchanged)
			return err
		})
	}
	return nil
}
