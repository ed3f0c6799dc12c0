package service

import (
	"context"
	"time"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Recounting the agents and values of tenants keeps their quotas right: when a quota is set,
// and then regularly, since values expire and idle agents are evicted without an event. It
// takes a small, constant share of one core.
const (
	recountInterval = 50 * time.Millisecond // between two steps
	recountBudget   = 5000                  // records per step
	recountPause    = time.Minute           // between two counts of a tenant
)

// recount is the tenant that is being counted, and when each one was.
type recount struct {
	last    map[*access.Tenant]lastCount
	current *replica.QuotaRecount
	tenant  *access.Tenant
}

type lastCount struct {
	at    int64 // mono ns
	quota access.Quota
}

// RecountLoop counts what tenants with quotas store.
func (s *Service) RecountLoop(ctx context.Context) error {
	r := recount{last: make(map[*access.Tenant]lastCount)}
	return task.Every(ctx, s.pollInterval(recountInterval), func() { s.recountStep(&r) })
}

func (s *Service) recountStep(r *recount) {
	now := s.Now()
	if r.current == nil {
		if r.tenant = r.next(s.Guard.AllBounded(), now.Mono); r.tenant == nil {
			return
		}
		r.current = s.replica.NewQuotaRecount(r.tenant)
	}
	done, err := r.current.Step(now, recountBudget)
	switch {
	case err != nil:
		s.Logger.Warn("cannot recount what a tenant stores; will retry", "tenant", r.tenant.Name(), "error", err)
	case !done:
		return
	}
	r.current = nil
	r.last[r.tenant] = lastCount{at: now.Mono, quota: r.tenant.Quota()}
}

// next returns a tenant with a new quota, or else the one whose count is the oldest, if it is
// due.
func (r *recount) next(tenants []*access.Tenant, now int64) (longest *access.Tenant) {
	for t := range r.last {
		if t.Quota().Agents|t.Quota().KVBytes == 0 {
			delete(r.last, t)
		}
	}
	oldest := now - recountPause.Nanoseconds()
	for _, t := range tenants {
		q := t.Quota()
		if q.Agents|q.KVBytes == 0 {
			continue
		}
		last, counted := r.last[t]
		if !counted || (last.quota.Agents == 0) != (q.Agents == 0) || (last.quota.KVBytes == 0) != (q.KVBytes == 0) {
			return t
		}
		if last.at <= oldest {
			oldest, longest = last.at, t
		}
	}
	return longest
}
