package decide

import (
	"context"
	"errors"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
)

// The methods in this file are shorter forms of Admit and End. They add no step.

// SettleHold implements api.Holds.
func (s *Decider) SettleHold(ctx context.Context, id string, st *hold.Settlement, prompt bool) (wire.SettleResponse, error) {
	e := api.Ending{ID: id, Settlement: st}
	if prompt {
		e.Blocking = api.BlockBriefly
	}
	err := s.End(ctx, &e)
	return e.Answer, err
}

// EndHold implements api.Holds.
func (s *Decider) EndHold(id string, st *hold.Settlement) (flush uint64, err error) {
	e := api.Ending{ID: id, Settlement: st, Cancels: st.IsEmpty(), Blocking: api.NoBlock}
	if err = s.End(context.Background(), &e); errors.Is(err, api.ErrWouldBlock) {
		e.Blocking = api.MayBlock
		err = s.End(context.Background(), &e)
	}
	if err != nil && e.HasCounted() { // The disk is late, and AwaitFlush reports that.
		return s.replica.Node.NextFlush(), nil
	}
	return e.Flush, err
}

// CancelHold implements api.Holds.
func (s *Decider) CancelHold(ctx context.Context, tenant, id string) (wire.Hold, error) {
	e := api.Ending{ID: id, Settlement: &hold.Settlement{Tenant: tenant}, Cancels: true}
	err := s.End(ctx, &e)
	return e.Answer.Hold, err
}

// GetHold implements api.Holds.
func (s *Decider) GetHold(ctx context.Context, tenant, id string) (wire.Hold, error) {
	return s.FindHold(ctx, tenant, id, api.MayBlock)
}
