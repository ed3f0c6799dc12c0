package api

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// Policies reads and writes policies. Writes return after the change is on disk.
type Policies interface {
	// Policy returns a policy and its version. Errors: ErrNotFound.
	Policy(ctx context.Context, tenant, name string) (p wire.Policy, version string, err error)
	// ListPolicies returns the policies by name.
	ListPolicies(ctx context.Context, p Page) (policies []wire.Policy, more bool, err error)
	// PutPolicy stores a validated policy under p.Name. It calls cond.Check with the current version while it holds the
	// write lock. Errors: that of cond, ErrInvalid, ErrUnavailable.
	PutPolicy(ctx context.Context, tenant string, p wire.Policy, cond Condition) (w Written, err error)
	// DeletePolicy errors: ErrNotFound, that of cond, ErrUnavailable.
	DeletePolicy(ctx context.Context, tenant, name string, cond Condition) error
}

// policies serves /v1/policies.
type policies struct {
	Policies
	effects *effectReporter
}

func (p policies) routes() []route {
	return []route{
		{http.MethodGet, "/v1/policies", needs(access.Read), synced, p.list},
		{http.MethodGet, "/v1/policies/{name}", needs(access.Read), synced, p.get},
		{http.MethodPut, "/v1/policies/{name}", needs(access.Manage), synced, p.put},
		{http.MethodDelete, "/v1/policies/{name}", needs(access.Manage), synced, p.delete},
	}
}

// list answers GET /v1/policies.
func (p policies) list(w http.ResponseWriter, r *http.Request) error {
	list, next, err := namedPage(w, r, p.ListPolicies, func(one *wire.Policy) string { return one.Name })
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, wire.PolicyList{Policies: list, Next: next})
	return nil
}

// get answers GET /v1/policies/{name}.
func (p policies) get(w http.ResponseWriter, r *http.Request) error {
	name, err := pathName(r, "name", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	policy, version, err := p.Policy(r.Context(), tenantOf(w), name)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", etag(version))
	if done, err := unmodified(w, r, version); done || err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, policy)
	return nil
}

// put answers PUT /v1/policies/{name}.
func (p policies) put(w http.ResponseWriter, r *http.Request) error {
	store := func(ctx context.Context, tenant string, policy wire.Policy, cond Condition) (written Written, err error) {
		err = p.effects.around(w, r, wire.Change{Put: []wire.Policy{policy}}, func() (err error) {
			written, err = p.PutPolicy(ctx, tenant, policy, cond)
			return err
		})
		return written, err
	}
	return put(w, r, func(p *wire.Policy) *string { return &p.Name }, store)
}

// readCapacities tells a policy which capacities its JSON states, since 0 denies every call and a missing one is a mistake.
func readCapacities(raw []byte, p *wire.Policy) error {
	var stated struct {
		Capacity *json.RawMessage
		Limits   []struct{ Capacity *json.RawMessage }
	}
	if err := wirejson.Unmarshal(raw, &stated); err != nil {
		return err
	}
	return p.ReadCapacities(stated.Capacity != nil, func(i int) bool { return stated.Limits[i].Capacity != nil })
}

// delete answers DELETE /v1/policies/{name}.
func (p policies) delete(w http.ResponseWriter, r *http.Request) error {
	return remove(w, r, "name", MaxNameBytes, func(ctx context.Context, tenant, name string, cond Condition) error {
		return p.effects.around(w, r, wire.Change{Delete: []string{name}}, func() error { return p.DeletePolicy(ctx, tenant, name, cond) })
	})
}

// put answers a PUT of a named item, with an optional condition. If the body contains a name, it must be that of the path.
func put[T interface{ Validate() error }](w http.ResponseWriter, r *http.Request, nameOf func(*T) *string,
	do func(ctx context.Context, tenant string, body T, cond Condition) (Written, error),
) error {
	name, err := pathName(r, "name", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	cond, err := condition(r.Header)
	if err != nil {
		return err
	}
	body, err := readObject[T](w, r)
	if err != nil {
		return err
	}
	said := nameOf(&body)
	if *said != "" && *said != name {
		return Invalid("name", "is %q, but the path says %q", *said, name)
	}
	*said = name
	if err := body.Validate(); err != nil {
		return err
	}
	written, err := do(r.Context(), tenantOf(w), body, cond)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", etag(written.Version))
	if stored, isCompleted := written.Stored.(*T); isCompleted {
		body = *stored
	}
	writeJSON(w, createdOr(http.StatusOK, written), body)
	return nil
}

// remove answers a DELETE with an optional condition.
func remove(w http.ResponseWriter, r *http.Request, param string, maxBytes int,
	do func(ctx context.Context, tenant, name string, cond Condition) error,
) error {
	name, err := pathName(r, param, maxBytes)
	if err != nil {
		return err
	}
	cond, err := condition(r.Header)
	if err != nil {
		return err
	}
	if err := nothingElse(w, r); err != nil {
		return err
	}
	return noContent(w, do(r.Context(), tenantOf(w), name, cond))
}

// condition parses the If-Match and If-None-Match headers of a write.
func condition(h http.Header) (c Condition, err error) {
	if c.Match, err = parseTags("If-Match", h.Values("If-Match")); err != nil {
		return c, err
	}
	c.NoneMatch, err = parseTags("If-None-Match", h.Values("If-None-Match"))
	return c, err
}

// createdOr returns 201 for a new item, else the given status.
func createdOr(status int, w Written) int {
	if w.Created {
		return http.StatusCreated
	}
	return status
}
