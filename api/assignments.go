package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/ratelimit"
)

// Assignments gives agents their policies. Writes return after the change is on disk.
type Assignments interface {
	// Assignment returns the assignment of an agent. Errors: ErrNotFound.
	Assignment(ctx context.Context, tenant, agent string) (wire.Assignment, error)
	// ListAssignments returns the assignments by agent. A policy other than "" selects its own.
	ListAssignments(ctx context.Context, p Page, policy string) (list []wire.Assignment, more bool, err error)
	// CountAssigned returns the policies that are assigned to agents, by name.
	CountAssigned(tenant string) []wire.AssignedCount
	// Assign replaces the assignments of different agents, all or none. An empty policy ends one.
	// Errors: a *ItemError of ErrInvalid or ErrConflict, ErrConflict, ErrUnavailable.
	Assign(ctx context.Context, c ChangeCall, list []wire.Assignment) ([]wire.Assigned, error)
}

// ItemError is an error about one element of a list.
type ItemError struct {
	Index int
	Err   error
}

func (e *ItemError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *ItemError) Unwrap() error { return e.Err }

// assignments serves the assignments of policies to agents.
type assignments struct{ Assignments }

func (a assignments) routes() []route {
	return []route{
		{http.MethodGet, "/v1/agents/{agent}/policy", needs(access.Read).scoped(agentInPath), forwarded, a.get},
		{http.MethodPut, "/v1/agents/{agent}/policy", needs(access.Manage), synced, a.put},
		{http.MethodDelete, "/v1/agents/{agent}/policy", needs(access.Manage), synced, a.delete},
		{http.MethodGet, "/v1/assignments", needs(access.Read), forwarded, a.list},
		{http.MethodPost, "/v1/assignments", needs(access.Manage), synced, a.putMany},
	}
}

// statedAssignment tells a missing value from "" and 0, which would end a plan or deny every call.
type statedAssignment struct {
	Agent       string                         `json:"agent"`
	Policy      *string                        `json:"policy"`
	Limits      map[string]*ratelimit.Quantity `json:"limits"`
	MonthStart  int                            `json:"month_start"`
	PeriodStart string                         `json:"period_start"`
	KeepLimits  bool                           `json:"keep_limits"`
	Problem     string                         `json:"problem"` // ignored, so that an answer can be sent back
}

func (s *statedAssignment) read() (out wire.Assignment, err error) {
	if err := checkName("agent", s.Agent, MaxNameBytes); err != nil {
		return out, err
	}
	if err := checkNoSecret("agent", s.Agent); err != nil {
		return out, err
	}
	switch {
	case s.Policy == nil:
		return out, Invalid("policy", "is missing")
	case *s.Policy == "" && (len(s.Limits) > 0 || s.MonthStart != 0):
		return out, Invalid("policy", "is empty, but limits and month_start need one")
	case *s.Policy == "" && s.PeriodStart != "":
		return out, Invalid("policy", "is empty, but period_start needs one")
	case *s.Policy != "" && glob.IsPattern(s.Agent):
		return out, Invalid("agent", "is a pattern: name one agent, or put the pattern into the match of the policy")
	}
	out = wire.Assignment{Agent: s.Agent, Policy: *s.Policy, MonthStart: s.MonthStart, PeriodStart: s.PeriodStart, KeepLimits: s.KeepLimits}
	out.Limits = make(map[string]ratelimit.Quantity, len(s.Limits))
	for name, amount := range s.Limits {
		if amount == nil {
			return out, Invalid("limits", "has null for %.32q: state an amount, or leave the limit out", name)
		}
		out.Limits[name] = *amount
	}
	return out, checkPrefix("policy", out.Policy, MaxNameBytes)
}

// get answers GET /v1/agents/{agent}/policy.
func (a assignments) get(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	found, err := a.Assignment(r.Context(), tenantOf(w), agent)
	return respond(w, http.StatusOK, found, err)
}

