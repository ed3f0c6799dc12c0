package decide

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/peerqueue"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// Under a strict limit of concurrency, a hold occupies a slot of the node that has opened it. The
// agent's next call may reach any node, so the peers take part in each extension and in the end.

func (s *Decider) hasStrictSlot(st *hold.Settlement) bool {
	_, isLimited := s.replica.Holds.PlaceOf(s.node.Now(), st.Tenant, st.ID)
	return isLimited
}

// keepSlot precedes the extension of a hold. The opener frees the slot when the hold expires there,
// so it must extend the hold first.
func (s *Decider) keepSlot(ctx context.Context, e *api.Ending) error {
	st := e.Settlement
	if st.Final || st.TTL == 0 || !s.replica.Buckets.Policies().Strict {
		return nil
	}
	if _, err := s.FindHold(ctx, st.Tenant, e.ID, e.Blocking); err != nil {
		return err
	}
	slot, isLimited := s.replica.Holds.PlaceOf(s.node.Now(), st.Tenant, st.ID)
	switch {
	case !isLimited || slot.State == hold.Settled || slot.State == hold.Cancelled:
		return nil
	case slot.Keeper == 0 && slot.State == hold.Expired:
		return replica.ErrPlaceFreed
	case slot.Keeper == 0:
		return nil
	}
	q := &peerqueue.HoldQuestion{Tenant: st.Tenant, ID: e.ID, TTL: st.TTL, Opener: slot.Keeper}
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
	return q.Err
}

// freeSlot follows the end of a hold that has a strict slot. It waits until the live peers know of the end.
func (s *Decider) freeSlot(ctx context.Context, e *api.Ending) {
	if wait, ok := s.replica.Buckets.Requests.AskAboutHold(&peerqueue.HoldQuestion{Tenant: e.Settlement.Tenant, ID: e.ID}); ok {
		_ = s.node.Wait(ctx, wait) // the hold has ended in any case
	}
}
