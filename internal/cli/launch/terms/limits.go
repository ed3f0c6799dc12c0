package terms

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

// ceilingName is the limit of an agent that has only budgets per run. A node holds the upper bound of a call only under a
// strict limit of money. The ceiling refills, so that it is no budget: nobody can list it or top it up.
const ceilingName = "run-ceiling"

// limit returns the limit of a budget that outlasts its run.
func (b Budget) limit() ratelimit.LimitSpec {
	l := ratelimit.LimitSpec{Name: b.Period, Unit: ratelimit.Money, Capacity: ratelimit.Quantity(b.Amount)}
	l.Mode = ratelimit.ModeStrict
	switch interval, err := time.ParseDuration(b.Period); {
	case b.Calendar != nil:
		l = *b.Calendar
		l.Window = new(*l.Window)
	case err == nil:
		l.RefillRate = l.Capacity
		l.IntervalSeconds = ratelimit.Decimal(interval.Microseconds())
	default: // An inner run of an earlier release has sent the budget.
		l.Window = &ratelimit.Window{Unit: ratelimit.CalendarUnit(b.Period)}
	}
	return l
}

// Limits returns the stored limits of an agent with the budgets that outlast the run.
func (t *Terms) Limits(stored []ratelimit.LimitSpec) []ratelimit.LimitSpec {
	// An existing ceiling keeps its terms, on which concurrent runs rely.
	ceiling := Budget{Amount: MaxBudgetAmount, Period: "1h"}.limit()
	ceiling.Name = ceilingName
	limits := slices.Clone(stored)
	if at := indexOf(limits, &ceiling); at >= 0 {
		ceiling.UnknownCost = limits[at].UnknownCost
		limits = slices.Delete(limits, at, at+1)
	}
	for _, b := range t.Budgets {
		if b.OutlastsRun() {
			limits = t.withBudget(limits, b)
		}
	}
	for i := range limits {
		if l := &limits[i]; t.Plan > 0 && isOfRuns(l) {
			l.Capacity = max(l.Capacity, ratelimit.Quantity(SmallestBudget))
		}
	}
	caps := func(l ratelimit.LimitSpec) bool { return l.Unit == ratelimit.Money && l.Mode == ratelimit.ModeStrict }
	if !slices.ContainsFunc(limits, caps) {
		limits = append(limits, ceiling)
	}
	return limits
}

// withBudget adds, replaces or removes the limit of one budget.
//
// A strict limit does not refill while its node is stopped, as the node of a state is between runs.
// A rate is therefore strict only on a cluster. One node enforces the rate exactly all the same,
// and another limit of the agent makes each call hold its bound.
func (t *Terms) withBudget(limits []ratelimit.LimitSpec, b Budget) []ratelimit.LimitSpec {
	l := b.limit()
	at := indexOf(limits, &l)
	switch {
	case l.Window == nil && !t.OnCluster:
		l.Mode = ""
	case l.Window == nil || l.Window.Zone != "":
	case t.OnCluster && at >= 0 && limits[at].Window != nil: // Machines in several zones share the budget.
		l.Window.Zone = limits[at].Window.Zone
	default:
		l.Window.Zone = LocalZone()
	}
	switch {
	case b.Removed && at >= 0:
		return slices.Delete(limits, at, at+1)
	case b.Removed:
	case at < 0:
		return append(limits, l)
	case l.Window == nil || limits[at].Window == nil:
		l.UnknownCost = limits[at].UnknownCost
		limits[at] = l
	default:
		old := &limits[at]
		old.Capacity = l.Capacity
		old.Mode = l.Mode
		old.Window = new(*old.Window)
		old.Window.Zone = l.Window.Zone
	}
	return limits
}

func indexOf(limits []ratelimit.LimitSpec, wanted *ratelimit.LimitSpec) int {
	return slices.IndexFunc(limits, func(l ratelimit.LimitSpec) bool { return l.Name == wanted.Name && l.Unit == wanted.Unit })
}

// isOfRuns reports whether a limit of money has a name that runs give.
func isOfRuns(l *ratelimit.LimitSpec) bool {
	return l.Unit == ratelimit.Money && (periods[l.Name] != "" || IsRate(l.Name) || l.Name == ceilingName)
}

// withAssumptions makes the limits that runs have created admit calls of unknown cost, unless a user has chosen otherwise.
func withAssumptions(limits []ratelimit.LimitSpec) []ratelimit.LimitSpec {
	limits = slices.Clone(limits)
	for i, l := range limits {
		if isOfRuns(&l) && l.UnknownCost == "" {
			limits[i].UnknownCost = ratelimit.UnknownCostAssume
		}
	}
	return limits
}

// budgetText returns a limit in the form of --budget. The text omits the user's own time zone.
func budgetText(l ratelimit.LimitSpec) string {
	if l.Capacity == ratelimit.Quantity(SmallestBudget) {
		l.Capacity = 0
	}
	p := ratelimit.Policy{Limits: []ratelimit.LimitSpec{l}}
	text := strings.TrimSuffix(p.BudgetText(), "@"+LocalZone())
	return cmp.Or(text, l.Capacity.String()+"/"+l.Name)
}

// Replacements says which budgets of an owner a change of its limits replaces or removes.
func Replacements(owner string, before, after []ratelimit.LimitSpec) (notices []string) {
	for _, old := range before {
		now := "none"
		if at := indexOf(after, &old); at >= 0 {
			now = budgetText(after[at])
		}
		if old.Name != ceilingName && now != budgetText(old) {
			notices = append(notices, fmt.Sprintf("the budget of %s changes from %s to %s, also for its open and later runs", owner, budgetText(old), now))
		}
	}
	return notices
}

// Zone returns the time zone of the budgets of an agent, or else the zone of the user.
func Zone(ctx context.Context, cl *client.Client, agent string) string {
	if agent == "" {
		return LocalZone()
	}
	p, _ := cl.Policies.Get(ctx, agent) // The agent may have no policy.
	for _, l := range p.Limits {
		if l.Window != nil {
			return l.Window.Zone
		}
	}
	return LocalZone()
}
