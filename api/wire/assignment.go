package wire

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/ratelimit"
)

// MaxAssignments is the number of assignments that one request can change.
const MaxAssignments = 1000

// Assignment makes a policy apply to an agent, whatever the agent's name.
type Assignment struct {
	Agent string `json:"agent"`
	// Policy is "" if the agent has no assignment.
	Policy string `json:"policy"`
	// Limits are the agent's own amounts, by the names of the policy's limits.
	Limits map[string]ratelimit.Quantity `json:"limits,omitempty"`
	// MonthStart is the day on which the agent's monthly budgets begin; 0 is the policy's day.
	MonthStart int `json:"month_start,omitempty"`
	// PeriodStart is the date on which the paid period began, such as "2027-03-05". A running month
	// that began earlier ends on that date. Its day is the default of MonthStart. Only for requests.
	PeriodStart string `json:"period_start,omitempty"`
	// KeepLimits keeps the own amounts that Limits does not name, if the agent has this policy
	// already. Only for requests.
	KeepLimits bool `json:"keep_limits,omitempty"`
	// Problem says why the assignment, or a part of it, has no effect. Requests leave it empty.
	Problem string `json:"problem,omitempty"`
}

// Terms returns the policy and what differs from it, such as "pro (monthly=5000)", or "none".
func (a *Assignment) Terms() string {
	var own []string
	for _, name := range slices.Sorted(maps.Keys(a.Limits)) {
		own = append(own, name+"="+a.Limits[name].String())
	}
	if a.MonthStart != 0 {
		own = append(own, fmt.Sprintf("months from day %d", a.MonthStart))
	}
	switch {
	case a.Policy == "":
		return "none"
	case len(own) == 0:
		return a.Policy
	}
	return a.Policy + " (" + strings.Join(own, ", ") + ")"
}

// Assigned is the result of assigning or unassigning one agent.
type Assigned struct {
	Assignment
	// Previous is the assignment that the agent had, or nil.
	Previous *Assignment `json:"previous,omitempty"`
	// Changed is false if the agent had exactly this assignment already, and no period has ended.
	Changed bool `json:"changed"`
	// PeriodEnded reports that PeriodStart has ended a running month.
	PeriodEnded bool `json:"period_ended,omitempty"`
	// ReplacedLimits are the limits in the agent's requests that the assignment switches off, in words.
	ReplacedLimits []string `json:"replaced_limits,omitempty"`
	// Effects name the bought credit that the assignment hides or takes, and the debts that it causes.
	Effects []Effect `json:"effects,omitempty"`
}

// ReplacedLimitsText says that a change switches off some limits in the requests for some agents.
func ReplacedLimitsText(agents string, limits []string) string {
	const maxListed = 5
	list := strings.Join(limits[:min(len(limits), maxListed)], ", ")
	if len(limits) > maxListed {
		list += fmt.Sprintf(" and %d more", len(limits)-maxListed)
	}
	return fmt.Sprintf("For %s, the policy switches off the limits that callers send in their requests: %s. "+
		"To keep them, give the policy inline: both. An independent limit stays in any case.", agents, list)
}

// String describes the change in one line.
func (a *Assigned) String() string {
	if a.PeriodEnded {
		return a.termsText() + ", and begins a new month"
	}
	return a.termsText()
}

func (a *Assigned) termsText() string {
	onlyRenews := a.PeriodEnded && a.Previous != nil && a.Previous.Terms() == a.Terms()
	switch {
	case !a.Changed && a.Policy == "":
		return a.Agent + " has no assignment"
	case !a.Changed, onlyRenews:
		return a.Agent + " keeps " + a.Terms()
	case a.Policy == "":
		return "unassigned " + a.Agent + " from " + a.Previous.Terms()
	case a.Previous == nil:
		return "assigned " + a.Agent + " to " + a.Terms()
	}
	return "assigned " + a.Agent + " to " + a.Terms() + " instead of " + a.Previous.Terms()
}

// AssignmentList answers GET /v1/assignments, ordered by agent, and is the body of a POST there.
type AssignmentList struct {
	Assignments []Assignment `json:"assignments"`
	Next        string       `json:"next,omitempty"`
	// Counts has each assigned policy of the tenant, on the first page of a list without filters.
	Counts []AssignedCount `json:"counts,omitzero"`
}

// AssignedCount is the number of agents that are assigned to a policy.
type AssignedCount struct {
	Policy string `json:"policy"`
	Agents int    `json:"agents"`
}

// AssignedList answers POST /v1/assignments, in the order of the request.
type AssignedList struct {
	Results []Assigned `json:"results"`
}
