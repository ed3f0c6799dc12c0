package decide

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/peerqueue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/translate"
)

// keepPlace precedes the extension of a hold under a strict limit of concurrency. The opener frees the place when the hold expires there,
// so it must extend the hold first.
func (s *Decider) keepPlace(ctx context.Context, text string, settlement *hold.Settlement) error {
	if settlement.Final || settlement.TTL == 0 || !s.replica.Buckets.Policies().Strict {
		return nil
	}
	var place replica.Place
	var limited bool
	err := s.withHold(ctx, settlement.Tenant, text, holdTimeout, func(id hold.ID) (commit.Wait, error) {
		_, err := s.replica.Holds.Get(s.node.Now(), settlement.Tenant, id)
		place, limited = s.replica.Holds.PlaceOf(s.node.Now(), settlement.Tenant, id)
		return commit.Wait{}, err
	})
	switch {
	case err != nil || !limited || place.State == hold.Settled || place.State == hold.Cancelled:
		return err
	case place.Keeper == 0 && place.State == hold.Expired:
		return translate.Error(replica.ErrPlaceFreed)
	case place.Keeper == 0:
		return nil
	}
	q := &peerqueue.HoldQuestion{Tenant: settlement.Tenant, ID: text, TTL: settlement.TTL, Opener: place.Keeper}
	wait, ok := s.replica.Buckets.Requests.AskAboutHold(q)
	if !ok {
		return fmt.Errorf("%w: too many calls wait for other nodes; repeat the call", api.ErrUnavailable)
	}
	if err := s.node.Wait(ctx, wait); err != nil {
		return err
	}
	if !wait.Answered() {
		return fmt.Errorf("%w: this node is stopping; repeat the call", api.ErrUnavailable)
	}
	return translate.Error(q.Err)
}

// freePlace follows the end of a hold under a strict limit of concurrency. It waits until the live peers know of the end, because the
// next call of the agent may reach any of them.
func (s *Decider) freePlace(ctx context.Context, tenant, text string) {
	id, err := hold.ParseID(text)
	if err != nil {
		return
	}
	if place, limited := s.replica.Holds.PlaceOf(s.node.Now(), tenant, id); !limited || place.State == hold.Open {
		return
	}
	if wait, ok := s.replica.Buckets.Requests.AskAboutHold(&peerqueue.HoldQuestion{Tenant: tenant, ID: text}); ok {
		_ = s.node.Wait(ctx, wait) // the hold has ended in any case
	}
}
