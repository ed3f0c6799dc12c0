package launch

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/sidecar"
)

// An agent with a plan and no budget may pay nothing to the plan's provider. No limit stores that
// zero, because a limit would also deny other providers, and would outlast a later budget.

// planProviders returns the providers whose subscription a program can use.
func planProviders(program string) []string {
	switch adapter.CommandOf(program) {
	case "claude":
		return []string{"anthropic"}
	case "codex":
		return []string{"openai"}
	}
	return []string{"anthropic", "openai"}
}

// PlanOnlyNotice says what a plan without a budget limits.
func PlanOnlyNotice(agent, program string) string {
	return fmt.Sprintf("%s has a plan and no budget, so paid calls to %s are denied, and other providers are not limited: "+
		"to limit all of them, add --budget 5/day or --budget 0/day", agent, strings.Join(planProviders(program), " and "))
}

// hasOnlyPlan asks the node each time, because a new budget also applies to open runs.
func (k *keeper) hasOnlyPlan(ctx context.Context, r *run) (bool, error) {
	isStated := func(b terms.Budget) bool { return !b.Removed }
	if r.Plan == 0 || slices.ContainsFunc(r.Budgets, isStated) {
		return false, nil
	}
	t := terms.Terms{Agent: r.Agent, OnCluster: k.Cluster != nil}
	cl := k.node.Client
	if r.parent != nil {
		inheritsPlan := r.Agent == k.root.Agent || k.shelf.Share(r.Agent, 0) == 0
		if inheritsPlan {
			return false, nil
		}
		t.OnCluster = false
		cl = k.state.Client
	}
	hasBudget, err := t.HasBudget(ctx, cl)
	return !hasBudget, err
}

// holdBeyondPlan asks for the money of a call that the plan may not cover.
func (a *account) holdBeyondPlan(ctx context.Context, c *call, h *sidecar.Hold) (*sidecar.Denial, error) {
	// The share also applies to the login of another agent, unless that agent has a budget.
	usesShare := c.login.MayHavePlan && len(c.run.owners) == 0
	for r := c.run; r != nil; r = r.parent {
		if !usesShare && !slices.Contains(planProviders(r.program.Name), h.Call.Provider) {
			continue
		}
		hasOnlyPlan, err := a.keeper.hasOnlyPlan(ctx, r)
		if err != nil {
			return nil, err
		}
		if hasOnlyPlan {
			return a.holdIfFree(ctx, c, h, r.Agent)
		}
	}
	return a.holdMoney(ctx, c, h)
}

// holdIfFree admits a call only if its price is zero.
func (a *account) holdIfFree(ctx context.Context, c *call, h *sidecar.Hold, agent string) (*sidecar.Denial, error) {
	h.Call.MaxMoney = ratelimit.Quantity(terms.SmallestBudget)
	denial, err := a.holdForAgent(ctx, c, h)
	if denial != nil && denial.ByMaxMoney {
		denial.Message = agent + " has a plan and no budget for paid calls: to allow them, add --budget 5/day to clawd cap or clawd run"
		denial.Wait = 0
	}
	return denial, err
}
