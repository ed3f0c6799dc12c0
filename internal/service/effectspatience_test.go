package service

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// The test holds the turn of the tenant, as a statement of all agents does.
func TestPreviewsDoNotWaitForALongStatement(t *testing.T) {
	const budget = `{"name":"spend","unit":"money","capacity":10,"window":{"unit":"month"}}`
	const daily = `{"name":"daily","unit":"money","capacity":1,"window":{"unit":"day"}}`
	const rate = `{"name":"rate","capacity":5,"refill_rate":5,"interval_seconds":1}`
	plan := func(match, limits string) string {
		return `{"put":[{"name":"pro","match":"` + match + `","limits":[` + limits + `]}]}`
	}
	s := newService(t)
	kinds := func(call api.ChangeCall, body string) (found []string) {
		var in wire.Change
		if err := json.Unmarshal([]byte(body), &in); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, e := range must(s.Admin.Change(ctx, call, in)).Effects {
			found = append(found, e.Kind)
		}
		return found
	}
	kinds(api.ChangeCall{Tenant: api.DefaultTenant}, plan("customer:*", budget))
	end := must(s.Statements.TakeTurn(t.Context(), api.DefaultTenant))
	defer end()

	brief := dryRun
	brief.Patience = time.Millisecond
	for body, want := range map[string][]string{
		`{"prices":[{"model":"m","currency":"USD","input_per_million":"1"}]}`: {wire.EffectNotShown},

		plan("customer:*", budget+","+rate): nil,
		plan("customer:*", daily):           {wire.EffectLimitChanges, wire.EffectNotShown},
		plan("c*", budget):                  {wire.EffectMovesAgents, wire.EffectNotShown},
	} {
		if got := kinds(brief, body); !slices.Equal(got, want) {
			t.Errorf("%s has the effects %v, want %v", body, got, want)
		}
	}
}
