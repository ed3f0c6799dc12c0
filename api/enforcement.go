package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// Enforcement shows what is refused, and turns the enforcement of limits off and on.
type Enforcement interface {
	// RecentRefusals asks all nodes what they have refused. withCalls adds the counts of all tenants.
	RecentRefusals(ctx context.Context, tenant string, withCalls bool) (wire.Refusals, error)
	// EnforcementOf returns where enforcement is off.
	EnforcementOf(ctx context.Context, tenant string) (wire.Enforcement, error)
	// TurnEnforcementOff returns when the change is on disk. Errors: ErrInvalid, ErrNotFound (a policy), ErrConflict.
	TurnEnforcementOff(ctx context.Context, tenant, by string, in wire.EnforcementOffRequest) (wire.Enforcement, error)
	// TurnEnforcementOn returns when the change is on disk. Errors: ErrConflict (it is off for the whole tenant).
	TurnEnforcementOn(ctx context.Context, tenant string, policies []string) (wire.Enforcement, error)
}

// maxEnforcementPolicies bounds the policies of one request.
const maxEnforcementPolicies = 100

type enforcement struct{ Enforcement }

func (e enforcement) routes() []route {
	return []route{
		{http.MethodGet, "/v1/refusals", needs(access.Read), forwarded, e.refusals},
		{http.MethodGet, "/v1/enforcement", needs(access.Read), forwarded, e.show},
		{http.MethodPost, "/v1/enforcement/off", needs(access.Manage), synced, e.turnOff},
		{http.MethodPost, "/v1/enforcement/on", needs(access.Manage), synced, e.turnOn},
	}
}

// refusals answers GET /v1/refusals.
func (e enforcement) refusals(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	caller := callerOf(w)
	out, err := e.RecentRefusals(r.Context(), tenantOf(w), caller == nil || caller.Role.ClusterWide())
	if caller != nil && !caller.May(access.Issue) { // as for GET /v1/keys
		out.EndedKeys = []wire.EndedKey{}
	}
	return respond(w, http.StatusOK, out, err)
}

// show answers GET /v1/enforcement.
func (e enforcement) show(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	out, err := e.EnforcementOf(r.Context(), tenantOf(w))
	return respond(w, http.StatusOK, out, err)
}

// turnOff answers POST /v1/enforcement/off.
func (e enforcement) turnOff(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	var body wire.EnforcementOffRequest
	if err := readJSON(w, r, maxJSONBody, &body, false); err != nil {
		return err
	}
	if body.ForSeconds < 1 || body.ForSeconds > wire.MaxEnforcementOffSeconds {
		return Invalid("for_seconds", "must be between 1 and %d (seven days); repeat the request to extend the time", wire.MaxEnforcementOffSeconds)
	}
	if err := checkPrefix("reason", body.Reason, wire.MaxReasonBytes); err != nil {
		return err
	}
	if err := checkEnforcementPolicies(body.Policies); err != nil {
		return err
	}
	detail := "for " + (time.Duration(body.ForSeconds) * time.Second).String()
	if len(body.Also) > 0 {
		detail += ", also " + strings.Join(body.Also, ", ")
	}
	if body.Reason != "" {
		detail += ": " + body.Reason
	}
	auditAs(w, enforcementTarget(body.Policies), detail)
	out, err := e.TurnEnforcementOff(r.Context(), tenantOf(w), actorOf(w), body)
	return respond(w, http.StatusOK, out, err)
}

// turnOn answers POST /v1/enforcement/on.
func (e enforcement) turnOn(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	var body wire.EnforcementOnRequest
	if err := readJSON(w, r, maxJSONBody, &body, true); err != nil {
		return err
	}
	if err := checkEnforcementPolicies(body.Policies); err != nil {
		return err
	}
	auditAs(w, enforcementTarget(body.Policies), "")
	out, err := e.TurnEnforcementOn(r.Context(), tenantOf(w), body.Policies)
	return respond(w, http.StatusOK, out, err)
}

func checkEnforcementPolicies(names []string) error {
	if len(names) > maxEnforcementPolicies {
		return Invalid("policies", "has more than %d names: omit it to select all policies", maxEnforcementPolicies)
	}
	if slices.Contains(names, "") {
		return Invalid("policies", "has an empty name: omit the list to select all policies")
	}
	return nil
}

func enforcementTarget(policies []string) string {
	if len(policies) == 0 {
		return "all policies"
	}
	return strings.Join(policies, ", ")
}
