package client

import (
	"context"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	APIKey     = wire.APIKey
	APIKeyList = wire.APIKeyList
	NewAPIKey  = wire.NewAPIKey
	Quota      = wire.Quota
	Tenant     = wire.Tenant
	TenantList = wire.TenantList
	Identity   = wire.Identity
	Patterns   = wire.Patterns
)

// PatternsOf returns the names and globs of agents for the scope of a key.
func PatternsOf(list ...string) Patterns { return wire.PatternsOf(list...) }

// States of an APIKey.
const (
	KeyLive    = wire.KeyLive
	KeyExpired = wire.KeyExpired
	KeyRevoked = wire.KeyRevoked
)

// Keys manages API keys. Changes reach all connected nodes within a second.
type Keys struct{ t *transport }

// WhoAmI returns the identity and the rights of the caller.
func (k *Keys) WhoAmI(ctx context.Context) (Identity, error) {
	var out Identity
	return out, k.t.json(ctx, call{method: http.MethodGet, path: "/v1/whoami"}, nil, &out)
}

// Create creates a key. Only this response contains the key itself.
func (k *Keys) Create(ctx context.Context, key NewAPIKey) (APIKey, error) {
	var out APIKey
	return out, k.t.json(ctx, call{method: http.MethodPost, path: "/v1/keys"}, key, &out)
}

// Rotate creates a key with the same rights; the old key ends after grace.
func (k *Keys) Rotate(ctx context.Context, id string, grace time.Duration) (APIKey, error) {
	var out APIKey
	body := wire.RotateAPIKey{GraceSeconds: int64(grace / time.Second)}
	return out, k.t.json(ctx, call{method: http.MethodPost, path: "/v1/keys/" + keySegment(id) + "/rotate"}, body, &out)
}

// Revoke permanently revokes a key. Like Rotate, it accepts the ID, the prefix or the whole key, and sends only the ID.
func (k *Keys) Revoke(ctx context.Context, id string) error {
	return k.t.json(ctx, call{method: http.MethodDelete, path: "/v1/keys/" + keySegment(id)}, nil, nil)
}

// keySegment returns the ID of a key for a path, which proxies write to their logs.
func keySegment(key string) string {
	if _, rest, whole := strings.Cut(key, "ock_"); whole {
		key, _, _ = strings.Cut(rest, "_")
	}
	return segment(key)
}

// List returns one page of keys, sorted by ID. A limit of 0 means the node's default.
func (k *Keys) List(ctx context.Context, after string, limit int) (APIKeyList, error) {
	var out APIKeyList
	return out, k.t.json(ctx, call{
		method: http.MethodGet, path: "/v1/keys", query: ListOptions{After: after, Limit: limit}.query(),
	}, nil, &out)
}

// All iterates over all keys. It ends after the first error.
func (k *Keys) All(ctx context.Context) iter.Seq2[APIKey, error] {
	return allPages(func(after string) ([]APIKey, string, error) {
		l, err := k.List(ctx, after, 1000)
		return l.Keys, l.Next, err
	})
}

// Tenants manages the quotas of tenants.
type Tenants struct{ t *transport }

// Get returns a tenant, or ErrNotFound.
func (t *Tenants) Get(ctx context.Context, name string) (Tenant, error) {
	var out Tenant
	return out, t.t.json(ctx, call{method: http.MethodGet, path: tenantPath(name)}, nil, &out)
}

// Put creates a tenant or replaces its quotas.
func (t *Tenants) Put(ctx context.Context, name string, q Quota) (Tenant, error) {
	var out Tenant
	return out, t.t.json(ctx, call{method: http.MethodPut, path: tenantPath(name)}, wire.NewTenant{Quota: q}, &out)
}

// Delete deletes a tenant's quotas. Revoke its keys first.
func (t *Tenants) Delete(ctx context.Context, name string) error {
	return t.t.json(ctx, call{method: http.MethodDelete, path: tenantPath(name)}, nil, nil)
}

// List returns one page of tenants.
func (t *Tenants) List(ctx context.Context, o ListOptions) (TenantList, error) {
	var out TenantList
	return out, t.t.json(ctx, call{method: http.MethodGet, path: "/v1/tenants", query: o.query()}, nil, &out)
}

func tenantPath(name string) string { return "/v1/tenants/" + segment(name) }
