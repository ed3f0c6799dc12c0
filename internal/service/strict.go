package service

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// strictTimeout is how long a new strict limit waits until all members have agreed on their parts.
const strictTimeout = 5 * time.Second

// prepareStrict makes sure that the nodes have divided the strict limits before one is stored. A node that does not know
// strict limits would otherwise admit requests without rights.
func (s *Service) prepareStrict(ctx context.Context, p *ratelimit.Policy) error {
	if !p.Strict() {
		return nil
	}
	const pause = 20 * time.Millisecond
	for waited := time.Duration(0); ; waited += pause { // The time for this node's own disk does not count.
		if err := s.Wait(ctx, s.replica.Rights.Unsaved()); err != nil {
			return translate.Error(err)
		}
		ready, missing, err := s.replica.Rights.Prepare(s.Now())
		if err != nil || ready {
			return translate.Error(err)
		}
		if waited < strictTimeout && ctx.Err() == nil {
			task.Sleep(ctx, pause)
			continue
		}
		if s.replica.Rights.Suspended() {
			return fmt.Errorf("%w: %s", api.ErrUnavailable, suspendedText)
		}
		return s.missingAgreement(missing)
	}
}

// missingAgreement names the members that block a strict limit. Without a majority, the node has
// asked nobody, so the silent members count as missing.
func (s *Service) missingAgreement(missing []crdt.NodeID) error {
	const need = "a strict limit needs the agreement of all members"
	names := make(map[crdt.NodeID]string)
	for _, id := range missing {
		names[id] = id.String()
	}
	for _, m := range s.replica.Peers.Members(s.Now()) {
		isSilent := len(missing) == 0 && !m.Self && m.Serves() && !s.Recent(&m)
		if isSilent || names[m.Node] != "" {
			names[m.Node] = cmp.Or(m.Name, m.Node.String())
		}
	}
	if len(names) == 0 {
		return fmt.Errorf("%w: %s, and this node does not reach a majority of them: see clawd members", api.ErrConflict, need)
	}
	return fmt.Errorf("%w: %s, and these have not answered: %s; start or upgrade them, or remove each with clawd members forget NAME",
		api.ErrConflict, need, strings.Join(slices.Sorted(maps.Values(names)), ", "))
}

const suspendedText = "this node has no rights to strict limits, because its data directory was copied or restored from a backup"

// strictState returns the parts of the strict limits that are unusable, or nil if there are no such limits.
func (s *Service) strictState() *wire.StrictState {
	if !s.replica.Buckets.Policies().Strict {
		return nil
	}
	rk := s.replica.Rights
	stats := rk.Stats(s.Now())
	return &wire.StrictState{
		LostBudgets: stats.Lost, Stranded: stats.Stranded, Awaited: stats.Awaited, NoRights: rk.Suspended() || rk.Unconfirmed(),
	}
}

// recoverRights waits until the members have divided the strict limits without a forgotten node, whose part of the refill is given.
func (s *Service) recoverRights(ctx context.Context, node crdt.NodeID, refill float64, redivide bool) (*wire.Recovery, error) {
	if !s.replica.Buckets.Policies().Strict {
		return nil, nil //nolint:nilnil // the response then has no such field
	}
	rk := s.replica.Rights
	if _, err := rk.Tick(s.Now()); err != nil {
		return nil, translate.Error(err)
	}
	lost := rk.Stats(s.Now()).Lost
	var division uint64
	if redivide {
		if division = rk.Redivide(s.Now()); division == 0 {
			return nil, fmt.Errorf("%w: the member is forgotten, but the budgets can be divided again only if all other members run "+
				"this version and have their rights: start, upgrade or forget them, and repeat the command", api.ErrConflict)
		}
	}
	isDivided := awaitDivision(ctx, func() bool {
		return s.replica.Buckets.Shares().FractionOf(uint64(node)) == 0 && rk.Divided(division)
	})
	r := &wire.Recovery{Refill: refill, LostBudgets: rk.Stats(s.Now()).Lost, Pending: !isDivided}
	if redivide && !r.Pending {
		r.RecoveredBudgets = lost
	}
	return r, nil
}

// surveyRights asks the other nodes for their rights to the strict limits of an agent, for an explanation.
func (s *Service) surveyRights(ctx context.Context, q *ratelimit.Request) error {
	waits, err := s.replica.Buckets.SurveyRights(s.Now(), q)
	for i := 0; i < len(waits) && err == nil; i++ {
		err = s.Wait(ctx, waits[i])
	}
	return translate.Error(err)
}

// nameHolders adds the names of the nodes that have rights.
func (s *Service) nameHolders(l *wire.LimitState) {
	if len(l.Rights)+len(l.Elsewhere) == 0 {
		return
	}
	names := make(map[string]string)
	for _, m := range s.replica.Peers.Members(s.Now()) {
		names[m.Node.String()] = m.Name
	}
	for _, list := range [][]wire.RightsHolder{l.Rights, l.Elsewhere} {
		for i := range list {
			list[i].Name = names[list[i].Node]
		}
	}
}
