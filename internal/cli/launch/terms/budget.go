package terms

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// PerRun is the period of a budget that limits one run.
const PerRun = "run"

// periods has the words for the current period of each calendar unit.
var periods = map[string]string{"hour": "this hour", "day": "today", "week": "this week", "month": "this month"}

// maxBudget is the largest budget, in units of the currency.
const maxBudget = 1_000_000

const (
	MaxBudgetAmount = maxBudget * rating.Nano(1e9)
	// SmallestBudget replaces a budget of 0 under a plan, because a limit of 0 also denies the calls that cost nothing.
	SmallestBudget = rating.Nano(1)
)

// rateTime matches the time in which a budget refills, such as 10m.
var rateTime = regexp.MustCompile(`^[1-9]\d{0,3}[smh]$`)

func IsRate(period string) bool { return rateTime.MatchString(period) }

// Budget is an amount of money for a period.
type Budget struct {
	Amount rating.Nano
	// Period is PerRun, a unit of the calendar (hour, day, week or month), or the time in which the budget refills, such as 10m.
	Period string
	// Removed ends the budget that the agent has for the period.
	Removed bool
}

func (b Budget) OutlastsRun() bool { return b.Period != PerRun }

// ParseBudgets reads budgets such as 5/day, $0.50/run, 2/10m and none/week. Each period may occur once.
func ParseBudgets(texts []string) ([]Budget, error) {
	var budgets []Budget
	for _, text := range texts {
		amount, period, _ := strings.Cut(text, "/")
		b := Budget{Period: period, Removed: amount == "none" && period != PerRun}
		if periods[period] == "" && period != PerRun && !IsRate(period) {
			return nil, fmt.Errorf("the budget %q has no period: add /run, /hour, /day, /week, /month or a time, as in 5/day or 2/10m", text)
		}
		if !b.Removed {
			var err error
			b.Amount, err = rating.ParseMoney(strings.TrimPrefix(amount, "$"))
			if err != nil || b.Amount < 0 || b.Amount > MaxBudgetAmount {
				return nil, fmt.Errorf("the budget %q needs an amount from 0 to %d: write 5/day, since a shell expands $5", text, maxBudget)
			}
		}
		if IsRate(period) && !b.Removed && b.Amount == 0 {
			return nil, fmt.Errorf("the budget %q would never refill: write 0/day", text)
		}
		if slices.ContainsFunc(budgets, func(other Budget) bool { return other.Period == period }) {
			return nil, fmt.Errorf("two budgets have the period %s: give one", period)
		}
		budgets = append(budgets, b)
	}
	return budgets, nil
}

// ceilingName is the limit of an agent that has only budgets per run. A node holds the upper bound of a call only under a
// strict limit of money. The ceiling refills, so that it is no budget: nobody can list it or top it up.
const ceilingName = "run-ceiling"

// Terms are what a start asks for its agent.
type Terms struct {
	Agent   string
	Budgets []Budget
	Plan    int
	Exact   bool
}

// StoredBudgets returns the budgets of a run as the node stores them.
func (r Terms) StoredBudgets() []Budget {
	budgets := slices.Clone(r.Budgets)
	for i := range budgets {
		if r.Plan > 0 {
			budgets[i].Amount = max(budgets[i].Amount, SmallestBudget)
		}
	}
	return budgets
}

// SetBudgets stores the budgets that outlast the run as limits in the agent's own policy. Other limits of that policy stay.
func (r Terms) SetBudgets(ctx context.Context, cl *client.Client, isCluster bool) error {
	agent, budgets := r.Agent, r.StoredBudgets()
	state, err := cl.Agents.Get(ctx, agent)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return err
	}
	capped := slices.ContainsFunc(state.Limits, func(l client.LimitState) bool {
		isExact := l.Mode == ratelimit.ModeStrict || !isCluster && IsRate(l.Name) // See WithBudgets.
		return l.Unit == ratelimit.Money && isExact && !l.Shadow && len(l.Models) == 0 &&
			(l.Name != ceilingName || len(budgets) > 0)
	})
	switch stores := slices.ContainsFunc(budgets, Budget.OutlastsRun); {
	case capped && !stores && (isCluster || state.PolicySource == "match"): // The operator has chosen the terms.
		return nil
	case !capped && len(budgets) == 0:
		return fmt.Errorf("%w: %s has no strict budget yet: set one, as in --budget 5/day", ErrInvalid, agent)
	case state.PolicySource == "match":
		// A policy with the name of the agent would take precedence, and so lift the limits of the operator.
		return fmt.Errorf("%w: the policy %s limits %s: add a strict limit of money to that policy, or choose another --agent",
			ErrInvalid, state.Policy.Name, agent)
	}
	stored, err := cl.Policies.Get(ctx, agent)
	switch {
	case errors.Is(err, client.ErrNotFound):
		stored = client.Policy{Name: agent, Durability: ratelimit.Sync}
	case err != nil:
		return err
	case stored.Match != "":
		return fmt.Errorf("%w: the policy %s limits other agents: choose another --agent", ErrInvalid, agent)
	}
	policy := stored
	policy.Limits = WithBudgets(stored.Limits, budgets, LocalZone(), isCluster)
	store := func(policy client.Policy) error {
		if reflect.DeepEqual(policy, stored) {
			return nil
		}
		_, err := cl.Policies.Put(ctx, policy)
		return err
	}
	if r.Exact {
		return store(policy)
	}
	assuming := policy
	assuming.Limits = withAssumptions(policy.Limits)
	err = store(assuming)
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Status == http.StatusBadRequest {
		return store(policy) // A node of an earlier release does not know the value.
	}
	return err
}

