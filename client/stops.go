package client

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Stop     = wire.Stop
	StopList = wire.StopList
)

// Stop stops an agent on all nodes until Resume: every call is denied with the reason. The name can
// be a pattern such as "research-*". Open holds can still be settled.
func (a *Agents) Stop(ctx context.Context, agent, reason string) (Stop, error) {
	var out Stop
	return out, a.t.json(ctx, call{method: http.MethodPost, path: agentPath(agent, "/stop"), idempotent: true},
		wire.StopRequest{Reason: reason}, &out)
}

// Resume ends the stop of an agent or a pattern. It returns ErrNotFound if there is none.
func (a *Agents) Resume(ctx context.Context, agent string) error {
	return a.t.json(ctx, call{method: http.MethodPost, path: agentPath(agent, "/resume")}, nil, nil)
}

// ResumeAndReport is Resume, and also returns what still denies the calls.
func (a *Agents) ResumeAndReport(ctx context.Context, agent string) (wire.ResumeResponse, error) {
	var out wire.ResumeResponse
	return out, a.t.json(ctx, call{method: http.MethodPost, path: agentPath(agent, "/resume")}, nil, &out)
}

// Stops returns one page of the stopped agents and patterns.
func (a *Agents) Stops(ctx context.Context, o ListOptions) (StopList, error) {
	var out StopList
	return out, a.t.json(ctx, call{method: http.MethodGet, path: "/v1/stops", query: o.query()}, nil, &out)
}