// put answers PUT /v1/agents/{agent}/policy.
func (a assignments) put(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	body, err := readRequest[statedAssignment](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if body.Agent != "" && glob.Composed(body.Agent) != glob.Composed(agent) {
		return Invalid("agent", "is %.128q, but the path says %q", body.Agent, agent)
	}
	body.Agent = agent
	in, err := body.read()
	if err != nil {
		return err
	}
	if in.Policy == "" {
		return Invalid("policy", "is empty: name one, or end the assignment with DELETE")
	}
	return a.assignOne(w, r, in)
}

// delete answers DELETE /v1/agents/{agent}/policy. It succeeds without an assignment, too, because
// payment providers repeat their notices.
func (a assignments) delete(w http.ResponseWriter, r *http.Request) error {
	agent, err := nameAlone(w, r, "agent")
	if err != nil {
		return err
	}
	// The tombstone would keep the name. Only earlier releases could assign such an agent.
	if refusal := checkNoSecret("agent", agent); refusal != nil {
		if _, err := a.Assignment(r.Context(), tenantOf(w), agent); errors.Is(err, ErrNotFound) {
			return refusal
		}
	}
	return a.assignOne(w, r, wire.Assignment{Agent: agent})
}

func (a assignments) assignOne(w http.ResponseWriter, r *http.Request, in wire.Assignment) error {
	results, err := a.Assign(r.Context(), ChangeCall{Tenant: tenantOf(w), By: callerOf(w)}, []wire.Assignment{in})
	if err != nil {
		return err
	}
	return respond(w, http.StatusOK, results[0], nil)
}

// putMany answers POST /v1/assignments.
func (a assignments) putMany(w http.ResponseWriter, r *http.Request) error {
	call, err := changeCall(w, r)
	if err != nil {
		return err
	}
	list, err := readAssignments(w, r)
	if err != nil {
		return inAssignment(err)
	}
	results, err := a.Assign(r.Context(), call, list)
	if err != nil {
		return inAssignment(err)
	}
	return respond(w, http.StatusOK, wire.AssignedList{Results: results}, nil)
}

func readAssignments(w http.ResponseWriter, r *http.Request) (list []wire.Assignment, err error) {
	var body struct {
		Assignments []statedAssignment `json:"assignments"`
	}
	if err := readJSON(w, r, maxBatchBody, &body, false); err != nil {
		return nil, err
	}
	if n := len(body.Assignments); n == 0 || n > wire.MaxAssignments {
		return nil, Invalid("assignments", "must have 1 to %d elements", wire.MaxAssignments)
	}
	list = make([]wire.Assignment, len(body.Assignments))
	seen := make(map[string]bool, len(list))
	for i := range list {
		if list[i], err = body.Assignments[i].read(); err != nil {
			return nil, &ItemError{i, err}
		}
		agent := glob.Composed(list[i].Agent)
		if seen[agent] {
			return nil, &ItemError{i, Invalid("agent", "is %q again: name each agent once", agent)}
		}
		seen[agent] = true
	}
	return list, nil
}

// inAssignment makes a *ItemError name its element of the body.
func inAssignment(err error) error {
	item, found := errors.AsType[*ItemError](err)
	if !found {
		return err
	}
	element := fmt.Sprintf("assignments[%d]", item.Index)
	if errors.Is(err, ErrConflict) {
		return &FieldError{Field: element, Reason: "has a " + err.Error(), Kind: ErrConflict}
	}
	return within(element, item.Err)
}

// list answers GET /v1/assignments.
func (a assignments) list(w http.ResponseWriter, r *http.Request) error {
	which, err := askedPage(w, r, append(slices.Clone(pageParams), "policy")...)
	if err != nil {
		return err
	}
	policy := r.URL.Query().Get("policy")
	list, more, err := a.ListAssignments(r.Context(), which, policy)
	out := wire.AssignmentList{Assignments: orEmpty(list)}
	if policy == "" && which.Prefix == "" && which.After == "" {
		out.Counts = a.CountAssigned(which.Tenant)
	}
	if more {
		out.Next = list[len(list)-1].Agent
	}
	return respond(w, http.StatusOK, out, err)
}
