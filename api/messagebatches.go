package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/hold"
)

// MessageBatches keeps the records of batches at providers. Sidecars choose their IDs.
type MessageBatches interface {
	// MessageBatch errors: ErrNotFound.
	MessageBatch(ctx context.Context, tenant, id string) (wire.MessageBatch, error)
	// PutMessageBatch records the batch of an open hold, and returns the record that counts. The first call with b.Ended bills the
	// results. Errors: ErrNotFound (the hold or its usage event), ErrConflict (the hold or the ID is not available), ErrUnavailable.
	PutMessageBatch(ctx context.Context, tenant, id string, b *wire.MessageBatch) (wire.MessageBatch, error)
}

type messageBatches struct{ MessageBatches }

func (m messageBatches) routes() []route {
	return []route{
		{http.MethodGet, "/v1/message-batches/{id}", needs(access.Adjust).scoped(byHandler), forwarded, m.show},
		{http.MethodPut, "/v1/message-batches/{id}", needs(access.Adjust).scoped(byHandler), forwarded, m.put},
	}
}

// show answers GET /v1/message-batches/{id}.
func (m messageBatches) show(w http.ResponseWriter, r *http.Request) error {
	id, err := nameAlone(w, r, "id")
	if err != nil {
		return err
	}
	b, err := m.MessageBatch(r.Context(), tenantOf(w), id)
	if err == nil {
		err = permitBatch(callerOf(w), &b)
	}
	return respond(w, http.StatusOK, b, err)
}

// put answers PUT /v1/message-batches/{id}.
func (m messageBatches) put(w http.ResponseWriter, r *http.Request) error {
	id, err := pathName(r, "id", MaxNameBytes)
	if err != nil {
		return err
	}
	b, err := readRequest[wire.MessageBatch](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkMessageBatch(&b), permitBatch(callerOf(w), &b)); err != nil {
		return err
	}
	stored, err := m.PutMessageBatch(r.Context(), tenantOf(w), id, &b)
	return respond(w, http.StatusOK, stored, err)
}

func checkMessageBatch(b *wire.MessageBatch) error {
	u := &b.Usage
	if err := checkHoldUsage(u); err != nil {
		return within("usage", err)
	}
	if u.EventID != "" || u.OccurredAt != 0 || u.Cost != (wire.Cost{}) {
		return Invalid("usage", "must not have event_id, occurred_at or cost")
	}
	return cmp.Or(
		checkName("reservation", b.Reservation, MaxNameBytes), CheckAgent("agent", b.Agent),
		checkPrefix("provider", b.Provider, MaxNameBytes), checkPrefix("host", b.Host, maxHostBytes), b.Tools.Validate(),
	)
}

// permitBatch returns an error unless the caller may end the hold of a batch.
func permitBatch(c *access.Caller, b *wire.MessageBatch) error {
	id, err := hold.ParseID(b.Reservation)
	if err != nil {
		return Invalid("reservation", "is %s", err)
	}
	return PermitHold(c, b.Agent, openerOf(id))
}
