package terms

import (
	"context"
	"errors"
	"strings"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/plaintext"
	"github.com/openclaw/clawd/rating"
)

// The budget of a run cannot be a limit of its agent, because concurrent runs have different amounts. It is a prepaid balance with an
// owner of its own, AGENT@SESSION, and each call holds its money there as well. Nothing is billed to that owner. The node of the
// state keeps these balances even if a cluster has the agent, because the key of a run may lack the right to write policies.

// MaxOwnerPrefix leaves room in the name of an owner for the longest session.
const MaxOwnerPrefix = 60

// OwnerName joins the parts of the name of a budget's owner, and shortens a long agent.
func OwnerName(agent, separator, suffix string) string {
	return plaintext.Cut(agent, MaxOwnerPrefix) + separator + suffix
}

// BelongsTo reports whether a budget is that of an agent or of its run, and not of a run around it.
func (s BudgetState) BelongsTo(agent string) bool {
	short := plaintext.Cut(agent, MaxOwnerPrefix)
	return s.Owner == agent || strings.HasPrefix(s.Owner, short+"@") || strings.HasSuffix(s.Owner, "/"+short)
}

// SessionOfOwner returns the session whose budget a policy has, or "" if the policy is no budget of a run.
func SessionOfOwner(p *client.Policy) string {
	at := strings.LastIndexByte(p.Name, '@')
	if at < 0 || len(p.Limits) != 1 || p.Limits[0].Name != PerRun || !p.Limits[0].Prepaid {
		return ""
	}
	return p.Name[at+1:]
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
		case b.Name == PerRun && strings.HasPrefix(b.Owner, OwnerName(agent, "@", "")):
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

// HoldMoney asks the node for a hold of an amount. A hold of 0 passes even if the budget is spent.
func HoldMoney(ctx context.Context, cl *client.Client, owner string, amount rating.Nano, ttl *int64) (client.HoldDecision, error) {
	request := client.HoldRequest{Tokens: new(int64(1)), Amounts: client.AmountOf(amount), TTLSeconds: ttl}
	if amount == 0 {
		request = client.HoldRequest{Call: &client.ModelCall{Free: true, NoOutput: true, InputTokens: 1}, TTLSeconds: ttl}
	}
	return cl.Holds.Create(ctx, owner, request)
}

// SettleMoney ends a hold of HoldMoney with what its call has used.
func SettleMoney(ctx context.Context, cl *client.Client, id string, amount rating.Nano, tokens int64) error {
	_, err := cl.Holds.SettleWith(ctx, id, client.Settlement{Tokens: &tokens, Amounts: &client.SettleAmounts{Money: &amount}})
	return err
}

// IncludesSession reports whether a session is that of a run, or of a run inside it.
func IncludesSession(outer, session string) bool {
	return session == outer || strings.HasPrefix(session, outer+".")
}
