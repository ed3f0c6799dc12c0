package client

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

// UsageClosing is wire.UsageClosing.
type UsageClosing = wire.UsageClosing

// Closing returns for how many days usage is accepted after it occurred.
func (u *Usage) Closing(ctx context.Context) (UsageClosing, error) {
	var out UsageClosing
	return out, u.t.json(ctx, call{method: http.MethodGet, path: "/v1/usage/closing"}, nil, &out)
}

// SetClosing sets the number of days on all nodes, from 1 to 35. A longer period applies to usage that occurs from now on.
func (u *Usage) SetClosing(ctx context.Context, days int) error {
	return u.t.json(ctx, call{method: http.MethodPut, path: "/v1/usage/closing"}, UsageClosing{Days: days}, nil)
}

// Backfill is SetClosing for a period that applies to earlier usage, too. An event that was reported before is billed again if it
// is sent after its DedupeUntil.
func (u *Usage) Backfill(ctx context.Context, days int) error {
	return u.t.json(ctx, call{method: http.MethodPut, path: "/v1/usage/closing"}, UsageClosing{Days: days, Backfill: true}, nil)
}

// SetDetails sets whether nodes record the time of day, the session and the tag of new usage.
func (u *Usage) SetDetails(ctx context.Context, record bool) error {
	c, err := u.Closing(ctx)
	if err != nil {
		return err
	}
	c.Details = &record
	return u.t.json(ctx, call{method: http.MethodPut, path: "/v1/usage/closing"}, c, nil)
}

// SetIncludedPrices sets whether the prices that are included in clawd apply to all usage, and not only under limits of money.
func (u *Usage) SetIncludedPrices(ctx context.Context, all bool) error {
	c, err := u.Closing(ctx)
	if err != nil {
		return err
	}
	c.IncludedPrices = &all
	return u.t.json(ctx, call{method: http.MethodPut, path: "/v1/usage/closing"}, c, nil)
}
