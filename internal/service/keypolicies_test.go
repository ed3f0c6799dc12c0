package service

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/service/admin"
	"github.com/openclaw/clawd/ratelimit"
)

func TestThePoliciesOfEndedKeysCountAgainstNoBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.Admin.MaxTenantKeys, s.Admin.MaxPolicies = 6, 4
		owner, _ := s.Guard.Identify(nil, access.Local, s.Now().Wall)
		first := must(s.Admin.CreateAPIKey(t.Context(), owner, wire.NewAPIKey{Role: "admin"}))
		operator, _ := s.Guard.Identify([]byte(first.Key), access.Local, s.Now().Wall)
		create := func(agent string, seconds int64) wire.APIKey {
			t.Helper()
			k, err := s.Admin.CreateAPIKey(t.Context(), operator, wire.NewAPIKey{
				Role: "agent", Tenant: "jobs", Agents: wire.Patterns(agent), Models: "gpt-*", ExpiresInSeconds: seconds,
			})
			if err != nil {
				t.Fatalf("%s gets no key: %v", agent, err)
			}
			<-time.After(2 * time.Second)
			return k
		}
		put := func(name string) error {
			p := ratelimit.Policy{Name: name, Capacity: 5, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}
			_, err := s.Admin.PutPolicy(t.Context(), "jobs", p, api.Condition{})
			return err
		}

		must(0, put("existing"))
		create("existing", 1)
		create("changed", 1)
		must(0, put("changed"))
		must(s.Admin.RotateAPIKey(t.Context(), operator, create("rotated", 0).ID, 0))
		for job := range 20 {
			create(fmt.Sprint("job-", job/2), 1)
		}
		if err := put("fourth"); err != nil {
			t.Errorf("an operator cannot add a policy: %v", err)
		}
		if err := put("fifth"); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a policy above the bound: %v", err)
		}

		<-time.After(admin.DeadKeysStay)
		s.Admin.CollectKeys()
		var names []string
		for _, p := range s.replica.Buckets.Policies().Policies("jobs") {
			names = append(names, p.Name)
		}
		if want := []string{"changed", "existing", "fourth", "rotated"}; !slices.Equal(names, want) {
			t.Errorf("the tenant keeps the policies %v, want %v", names, want)
		}
	})
}
