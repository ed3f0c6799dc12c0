package service

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/commit"
)

func TestOnlyLiveKeysCountAgainstTheMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.Admin.MaxTenantKeys = 3
		callerOf := func(key string) (*access.Caller, access.Verdict) {
			return s.Guard.Identify([]byte(key), access.Local, s.Now().Wall)
		}
		owner, _ := callerOf("")
		admin, _ := callerOf(must(s.Admin.CreateAPIKey(t.Context(), owner, wire.NewAPIKey{Role: "admin"})).Key)
		create := func(seconds int64) (wire.APIKey, error) {
			return s.Admin.CreateAPIKey(t.Context(), admin, wire.NewAPIKey{Role: "consumer", Tenant: "jobs", ExpiresInSeconds: seconds})
		}

		lasting := must(create(0))
		for job := range 10 {
			if _, err := create(1); err != nil {
				t.Fatalf("job %d gets no key: %v", job, err)
			}
			<-time.After(2 * time.Second)
		}
		if kept := len(s.Guard.Keys()); kept != 1+s.Admin.MaxTenantKeys {
			t.Errorf("the node keeps %d keys", kept)
		}
		must(s.Admin.RotateAPIKey(t.Context(), admin, lasting.ID, time.Hour))
		revoked := must(create(0))
		if _, err := create(0); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a fourth live key: %v", err)
		}

		if _, err := s.Admin.RevokeAPIKey(t.Context(), admin, revoked.ID); err != nil {
			t.Fatal(err)
		}
		if _, err := create(0); err != nil {
			t.Errorf("a revocation has made no room: %v", err)
		}
		if _, verdict := callerOf(revoked.Key); verdict == access.Admitted {
			t.Error("the revoked key works again")
		}
	})
}

func TestAFailedRotationKeepsTheOldKey(t *testing.T) {
	for failing := 1; failing <= 2; failing++ {
		s := newService(t)
		owner, _ := s.Guard.Identify(nil, access.Local, s.Now().Wall)
		key := must(s.Admin.CreateAPIKey(t.Context(), owner, wire.NewAPIKey{Role: "admin"}))
		admin, _ := s.Guard.Identify([]byte(key.Key), access.Local, s.Now().Wall)
		wait, flushes := s.Wait, 0
		s.Wait = func(ctx context.Context, w commit.Wait) error {
			flushes++
			s.replica.Node.Store.SetFull(flushes == failing)
			return wait(ctx, w)
		}
		if _, err := s.Admin.RotateAPIKey(t.Context(), admin, key.ID, 0); err == nil {
			t.Fatalf("flush %d has not failed", failing)
		}
		if _, verdict := s.Guard.Identify([]byte(key.Key), access.Local, s.Now().Wall); verdict != access.Admitted {
			t.Errorf("flush %d: the only known admin key has ended", failing)
		}
		if _, err := s.Admin.RevokeAPIKey(t.Context(), admin, key.ID); !errors.Is(err, api.ErrConflict) {
			t.Errorf("flush %d: the revocation of the only known admin key: %v", failing, err)
		}
	}
}

func TestARefusedFirstKeyLocksNobodyOut(t *testing.T) {
	s := newService(t)
	s.Wait = func(context.Context, commit.Wait) error { return api.ErrUnavailable }
	owner, _ := s.Guard.Identify(nil, access.Local, s.Now().Wall)
	if _, err := s.Admin.CreateAPIKey(t.Context(), owner, wire.NewAPIKey{Role: "admin"}); err == nil {
		t.Fatal("the key is confirmed without the disk")
	}
	if _, verdict := s.Guard.Identify(nil, access.Local, s.Now().Wall); verdict != access.Admitted {
		t.Error("the node demands a key that nobody knows")
	}
}
