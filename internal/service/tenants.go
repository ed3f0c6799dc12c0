package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/internal/service/translate"
)

func tenantRegister(name string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceTenant, Name: name}
}

// Tenant implements api.AccessControl.
func (s *Service) Tenant(_ context.Context, by *access.Caller, name string) (wire.Tenant, error) {
	t, ok := s.Guard.Tenant(name)
	if !ok || !seesTenant(by, name) {
		return wire.Tenant{}, errNoTenant
	}
	return s.showTenant(t), nil
}

var errNoTenant = fmt.Errorf("%w: no such tenant", api.ErrNotFound)

func seesTenant(by *access.Caller, name string) bool {
	return by.Role.ClusterWide() || by.Tenant.Name() == name
}

// ListTenants implements api.AccessControl.
func (s *Service) ListTenants(_ context.Context, by *access.Caller, page api.Page) ([]wire.Tenant, bool, error) {
	tenants := slices.DeleteFunc(s.Guard.Tenants(), func(t *access.Tenant) bool {
		return t.Name() <= page.After || !strings.HasPrefix(t.Name(), page.Prefix) || !seesTenant(by, t.Name())
	})
	slices.SortFunc(tenants, func(a, b *access.Tenant) int { return cmp.Compare(a.Name(), b.Name()) })
	more := len(tenants) > page.Limit
	tenants = tenants[:min(len(tenants), page.Limit)]
	list := make([]wire.Tenant, len(tenants))
	for i, t := range tenants {
		list[i] = s.showTenant(t)
	}
	return list, more, nil
}

func (s *Service) showTenant(t *access.Tenant) wire.Tenant {
	r, stored := t.Record()
	out := wire.Tenant{
		Tenant: t.Name(), Quota: wire.Quota(r.Quota),
		Usage: wire.TenantUsage{
			Agents: s.QuotaUsed(t, access.Agents), KVBytes: s.QuotaUsed(t, access.KVBytes), Holds: s.QuotaUsed(t, access.Holds),
			Watchers: t.Watchers(), Refused: t.RefusedInAll(),
		},
	}
	if stored {
		out.CreatedAt = translate.Time(r.Created)
	}
	return out
}

// QuotaUsed returns how much of a quota a tenant uses, as far as this node knows; 0 for rates, and for items that are
// counted only where they are bounded.
func (s *Service) QuotaUsed(t *access.Tenant, q access.QuotaName) int64 {
	switch bound := q.Of(t.Quota()); {
	case q == access.Agents && bound > 0:
		return t.Agents.Size()
	case q == access.KVBytes && bound > 0:
		return t.KVBytes.Size()
	case q == access.Holds:
		return int64(s.replica.Holds.CountOfTenant(t.Name()))
	case q == access.Watchers:
		return t.Watchers()
	}
	return 0
}

// PutTenant implements api.AccessControl.
func (s *Service) PutTenant(ctx context.Context, name string, t wire.NewTenant) (wire.Tenant, bool, error) {
	r := access.TenantRecord{Quota: access.Quota(t.Quota), Created: s.Now().Wall}
	if old, ok := s.Guard.Tenant(name); ok {
		if have, stored := old.Record(); stored {
			r.Created = have.Created
		}
	} else if len(s.Guard.Tenants()) >= maxTenants {
		return wire.Tenant{}, false, fmt.Errorf("%w: there are %d tenants already", api.ErrConflict, maxTenants)
	}
	created, wait, err := s.replica.Config.PutSetting(s.Now(), tenantRegister(name), r.Encode(), nil)
	if err := s.Durably(ctx, wait, err); err != nil {
		return wire.Tenant{}, false, err
	}
	have, ok := s.Guard.Tenant(name)
	if !ok {
		return wire.Tenant{}, false, errNoTenant
	}
	return s.showTenant(have), created, nil
}

// maxTenants bounds the tenants, because each needs memory on every node.
const maxTenants = 10_000

// DeleteTenant implements api.AccessControl.
func (s *Service) DeleteTenant(ctx context.Context, name string) error {
	now := s.Now()
	for _, k := range s.Guard.Keys() {
		if k.Tenant == name && k.Live(now.Wall) {
			return fmt.Errorf("%w: the tenant has live keys; revoke them first", api.ErrConflict)
		}
	}
	wait, err := s.replica.Config.DeleteSetting(now, tenantRegister(name))
	if errors.Is(err, errkind.NotFound) {
		return errNoTenant
	}
	return s.Durably(ctx, wait, err)
}
