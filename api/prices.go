package api

import (
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/literal"
)

// prices serves /v1/prices.
type prices struct {
	Billing
	effects *effectReporter
}

func (p prices) routes() []route {
	return []route{
		{http.MethodGet, "/v1/prices", needs(access.Read).scoped(notForAgents), forwarded, p.list},
		{http.MethodGet, "/v1/prices/{model}", needs(access.Read).scoped(notForAgents), forwarded, p.get},
		{http.MethodPut, "/v1/prices/{model}", needs(access.Manage), forwarded, p.put},
		{http.MethodDelete, "/v1/prices/{model}", needs(access.Manage), forwarded, p.delete},
	}
}

// list answers GET /v1/prices.
func (p prices) list(w http.ResponseWriter, r *http.Request) error {
	list, next, err := namedPage(w, r, p.ListPrices, func(one *wire.Price) string { return one.Model })
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, wire.PriceList{Prices: list, Next: next})
	return nil
}

// get answers GET /v1/prices/{model}: the version that rates a model now, or at an instant.
func (p prices) get(w http.ResponseWriter, r *http.Request) error {
	model, err := pathName(r, "model", MaxNameBytes)
	if err != nil {
		return err
	}
	q, err := query(r, "at")
	if err != nil {
		return err
	}
	var at time.Time
	if q.Has("at") {
		if at, err = literal.Instant(q.Get("at")); err != nil {
			return Invalid("at", "must be an RFC 3339 time, such as 2026-01-31T12:00:00Z")
		}
	}
	price, err := p.PriceAt(r.Context(), tenantOf(w), model, at)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, price)
	return nil
}

// put answers PUT /v1/prices/{model}.
func (p prices) put(w http.ResponseWriter, r *http.Request) error {
	model, err := pathName(r, "model", MaxNameBytes)
	if err != nil {
		return err
	}
	q, err := query(r, "source", "inherit")
	if err != nil {
		return err
	}
	if err := checkPrefix("source", q.Get("source"), MaxNameBytes); err != nil {
		return err
	}
	var price wire.Price
	if err := readJSON(w, r, maxJSONBody, &price, false); err != nil {
		return err
	}
	if price.Model != "" && price.Model != model {
		return Invalid("model", "is %q, but the path says %q", price.Model, model)
	}
	// Clients send back what they have read. Only nodes write the history, and only the query makes a price an included one.
	price.Model = model
	price.Corrections = nil
	price.Source = q.Get("source")
	if err := price.Validate(); err != nil {
		return err
	}
	if q.Has("inherit") && q.Get("inherit") != "true" {
		return Invalid("inherit", "can only be true, because a price always inherits the parts that it omits: state their amounts instead")
	}
	change := wire.Change{Prices: []wire.Price{price}}
	p.CompletePrices(tenantOf(w), &change)
	var stored wire.Price
	var created bool
	err = p.effects.around(w, r, change, func() (err error) {
		stored, created, err = p.PutPrice(r.Context(), tenantOf(w), change.Prices[0])
		return err
	})
	return respond(w, createdOr(http.StatusOK, Written{Created: created}), stored, err)
}

// delete answers DELETE /v1/prices/{model}: versions that are not in force yet.
func (p prices) delete(w http.ResponseWriter, r *http.Request) error {
	model, err := nameAlone(w, r, "model")
	if err != nil {
		return err
	}
	return noContent(w, p.DeletePrice(r.Context(), tenantOf(w), model))
}
