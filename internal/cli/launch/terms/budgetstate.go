package terms

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// BudgetState is the state of a limit of money.
type BudgetState struct {
	// Owner is the agent, the team or the run that has the limit, and Name is the name of the limit in its Policy.
	Owner, Policy, Name string
	// Amount includes ToppedUp. Spent does not include what open calls hold.
	Amount, ToppedUp, Spent, Held rating.Nano
	Currency                      string
	// Period is PerRun, a unit of the calendar, the time of a rate such as 10m, or "" for any other limit.
	Period string
	// Began is when a period of the calendar has begun. Resets is when the limit is full again, or zero if it never is.
	Began, Resets time.Time
}

// Refills reports whether the budget refills steadily.
func (s BudgetState) Refills() bool { return IsRate(s.Period) }

// Left returns the amount that is not spent.
func (s BudgetState) Left() rating.Nano { return max(s.Amount-s.Spent, 0) }

// Available returns the amount that is neither spent nor held.
func (s BudgetState) Available() rating.Nano { return max(s.Amount-s.Spent-s.Held, 0) }

// Money formats an amount of the limit, in which SmallestBudget counts as nothing.
func (s BudgetState) Money(amount rating.Nano) string {
	if amount == SmallestBudget {
		amount = 0
	}
	return FormatMoney(amount, s.Currency)
}

// During returns the words for the current period, with a space before them.
func (s BudgetState) During() string {
	switch {
	case s.Period == PerRun:
		return " in this run"
	case s.Refills():
		return " per " + s.Period
	case periods[s.Period] != "":
		return " " + periods[s.Period]
	}
	return ""
}

// Title names the budget within a sentence.
func (s BudgetState) Title() string {
	if s.Period == PerRun {
		return "the budget of this run"
	}
	return "the budget of " + s.Owner + s.During()
}

// TopUp returns the remedy for a spent budget. flags select the node.
func (s BudgetState) TopUp(flags string) string {
	if s.Period != PerRun {
		flags = " --name " + s.Name + flags
	}
	return "to go on, run this in another terminal: " + shell.Command("clawd budget top-up"+flags, s.Owner, "1")
}

// NearestOf returns the limit with the least money left. A limit that refills counts only if there is no other.
func NearestOf(all []BudgetState) (nearest BudgetState, found bool) {
	if lasting := slices.DeleteFunc(slices.Clone(all), BudgetState.Refills); len(lasting) > 0 {
		all = lasting
	}
	if len(all) == 0 {
		return BudgetState{}, false
	}
	return slices.MinFunc(all, func(a, b BudgetState) int { return cmp.Compare(a.Left(), b.Left()) }), true
}

// ReadBudgetStates returns the limits of money that all calls of an agent must pass.
func ReadBudgetStates(ctx context.Context, cl *client.Client, agent string) ([]BudgetState, error) {
	state, err := cl.Agents.Get(ctx, agent)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return nil, err
	}
	// Only this list tells what open calls hold. A key that may not read it gets the rest.
	budgets, _ := cl.Budgets.List(ctx, client.BudgetOptions{Agent: agent, Unit: "money"})
	var all []BudgetState
	for _, l := range state.Limits {
		if l.Unit != ratelimit.Money || l.Shadow || l.Name == ceilingName || len(l.Models) > 0 {
			continue
		}
		s := BudgetState{Owner: agent, Policy: l.Policy, Name: l.Name, Currency: l.Currency}
		s.Amount, s.Spent = rating.Nano(l.Limit), rating.Nano(l.Limit-l.Remaining)
		if periods[l.Period] != "" {
			s.Period = l.Period
		} else if l.Name == PerRun || IsRate(l.Name) {
			s.Period = l.Name
		}
		if l.ResetMS > 0 && s.Period != PerRun {
			s.Resets = time.Now().Add(time.Duration(l.ResetMS) * time.Millisecond).Round(time.Minute)
		}
		for i := range budgets.Budgets {
			if b := &budgets.Budgets[i]; b.Policy == l.Policy && b.Name == l.Name {
				s.complete(b)
			}
		}
		if s.Period == PerRun {
			s.countFromStart(ctx, cl)
		}
		all = append(all, s)
	}
	return all, nil
}

// complete takes the amounts from the entry in a list of budgets.
func (s *BudgetState) complete(b *client.Budget) {
	amount := func(text string) rating.Nano {
		n, _ := ratelimit.Money.ParseAmount(text) // An absent amount is 0.
		return rating.Nano(n)
	}
	s.Owner = b.Owner
	s.Amount = amount(b.Limit)
	s.ToppedUp = amount(b.ToppedUp)
	s.Held = amount(b.Held)
	s.Spent = amount(b.Used) - s.Held
	if b.PeriodEnd != 0 {
		s.Began, s.Resets = time.UnixMilli(int64(b.PeriodStart)), time.UnixMilli(int64(b.PeriodEnd))
	}
}

// countFromStart corrects the amounts of a run's budget, because the node counts a balance from its last top-up.
func (s *BudgetState) countFromStart(ctx context.Context, cl *client.Client) {
	if s.ToppedUp == 0 {
		return
	}
	if p, err := cl.Policies.Get(ctx, s.Owner); err == nil && SessionOfOwner(&p) != "" { // What is left is right in any case.
		total := rating.Nano(p.Limits[0].Capacity) + s.ToppedUp
		s.Spent += total - s.Amount
		s.Amount = total
	}
}
