package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/openclaw/clawd/api/wire"
)

// The types of the ages of usage.
type (
	UsageAges        = wire.UsageAges
	UsageAgesRequest = wire.UsageAgesRequest
	ChangedUsageAges = wire.ChangedUsageAges
)

const agesPath = "/v1/usage/ages"

// Ages returns for how many days the nodes keep bills and their details.
func (u *Usage) Ages(ctx context.Context) (UsageAges, error) {
	var out UsageAges
	return out, u.t.json(ctx, call{method: http.MethodGet, path: agesPath}, nil, &out)
}

// SetAges changes those ages for all tenants. If they delete any usage at once, it fails with ErrConflict
// unless the request accepts that.
func (u *Usage) SetAges(ctx context.Context, in UsageAgesRequest) (ChangedUsageAges, error) {
	var out ChangedUsageAges
	return out, u.t.json(ctx, call{method: http.MethodPut, path: agesPath}, in, &out)
}

// CheckAges returns what SetAges would delete, and changes nothing.
func (u *Usage) CheckAges(ctx context.Context, ages UsageAges) (ChangedUsageAges, error) {
	var out ChangedUsageAges
	return out, u.t.json(ctx, call{method: http.MethodPut, path: agesPath, query: url.Values{"dry_run": {"true"}}}, ages, &out)
}
