package api

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// Pools reads and writes pools, with the same rules as Policies, and receives reports about their downstreams.
type Pools interface {
	// Pool returns a pool with its state on this node, the given number of agents with the highest forecast, and its
	// version. Errors: ErrNotFound.
	Pool(ctx context.Context, tenant, name string, top int) (p wire.PoolState, version string, err error)
	ListPools(ctx context.Context, p Page) (pools []wire.Pool, more bool, err error)
	PutPool(ctx context.Context, tenant string, p wire.Pool, cond Condition) (w Written, err error)
	DeletePool(ctx context.Context, tenant, name string, cond Condition) error
	// Feedback accepts a report, and ignores one about an agent whose policy does not use it. Errors: ErrNotFound (no such
	// pool), ErrUnavailable.
	Feedback(ctx context.Context, tenant string, r Reported) error
	// TakeTurn takes the state of a model call, and returns its state in the queue of its pool.
	TakeTurn(ctx context.Context, tenant, agent string, t *wire.Turn) (wire.TurnAnswer, error)
}

// Reported is a caller's observation of the downstream of a pool or an agent, with validated numbers.
type Reported struct {
	Pool, Agent      string // one of them is empty
	Requests, Errors float64
	RateLimited      float64 // the errors with status 429
	LatencySum       float64 // of all requests, in seconds
	Seconds          float64 // length of the observation, 0 = unknown
}

// pools serves /v1/pools.
type pools struct{ Pools }

func (p pools) routes() []route {
	return []route{
		{http.MethodGet, "/v1/pools", needs(access.Read), forwarded, p.list},
		{http.MethodGet, "/v1/pools/{name}", needs(access.Read), forwarded, p.get},
		{http.MethodPut, "/v1/pools/{name}", needs(access.Manage), forwarded, p.put},
		{http.MethodDelete, "/v1/pools/{name}", needs(access.Manage), forwarded, p.delete},
		{http.MethodPut, turnTemplate, needs(access.Adjust).scoped(agentInPath), forwarded, p.turn},
	}
}

// list answers GET /v1/pools.
func (p pools) list(w http.ResponseWriter, r *http.Request) error {
	list, next, err := namedPage(w, r, p.ListPools, func(one *wire.Pool) string { return one.Name })
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, wire.PoolList{Pools: list, Next: next})
	return nil
}

// maxTopForecasts bounds ?top= of a pool.
const maxTopForecasts = 1000

// get answers GET /v1/pools/{name}.
func (p pools) get(w http.ResponseWriter, r *http.Request) error {
	name, err := pathName(r, "name", MaxNameBytes)
	if err != nil {
		return err
	}
	q, err := query(r, "top")
	if err != nil {
		return err
	}
	top, err := queryInt(q, "top", maxTopForecasts, 0)
	if err != nil {
		return err
	}
	state, version, err := p.Pool(r.Context(), tenantOf(w), name, int(top))
	if err != nil {
		return err
	}
	w.Header().Set("ETag", etag(version))
	writeJSON(w, http.StatusOK, state)
	return nil
}

// put answers PUT /v1/pools/{name}.
func (p pools) put(w http.ResponseWriter, r *http.Request) error {
	return put(w, r, func(p *wire.Pool) *string { return &p.Name }, p.PutPool)
}

// delete answers DELETE /v1/pools/{name}.
func (p pools) delete(w http.ResponseWriter, r *http.Request) error {
	return remove(w, r, "name", MaxNameBytes, p.DeletePool)
}
