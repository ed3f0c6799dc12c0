package resp

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// The store does not know how many keys it has, and a count takes seconds if there are millions.
// INFO must not wait for that. So INFO only asks for a count, and shows the last one. One goroutine
// counts the keys of the tenants that have asked recently, and rests between two rounds.

const (
	// censusRest is the least time between two rounds.
	censusRest = 5 * time.Second
	// censusRestFactor makes the rest after a long round longer, so that counting takes at most a
	// twentieth of one processor.
	censusRestFactor = 20
	// censusInterest is how long the count of a tenant is renewed after its last INFO. It is longer
	// than the usual intervals of Prometheus.
	censusInterest = 6 * time.Minute
)

// census has the numbers of INFO, by tenant. It is safe for concurrent use.
type census struct {
	tenants sync.Map      // a *tenantCensus by name
	asked   chan struct{} // a tenant without a count wants one
}

type tenantCensus struct {
	clients, connections, commands atomic.Int64

	askedAt atomic.Pointer[time.Time] // nil if the tenant wants no count
	keys    atomic.Pointer[keyCount]  // nil without a recent count
}

type keyCount struct {
	at        time.Time // when the count began
	databases map[int]databaseCount
}

type databaseCount struct {
	keys, expiring int64
	lifetimes      float64 // the sum of the times that the expiring keys have left, in ms
}

func (s *census) of(tenant string) *tenantCensus {
	t, known := s.tenants.Load(tenant)
	if !known {
		t, _ = s.tenants.LoadOrStore(strings.Clone(tenant), new(tenantCensus))
	}
	return t.(*tenantCensus)
}

// askForKeys returns the last count of a tenant, or nil, and has the count renewed.
func (s *census) askForKeys(tenant string, now time.Time) *keyCount {
	t := s.of(tenant)
	if t.askedAt.Swap(&now) == nil {
		select {
		case s.asked <- struct{}{}:
		default:
		}
	}
	return t.keys.Load()
}

// runCensus counts keys until ctx ends.
func (s *Server) runCensus(ctx context.Context) {
	var nextRound <-chan time.Time // nil while no tenant wants a count
	for {
		renews := false
		select {
		case <-ctx.Done():
			return
		case <-s.census.asked:
		case <-nextRound:
			renews, nextRound = true, nil
		}
		began := time.Now()
		if wanted := s.countTenants(ctx, renews); wanted && nextRound == nil {
			nextRound = time.After(max(censusRest, censusRestFactor*time.Since(began)))
		}
	}
}

// countTenants counts for the tenants that have no count, or with renews for all that want one. It
// reports whether any tenant wants one.
func (s *Server) countTenants(ctx context.Context, renews bool) (wanted bool) {
	s.census.tenants.Range(func(name, value any) bool {
		t := value.(*tenantCensus)
		askedAt := t.askedAt.Load()
		if askedAt == nil {
			return true
		}
		if s.Gateway.Now().Sub(*askedAt) > censusInterest && t.askedAt.CompareAndSwap(askedAt, nil) {
			t.keys.Store(nil)
			return true
		}
		wanted = true
		if renews || t.keys.Load() == nil {
			count, err := s.countKeys(ctx, name.(string))
			if err != nil {
				s.Logger.Debug("the keys for INFO were not counted", "listener", "redis", "error", err)
			}
			t.keys.Store(count) // INFO shows no count rather than a wrong one
		}
		return ctx.Err() == nil
	})
	return wanted
}

func (s *Server) countKeys(ctx context.Context, tenant string) (*keyCount, error) {
	if err := s.Gateway.CheckLoaded(); err != nil {
		return nil, err
	}
	count := &keyCount{at: s.Gateway.Now(), databases: make(map[int]databaseCount)}
	err := s.eachPage(ctx, nil, api.Page{Tenant: tenant, Limit: maxCount}, func(entries []api.Listed) error {
		now := s.Gateway.Date().UnixMilli()
		for i := range entries {
			if e := &entries[i]; !e.Ended && !strings.HasPrefix(e.Key, access.ReservedPrefix) {
				count.add(e, now)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return count, nil
}

func (k *keyCount) add(e *api.Listed, now int64) {
	number, ok := databaseOf(e.Key)
	if !ok {
		return
	}
	db := k.databases[number]
	db.keys++
	if e.ExpiresAt != 0 {
		db.expiring++
		db.lifetimes += float64(max(e.ExpiresAt-now, 0))
	}
	k.databases[number] = db
}
