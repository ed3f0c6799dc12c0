package launch

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// The budget of a run cannot be a limit of its agent, because concurrent runs have different amounts. It is a prepaid balance with an
// owner of its own, AGENT@SESSION, and each call holds its money there as well. Nothing is billed to that owner. The node of the
// state keeps these balances even if a cluster has the agent, because the key of a run may lack the right to write policies.

// maxOwnerPrefix leaves room in the name of an owner for the longest session.
const maxOwnerPrefix = 60

func ownerName(agent, separator, suffix string) string {
	return cutText(agent, maxOwnerPrefix) + separator + suffix
}

// sessionOfOwner returns the session whose budget a policy has, or "" if the policy is no budget of a run.
func sessionOfOwner(p *client.Policy) string {
	at := strings.LastIndexByte(p.Name, '@')
	if at < 0 || len(p.Limits) != 1 || p.Limits[0].Name != PerRun || !p.Limits[0].Prepaid {
		return ""
	}
	return p.Name[at+1:]
}

// openRunBudget stores the budget per run, if r has one.
func (k *keeper) openRunBudget(ctx context.Context, r *run) error {
	at := slices.IndexFunc(r.Budgets, func(b Budget) bool { return b.Period == PerRun })
	if at < 0 {
		return nil
	}
	if err := k.openState(ctx); err != nil {
		return err
	}
	owner := ownerName(r.Agent, "@", r.session)
	balance := ratelimit.LimitSpec{
		Name: PerRun, Unit: ratelimit.Money, Capacity: ratelimit.Quantity(r.Budgets[at].Amount), Prepaid: true,
		Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict},
	}
	r.owners = append(r.owners, owner)
	_, err := k.state.Client.Policies.Put(ctx, client.Policy{Name: owner, Durability: ratelimit.Sync, Limits: []ratelimit.LimitSpec{balance}})
	return err
}

// openNestedBudgets stores the other budgets of a nested run under the owner OUTER/INNER. They outlast the run as those of an agent
// do, and cannot change a budget that the user has set outside.
func (k *keeper) openNestedBudgets(ctx context.Context, r *run) error {
	if err := k.openState(ctx); err != nil {
		return err
	}
	owner := ownerName(k.root.Agent, "/", cutText(r.Agent, maxOwnerPrefix))
	return k.state.exclusively(func() error {
		policy, err := k.state.Client.Policies.Get(ctx, owner)
		isNew := errors.Is(err, client.ErrNotFound)
		switch lasts := slices.ContainsFunc(r.Budgets, Budget.outlastsRun); {
		case isNew && !lasts:
			return nil
		case isNew:
			policy = client.Policy{Name: owner, Durability: ratelimit.Sync}
		case err != nil:
			return err
		}
		if !slices.Contains(r.owners, owner) {
			r.owners = append(r.owners, owner)
		}
		policy.Limits = withBudgets(policy.Limits, r.storedBudgets(), localZone(), false)
		_, err = k.state.Client.Policies.Put(ctx, policy)
		return err
	})
}

// removeRunBudgets removes the budgets of a run and of the runs inside it.
func (s *State) removeRunBudgets(ctx context.Context, session string) error {
	for p, err := range s.Client.Policies.All(ctx) {
		if err != nil {
			return err
		}
		if !includesSession(session, sessionOfOwner(&p)) {
			continue
		}
		for _, remove := range []func(context.Context, string) error{s.Client.Agents.Delete, s.Client.Policies.Delete} {
			if err := remove(ctx, p.Name); err != nil && !errors.Is(err, client.ErrNotFound) {
				return err
			}
		}
	}
	return nil
}

// OwnerToTopUp returns the owner of the budget that a user means by the name of an agent: the one open run of the agent if that has
// the only budget, and otherwise the agent.
func OwnerToTopUp(ctx context.Context, cl *client.Client, agent string) (string, error) {
	var runs []string
	for b, err := range cl.Budgets.All(ctx, client.BudgetOptions{}) {
		switch {
		case err != nil:
			return "", err
		case b.Owner == agent:
			return agent, nil
		case b.Name == PerRun && strings.HasPrefix(b.Owner, ownerName(agent, "@", "")):
			runs = append(runs, b.Owner)
		}
	}
	switch len(runs) {
	case 0:
		return agent, nil
	case 1:
		return runs[0], nil
	}
	return "", errors.New("several runs of the agent have a budget: name one of " + strings.Join(runs, ", "))
}

// holdMoney asks the node for a hold of an amount. A hold of 0 passes even if the budget is spent.
func holdMoney(ctx context.Context, cl *client.Client, owner string, amount rating.Nano, ttl *int64) (client.HoldDecision, error) {
	request := client.HoldRequest{Tokens: new(int64(1)), Amounts: client.AmountOf(amount), TTLSeconds: ttl}
	if amount == 0 {
		request = client.HoldRequest{Call: &client.ModelCall{Free: true, NoOutput: true, InputTokens: 1}, TTLSeconds: ttl}
	}
	return cl.Holds.Create(ctx, owner, request)
}

func settleMoney(ctx context.Context, cl *client.Client, id string, amount rating.Nano) error {
	_, err := cl.Holds.SettleWith(ctx, id, client.Settlement{Amounts: &client.SettleAmounts{Money: &amount}})
	return err
}
