package api

import (
	"cmp"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// stops serves the emergency stop.
type stops struct{ Agents }

func (s stops) routes() []route {
	return []route{
		{http.MethodPost, "/v1/agents/{agent}/stop", needs(access.Manage).scoped(patternInPath), synced, s.stop},
		{http.MethodPost, "/v1/agents/{agent}/resume", needs(access.Manage).scoped(patternInPath), synced, s.resume},
		{http.MethodGet, "/v1/stops", needs(access.Read).scoped(byHandler).atGateway(), forwarded, s.list},
	}
}

// stop answers POST /v1/agents/{agent}/stop.
func (s stops) stop(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	var body wire.StopRequest
	if err := readJSON(w, r, maxJSONBody, &body, true); err != nil {
		return err
	}
	if err := checkPrefix("reason", body.Reason, wire.MaxReasonBytes); err != nil {
		return err
	}
	auditAs(w, agent, body.Reason)
	stored, err := s.StopAgent(r.Context(), tenantOf(w), wire.Stop{
		Agent: agent, Reason: cmp.Or(body.Reason, wire.DefaultStopReason), StoppedBy: actorOf(w),
		Team: !callerOf(w).Scoped(), // a scope that has the name of a team need not have its members
	})
	return respond(w, http.StatusOK, stored, err)
}

// resume answers POST /v1/agents/{agent}/resume.
func (s stops) resume(w http.ResponseWriter, r *http.Request) error {
	agent, err := nameAlone(w, r, "agent")
	if err != nil {
		return err
	}
	if callerOf(w).Scoped() {
		found, _, err := s.ListStops(r.Context(), Page{Tenant: tenantOf(w), Prefix: agent, Limit: 1})
		if err != nil {
			return err
		}
		if len(found) > 0 && found[0].Agent == agent && found[0].Team {
			return errUnscoped
		}
	}
	err = s.ResumeAgent(r.Context(), tenantOf(w), agent)
	out := wire.ResumeResponse{Agent: agent, Resumed: true}
	if !callerOf(w).Scoped() {
		out.Effect = s.StillDenied(tenantOf(w), agent)
	}
	return respond(w, http.StatusOK, out, err)
}

// list answers GET /v1/stops.
func (s stops) list(w http.ResponseWriter, r *http.Request) error {
	c, name := callerOf(w), func(one *wire.Stop) string { return one.Agent }
	list, next, err := namedPage(w, r, inScope(c, s.ListStops, name, c.ReachesPattern), name)
	return respond(w, http.StatusOK, wire.StopList{Stops: list, Next: next}, err)
}

// actorOf names the caller as the audit log does, or returns "" without an API key.
func actorOf(w http.ResponseWriter) string {
	if c := callerOf(w); c != nil && c.Key != "" {
		return access.PrefixOf(c.Key)
	}
	return ""
}

// stoppedDetail is the detail of a denial because the agent is stopped.
func stoppedDetail(d *Decision) string { return "the agent is stopped: " + d.Reason }

// ErrStopped ends the open call of an agent that an operator has stopped.
var ErrStopped = errkind.New(ErrQuota, ErrQuota.Error())
