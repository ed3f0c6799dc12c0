package terms

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/rating"
)

// OldPrices returns a warning if a node bills with list prices that are older than a month, or "".
func OldPrices(ctx context.Context, cl *client.Client, now time.Time) string {
	newest := catalog.Included.Date()
	limit := now.AddDate(0, -1, 0)
	inUse := false
	for o := (client.ListOptions{Limit: 1000}); newest.Before(limit); {
		page, err := cl.Prices.List(ctx, o)
		if err != nil { // Such a key cannot update the prices either.
			return ""
		}
		for _, p := range page.Prices {
			if from := time.UnixMilli(int64(p.EffectiveFrom)); p.Included() && p.Source != rating.FreeProvider && !from.After(now) {
				inUse = true
				newest = slices.MaxFunc([]time.Time{newest, from}, time.Time.Compare)
			}
		}
		if page.Next == "" {
			break
		}
		o.After = page.Next
	}
	if !inUse || !newest.Before(limit) {
		return ""
	}
	return "the list prices are from " + newest.UTC().Format(time.DateOnly) + ", and may have changed: run clawd price update"
}
