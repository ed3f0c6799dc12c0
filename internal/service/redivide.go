package service

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
)

// Redivide implements api.Budgets.
func (s *Service) Redivide(ctx context.Context) (wire.Redivided, error) {
	if !s.replica.Buckets.Policies().Strict {
		return wire.Redivided{}, fmt.Errorf("%w: no policy has a strict limit, so there is nothing to divide", api.ErrConflict)
	}
	// The request would reach the peers later, even if the disk refused it now.
	if err := s.Durably(ctx, s.replica.Node.RequestFlush(), nil); err != nil {
		return wire.Redivided{}, err
	}
	rights := s.replica.Rights
	var division uint64
	if rights.CanRedivide(s.Now()) {
		division = rights.Redivide(s.Now())
	}
	if division == 0 {
		return wire.Redivided{}, fmt.Errorf("%w: a new division needs all members with their rights, and the last one must have ended: "+
			"start or forget the members that clawd members shows as away, and repeat the command", api.ErrConflict)
	}
	isDivided := awaitDivision(ctx, func() bool { return rights.Divided(division) })
	return wire.Redivided{Pending: !isDivided}, nil
}

// awaitDivision reports whether the members end a division within strictTimeout.
func awaitDivision(ctx context.Context, hasEnded func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, strictTimeout)
	defer cancel()
	for !hasEnded() && ctx.Err() == nil {
		task.Sleep(ctx, 20*time.Millisecond)
	}
	return hasEnded()
}

// changeTimeout is how long a refund or a usage event waits for a new division. Its client must not give up meanwhile.
const changeTimeout = 2 * time.Second

// awaitStillRows delays a change of an agent's strict budgets while the nodes read them for a new division. Some nodes would
// otherwise count the change and others not, and a part of it would stay locked. The change goes ahead in any case, because
// locked credit has a remedy and lost usage has none.
func (s *Service) awaitStillRows(ctx context.Context, tenant string, agents ...string) {
	if !s.replica.Rights.RowsStandStill(s.Now()) {
		return
	}
	hasStrictBudget := func(agent string) bool {
		applied, _ := s.replica.Buckets.Policies().Table(tenant).Lookup(agent)
		return slices.ContainsFunc(applied.Plan.Rules, func(r *ratelimit.Rule) bool { return r.Strict && r.Budget != nil })
	}
	if slices.ContainsFunc(agents, hasStrictBudget) {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		awaitDivision(ctx, func() bool { return !s.replica.Rights.RowsStandStill(s.Now()) })
	}
}
