package api

import (
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// tenants serves /v1/tenants.
type tenants struct{ AccessControl }

func (t tenants) routes() []route {
	return []route{
		{http.MethodGet, "/v1/tenants", needs(access.Read), synced, t.list},
		{http.MethodGet, "/v1/tenants/{tenant}", needs(access.Read), synced, t.get},
		{http.MethodPut, "/v1/tenants/{tenant}", needs(access.Govern), synced, t.put},
		{http.MethodDelete, "/v1/tenants/{tenant}", needs(access.Govern), synced, t.delete},
	}
}

// list answers GET /v1/tenants.
func (t tenants) list(w http.ResponseWriter, r *http.Request) error {
	p, err := askedPage(w, r, pageParams...)
	if err != nil {
		return err
	}
	list, more, err := t.ListTenants(r.Context(), callerOf(w), p)
	if err != nil {
		return err
	}
	answer := wire.TenantList{Tenants: orEmpty(list)}
	if more {
		answer.Next = list[len(list)-1].Tenant
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// get answers GET /v1/tenants/{tenant}.
func (t tenants) get(w http.ResponseWriter, r *http.Request) error {
	name, err := pathName(r, "tenant", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	tenant, err := t.Tenant(r.Context(), callerOf(w), name)
	return respond(w, http.StatusOK, tenant, err)
}

// put answers PUT /v1/tenants/{tenant}.
func (t tenants) put(w http.ResponseWriter, r *http.Request) error {
	name, err := pathName(r, "tenant", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	body, err := readObject[wire.NewTenant](w, r)
	if err != nil {
		return err
	}
	if err := checkQuota(&body.Quota); err != nil {
		return err
	}
	tenant, created, err := t.PutTenant(r.Context(), name, body)
	if err != nil {
		return err
	}
	writeJSON(w, createdOr(http.StatusOK, Written{Created: created}), tenant)
	return nil
}

func checkQuota(q *wire.Quota) error {
	for _, bound := range []struct {
		field string
		n     int64
	}{
		{"requests_per_second", q.RequestsPerSecond},
		{"agents", q.Agents},
		{"kv_bytes", q.KVBytes},
		{"holds", q.Holds},
		{"watchers", q.Watchers},
		{"merge_share", q.MergeShare},
	} {
		if bound.n < 0 || bound.n > maxIncrement {
			return Invalid("quota."+bound.field, "must be a whole number from 1 to %d, or 0 for no bound", int64(maxIncrement))
		}
	}
	const fastest = 1_000_000_000
	if q.RequestsPerSecond > fastest {
		return Invalid("quota.requests_per_second", "must be at most %d", fastest)
	}
	return nil
}

// delete answers DELETE /v1/tenants/{tenant}.
func (t tenants) delete(w http.ResponseWriter, r *http.Request) error {
	name, err := nameAlone(w, r, "tenant")
	if err != nil {
		return err
	}
	return noContent(w, t.DeleteTenant(r.Context(), name))
}
