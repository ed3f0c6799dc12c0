package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

var errBatchHold = fmt.Errorf("%w: a batch needs an open hold of its agent, which it shares with no other batch", api.ErrConflict)

// batchKey differs from the key of every owner, which has no slash.
func batchKey(tenant, id string) string { return "batch/" + objectKey(tenant+"\n"+id) }

// MessageBatch implements api.MessageBatches.
func (s *Service) MessageBatch(ctx context.Context, tenant, id string) (b wire.MessageBatch, err error) {
	record, err := s.Store.GetKey(ctx, crdt.ObjectsTenant, batchKey(tenant, id))
	if errors.Is(err, api.ErrNotFound) {
		return b, fmt.Errorf("%w: no record of the batch %q", api.ErrNotFound, id)
	}
	if err != nil {
		return b, err
	}
	err = json.Unmarshal(record.Value, &b)
	return b, err
}

// PutMessageBatch implements api.MessageBatches.
func (s *Service) PutMessageBatch(ctx context.Context, tenant, id string, b *wire.MessageBatch) (wire.MessageBatch, error) {
	b.Agent = s.Spelling(tenant, b.Agent)
	stored, err := s.MessageBatch(ctx, tenant, id)
	if errors.Is(err, api.ErrNotFound) {
		stored, err = s.recordBatch(ctx, tenant, id, *b)
	}
	switch {
	case err != nil:
		return wire.MessageBatch{}, err
	case stored.Reservation != b.Reservation || stored.Agent != b.Agent:
		return wire.MessageBatch{}, errBatchHold
	case stored.Ended || !b.Ended:
		return stored, nil
	}
	stored.Ended = true
	stored.Usage.Usage = b.Usage.Usage
	stored.Tools = b.Tools
	if err := s.billBatch(ctx, tenant, &stored); err != nil {
		return wire.MessageBatch{}, err
	}
	// The bill is complete. Without the mark, the next reader only repeats it, which changes nothing.
	value, _ := json.Marshal(stored) // It has only texts and numbers.
	_, _ = s.Store.PutKey(ctx, api.Put{Tenant: crdt.ObjectsTenant, Key: batchKey(tenant, id), Value: value, TTL: billing.BatchLife})
	return stored, nil
}

// recordBatch accepts only an open hold. Otherwise, a caller could call any past usage a batch, and correct it.
func (s *Service) recordBatch(ctx context.Context, tenant, id string, b wire.MessageBatch) (wire.MessageBatch, error) {
	h, err := s.GetHold(ctx, tenant, b.Reservation)
	if err != nil {
		return b, err
	}
	if h.State != hold.Open.String() || h.Agent != b.Agent {
		return b, errBatchHold
	}
	// The records count in no quota, so a hold gets only one.
	ofHold := "hold/" + h.ID
	if err := s.recordFirst(ctx, ofHold, []byte(id), billing.BatchLife); err != nil {
		return b, err
	}
	first, err := s.Store.GetKey(ctx, crdt.ObjectsTenant, ofHold)
	if err != nil {
		return b, err
	}
	if string(first.Value) != id {
		return b, errBatchHold
	}
	b.Ended = false
	value, _ := json.Marshal(b) // It has only texts and numbers.
	if err := s.recordFirst(ctx, batchKey(tenant, id), value, billing.BatchLife); err != nil {
		return b, err
	}
	return s.MessageBatch(ctx, tenant, id)
}

// billBatch settles the hold of a batch or, if that has ended with an estimate, corrects its usage event. Both count once.
func (s *Service) billBatch(ctx context.Context, tenant string, b *wire.MessageBatch) error {
	st := settlementOfBatch(tenant, b)
	ending := api.Ending{ID: b.Reservation, Settlement: st, Cancels: st.IsEmpty()}
	if err := s.End(ctx, &ending); ending.HasCounted() {
		return err
	}
	change := billing.UsageChange{EventID: st.ID.String(), Reason: "results of the batch"}
	if st.Usage != nil {
		if err := s.pricer.PriceUsage(st); err != nil {
			return translate.Error(err)
		}
		change.Usage = st.Usage.Usage
		change.Model = st.Usage.Model
		change.Cost = st.Usage.Cost
	}
	_, _, wait, err := s.replica.Billing.CorrectUsage(s.Now(), tenant, &change)
	switch {
	case errors.Is(err, billing.ErrCorrected): // An operator was first.
		return nil
	case errors.Is(err, billing.ErrUnknownEvent): // The hold has ended without a bill, as by a cancellation.
		st = settlementOfBatch(tenant, b)
		st.Agent = b.Agent
		return s.End(ctx, &api.Ending{ID: b.Reservation, Settlement: st})
	}
	return s.Durably(ctx, wait, err)
}

// settlementOfBatch has no usage if all requests have failed.
func settlementOfBatch(tenant string, b *wire.MessageBatch) *hold.Settlement {
	u := &b.Usage
	tokens := int64(min(u.InputTokens+u.OutputTokens, ratelimit.MaxTokens))
	st := &hold.Settlement{Tenant: tenant, Used: tokens * ratelimit.Token, Final: true}
	if tokens > 0 {
		st.Usage = &rating.Event{Agent: b.Agent, Model: u.Model, Usage: u.Usage, Session: u.Session, Tag: u.Tag}
		st.Classes = hold.ClassesOf(&u.Usage)
		st.Names = rating.ModelNames{Provider: hold.ProviderOf(b.Provider, b.Free), Host: b.Host}
		st.Tools = b.Tools
	}
	return st
}
