package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Standing is the state of a limit of money.
type Standing struct {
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

func (s Standing) refills() bool { return isRate(s.Period) }

func (s Standing) left() rating.Nano { return max(s.Amount-s.Spent, 0) }

func (s Standing) available() rating.Nano { return max(s.Amount-s.Spent-s.Held, 0) }

// money formats an amount of the limit, in which smallestBudget counts as nothing.
func (s Standing) money(amount rating.Nano) string {
	if amount == smallestBudget {
		amount = 0
	}
	return formatMoney(amount, s.Currency)
}

// during returns the words for the current period, with a space before them.
func (s Standing) during() string {
	switch {
	case s.Period == PerRun:
		return " in this run"
	case s.refills():
		return " per " + s.Period
	case periods[s.Period] != "":
		return " " + periods[s.Period]
	}
	return ""
}

func (s Standing) title() string {
	if s.Period == PerRun {
		return "the budget of this run"
	}
	return "the budget of " + s.Owner + s.during()
}

// topUp returns the remedy for a spent budget. flags select the node.
func (s Standing) topUp(flags string) string {
	if s.Period != PerRun {
		flags = " --name " + s.Name + flags
	}
	return fmt.Sprintf("to go on, run this in another terminal: clawd budget top-up %s 1%s", shellWord(s.Owner), flags)
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// shellWord quotes a text for a POSIX shell, if that is necessary.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// nearestOf returns the limit with the least money left. A limit that refills counts only if there is no other.
func nearestOf(all []Standing) (nearest Standing, found bool) {
	if lasting := slices.DeleteFunc(slices.Clone(all), Standing.refills); len(lasting) > 0 {
		all = lasting
	}
	if len(all) == 0 {
		return Standing{}, false
	}
	return slices.MinFunc(all, func(a, b Standing) int { return cmp.Compare(a.left(), b.left()) }), true
}

// readStandings returns the limits of money that all calls of an agent must pass.
func readStandings(ctx context.Context, cl *client.Client, agent string) ([]Standing, error) {
	state, err := cl.Agents.Get(ctx, agent)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return nil, err
	}
	// Only this list tells what open calls hold. Earlier releases do not have it.
	budgets, _ := cl.Budgets.List(ctx, client.BudgetOptions{Agent: agent, Unit: "money"})
	var all []Standing
	for _, l := range state.Limits {
		if l.Unit != ratelimit.Money || l.Shadow || l.Name == ceilingName || len(l.Models) > 0 {
			continue
		}
		s := Standing{Owner: agent, Policy: l.Policy, Name: l.Name, Currency: l.Currency}
		s.Amount, s.Spent = rating.Nano(l.Limit), rating.Nano(l.Limit-l.Remaining)
		if periods[l.Period] != "" {
			s.Period = l.Period
		} else if l.Name == PerRun || isRate(l.Name) {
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
func (s *Standing) complete(b *client.Budget) {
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
func (s *Standing) countFromStart(ctx context.Context, cl *client.Client) {
	if s.ToppedUp == 0 {
		return
	}
	if p, err := cl.Policies.Get(ctx, s.Owner); err == nil && sessionOfOwner(&p) != "" { // What is left is right in any case.
		total := rating.Nano(p.Limits[0].Capacity) + s.ToppedUp
		s.Spent += total - s.Amount
		s.Amount = total
	}
}

// runStandings returns the budgets of a run and of the runs around it.
func (k *keeper) runStandings(ctx context.Context, r *run) ([]Standing, error) {
	var all []Standing
	for _, owner := range r.owners {
		some, err := readStandings(ctx, k.state.Client, owner)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// standings returns all limits of money that the calls of a run must pass.
func (k *keeper) standings(ctx context.Context, r *run) ([]Standing, error) {
	own, ownErr := k.runStandings(ctx, r)
	ofAgent, err := readStandings(ctx, k.node.Client, k.root.Agent)
	return append(own, ofAgent...), errors.Join(ownErr, err)
}
