package service

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/openclaw/clawd/api"
)

func TestASummaryOfFewAgentsCountsAssignments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newVirtualUser(t, thousandAnHour)
		u.send(201, "PUT policies/pro", `{"capacity":5,"refill_rate":5,"interval_seconds":1}`)
		u.send(200, "POST assignments", `{"assignments":[{"agent":"a","policy":"pro"},{"agent":"b","policy":"pro"}]}`)
		for most, want := range map[int]error{1: api.ErrManyAgents, 2: nil} {
			q := api.StatementQuery{Tenant: api.DefaultTenant, Limit: 1, MaxAgents: most}
			if _, err := u.service.UsageSummary(t.Context(), q); !errors.Is(err, want) {
				t.Errorf("a summary of at most %d agents ends with %v, want %v", most, err, want)
			}
		}
	})
}
