package launch

import (
	"context"
	"errors"
	"slices"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/plaintext"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/ratelimit"
)

// openRunBudget stores the budget per run, if r has one.
func (k *keeper) openRunBudget(ctx context.Context, r *run) error {
	at := slices.IndexFunc(r.Budgets, func(b terms.Budget) bool { return b.Period == terms.PerRun })
	if at < 0 {
		return nil
	}
	if err := k.openState(ctx); err != nil {
		return err
	}
	owner := terms.OwnerName(r.Agent, "@", r.session)
	balance := ratelimit.LimitSpec{
		Name: terms.PerRun, Unit: ratelimit.Money, Capacity: ratelimit.Quantity(r.Budgets[at].Amount), Prepaid: true,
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
	owner := terms.OwnerName(k.root.Agent, "/", plaintext.Cut(r.Agent, terms.MaxOwnerPrefix))
	return k.state.Exclusively(func() error {
		policy, err := k.state.Client.Policies.Get(ctx, owner)
		isNew := errors.Is(err, client.ErrNotFound)
		switch lasts := slices.ContainsFunc(r.Budgets, terms.Budget.OutlastsRun); {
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
		policy.Limits = terms.WithBudgets(policy.Limits, r.terms().StoredBudgets(), terms.LocalZone(), false)
		_, err = k.state.Client.Policies.Put(ctx, policy)
		return err
	})
}

// runStandings returns the budgets of a run and of the runs around it.
func (k *keeper) runStandings(ctx context.Context, r *run) ([]terms.Standing, error) {
	var all []terms.Standing
	for _, owner := range r.owners {
		some, err := terms.ReadStandings(ctx, k.state.Client, owner)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// standings returns all limits of money that the calls of a run must pass.
func (k *keeper) standings(ctx context.Context, r *run) ([]terms.Standing, error) {
	own, ownErr := k.runStandings(ctx, r)
	ofAgent, err := terms.ReadStandings(ctx, k.node.Client, k.root.Agent)
	return append(own, ofAgent...), errors.Join(ownErr, err)
}