// withAssumptions makes the limits that runs have created admit calls of unknown cost, unless a user has chosen otherwise.
func withAssumptions(limits []ratelimit.LimitSpec) []ratelimit.LimitSpec {
	limits = slices.Clone(limits)
	for i, l := range limits {
		createdByRun := l.Unit == ratelimit.Money && (periods[l.Name] != "" || IsRate(l.Name) || l.Name == ceilingName)
		if createdByRun && l.UnknownCost == "" {
			limits[i].UnknownCost = ratelimit.UnknownCostAssume
		}
	}
	return limits
}

// WithBudgets returns limits with one limit for each budget that outlasts the run, which has the name of its period.
//
// A strict limit does not refill while its node is stopped, as the node of a state is between runs. A rate is therefore strict
// only on a cluster. One node enforces it exactly all the same, and another limit of the agent makes each call hold its bound.
func WithBudgets(limits []ratelimit.LimitSpec, budgets []Budget, zone string, isCluster bool) []ratelimit.LimitSpec {
	limit := func(name, period string, capacity ratelimit.Quantity) ratelimit.LimitSpec {
		l := ratelimit.LimitSpec{Name: name, Unit: ratelimit.Money, Capacity: capacity, Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict}}
		if interval, err := time.ParseDuration(period); err == nil {
			l.RefillRate, l.IntervalSeconds = capacity, ratelimit.Decimal(interval.Microseconds())
			if !isCluster && name != ceilingName {
				l.Mode = ""
			}
		} else {
			l.Window = &ratelimit.Window{Unit: ratelimit.CalendarUnit(period), Zone: zone}
		}
		return l
	}
	// An existing ceiling keeps its terms, on which concurrent runs rely.
	ceiling := limit(ceilingName, "1h", ratelimit.WholeQuantity(maxBudget))
	limits = slices.Clone(limits)
	if at := slices.IndexFunc(limits, func(l ratelimit.LimitSpec) bool { return l.Name == ceilingName }); at >= 0 {
		ceiling.UnknownCost = limits[at].UnknownCost
		limits = slices.Delete(limits, at, at+1)
	}
	for _, b := range budgets {
		at := slices.IndexFunc(limits, func(l ratelimit.LimitSpec) bool { return l.Name == b.Period && l.Unit == ratelimit.Money })
		switch {
		case b.Removed && at >= 0:
			limits = slices.Delete(limits, at, at+1)
		case b.Removed || b.Period == PerRun:
		case at >= 0 && IsRate(b.Period):
			unknownCost := limits[at].UnknownCost
			limits[at] = limit(b.Period, b.Period, ratelimit.Quantity(b.Amount))
			limits[at].UnknownCost = unknownCost
		case at >= 0: // The window keeps its zone, because another zone would begin a new period.
			limits[at].Capacity, limits[at].Mode = ratelimit.Quantity(b.Amount), ratelimit.ModeStrict
		default:
			limits = append(limits, limit(b.Period, b.Period, ratelimit.Quantity(b.Amount)))
		}
	}
	caps := func(l ratelimit.LimitSpec) bool { return l.Unit == ratelimit.Money && l.Mode == ratelimit.ModeStrict }
	if !slices.ContainsFunc(limits, caps) {
		limits = append(limits, ceiling)
	}
	return limits
}

// LocalZone returns the IANA name of the user's time zone. If the system tells no such name, as Windows does not, it returns the
// zone with the present offset in whole hours, or "" for UTC.
func LocalZone() string {
	name, set := os.LookupEnv("TZ")
	if !set {
		name, _ = os.Readlink("/etc/localtime") // Without the link, the name is empty.
	}
	if _, after, found := strings.Cut(name, "zoneinfo/"); found {
		name = after
	}
	name = strings.TrimPrefix(name, ":")
	if _, err := time.LoadLocation(name); err == nil && name != "" && name != "Local" {
		return name
	}
	_, offset := time.Now().Zone()
	if hours := offset / 3600; hours != 0 {
		return fmt.Sprintf("Etc/GMT%+d", -hours) // These names have the opposite sign.
	}
	return ""
}

// ErrInvalid is the kind of errors in the options of a run.
var ErrInvalid = errors.New("cannot run")
