package api

import (
	"context"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// AccessControl manages API keys and tenants, and reads the audit log. by is the caller: a tenant's administrator reaches
// only the keys of its own tenant, and nobody creates a key with more rights than their own. Callers without a
// cluster-wide role see only their own tenant. Writes return after the change is on disk.
type AccessControl interface {
	// CreateAPIKey returns the new key with its secret. Errors: ErrInvalid (the first key must be admin), ErrForbidden,
	// ErrConflict (too many keys).
	CreateAPIKey(ctx context.Context, by *access.Caller, key wire.NewAPIKey) (wire.APIKey, error)
	// RotateAPIKey creates a key with the same rights; the old one expires after grace. Errors: ErrNotFound, ErrForbidden,
	// ErrConflict (it has expired or was revoked).
	RotateAPIKey(ctx context.Context, by *access.Caller, id string, grace time.Duration) (wire.APIKey, error)
	// RevokeAPIKey is idempotent, and returns the name of the key. Errors: ErrNotFound, ErrForbidden, ErrConflict (the last admin key).
	RevokeAPIKey(ctx context.Context, by *access.Caller, id string) (name string, err error)
	// APIKeys lists keys in order of their ids.
	APIKeys(ctx context.Context, by *access.Caller, p Page) (keys []wire.APIKey, more bool, err error)
	// Tenant errors: ErrNotFound.
	Tenant(ctx context.Context, by *access.Caller, name string) (wire.Tenant, error)
	ListTenants(ctx context.Context, by *access.Caller, p Page) (tenants []wire.Tenant, more bool, err error)
	PutTenant(ctx context.Context, name string, t wire.NewTenant) (tenant wire.Tenant, created bool, err error)
	// DeleteTenant drops the quotas. Errors: ErrNotFound, ErrConflict (it has live keys).
	DeleteTenant(ctx context.Context, name string) error
	// AuditEntries returns up to limit entries that the caller may see, newest first, with a seq lower than before (0 = all). Errors:
	// ErrUnavailable.
	AuditEntries(ctx context.Context, by *access.Caller, f wire.AuditFilter, before uint64, limit int) (page wire.AuditPage, more bool, err error)
	// ClusterAudit is AuditEntries for all nodes. The cursor is wire.AuditNewest, or Next of a page.
	ClusterAudit(ctx context.Context, by *access.Caller, f wire.AuditFilter, cursor string, limit int) (wire.AuditPage, error)
}
