package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
)

func (c *cli) budgetCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:     "budget",
		Aliases: []string{"budgets"},
		Short:   "List, top up and reset the budgets of agents and teams",
	}, c.budgetListCommand(), c.budgetBalanceCommand(), c.budgetTopUpCommand(), c.budgetReturnCommand(),
		c.budgetResetCommand(), c.budgetRecountCommand(), c.budgetRedivideCommand())
}

func (c *cli) budgetListCommand() *cobra.Command {
	var o client.BudgetOptions
	var order string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "list [AGENT|TEAM]",
		Short: "List budgets with used, left, forecast and period",
		Long: `List the budgets of all agents and teams, or those that the calls of one agent
or team have to pass. A budget is a limit with a window, or a prepaid one. The
forecast continues the recent consumption until the period ends.`,
		Example: `  clawd budget list --sort nearest --limit 10
  clawd budget list research-ada`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if o.Nearest = order == "nearest"; !o.Nearest && order != "name" {
				return usagef("--sort must be name or nearest")
			}
			if len(args) > 0 {
				o.Agent = args[0]
			} else if c.memberKey != "" { // With the name, the list includes the budget of the team.
				o.Agent, _ = memberOf(ctx, cl) // the next call reports an error
			}
			page, err := cl.Budgets.List(ctx, o)
			if err != nil {
				return err
			}
			return c.showPage(page, budgetTable(page.Budgets), page.Next)
		}),
	})
	f := cmd.Flags()
	f.StringVar(&order, "sort", "name", "`order` of the budgets: name, or nearest for those nearest to their end first")
	f.StringVar(&o.Policy, "policy", "", "list only the budgets that this `policy` defines")
	f.StringVar(&o.Unit, "unit", "", "list only the budgets with this `unit`, such as money or tokens")
	f.StringVar(&o.After, "after", "", "continue a listing at this `position`")
	f.IntVar(&o.Limit, "limit", 1000, "maximum number of budgets, up to 1000")
	return cmd
}

func budgetTable(budgets []client.Budget) *table {
	t := newTable("owner", "kind", "budget", "used", "of", "left", "period", "forecast")
	for i := range budgets {
		b := new(budgets[i])
		if b.Limit == terms.SmallestBudget.String() {
			b.Limit = "0"
			b.Left = "0"
		}
		kind, name, left := "agent", b.Name, num(b.Text(b.Left))
		if b.Scope == ratelimit.ScopeGroup {
			kind = "team"
		}
		if len(b.Models) > 0 {
			name += " (" + strings.Join(b.Models, ", ") + ")"
		}
		if b.Exhausted {
			left.colour = red
		}
		t.add(text(b.Owner), text(kind), text(name), num(b.Text(b.Used)), num(b.Text(b.Limit)), left, text(periodText(b)), forecastCell(b))
	}
	return t
}

func periodText(b *client.Budget) string {
	if b.Period == wire.PeriodNone {
		return "prepaid"
	}
	return b.Period + " until " + minuteText(b.PeriodEnd)
}

func minuteText(at wire.Time) string {
	return time.UnixMilli(int64(at)).UTC().Format("2006-01-02T15:04Z")
}

func forecastCell(b *client.Budget) cell {
	switch {
	case b.Exhausted:
		return tinted("exhausted", red)
	case b.ExhaustedAt != 0:
		return tinted("runs out "+minuteText(b.ExhaustedAt), yellow)
	case b.Forecast != "":
		return text("will use " + b.Text(b.Forecast))
	}
	return text("-")
}

func (c *cli) budgetTopUpCommand() *cobra.Command {
	var in client.TopUpRequest
	var takeBack bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:     "top-up AGENT|TEAM AMOUNT",
		Aliases: []string{"topup"},
		Short:   "Add an amount to a budget for this period, or to a prepaid balance",
		Long: `Add an amount to the budget of an agent or a team, on all nodes. It ends with
the period; in a prepaid balance it stays. Commands with the same --id add the
amount only once.`,
		Example: `  clawd budget top-up research 50 --id ticket-4711
  clawd budget top-up research-ada 100k --name tokens`,
		Args: cobra.ExactArgs(2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			amount, err := literal.Number(plainAmount(args[1]))
			if err != nil || strings.HasPrefix(amount, "-") {
				return usagef("AMOUNT is %q: want a positive number such as 12.50 or 100k; --take-back subtracts it", args[1])
			}
			if takeBack {
				amount = "-" + amount
			}
			in.Owner, in.Amount = args[0], json.Number(amount)
			if c.addr == runAddr && (in.Name == "" || in.Name == terms.PerRun) {
				if in.Owner, err = terms.OwnerToTopUp(ctx, cl, in.Owner); err != nil {
					return err
				}
			}
			done, err := cl.Budgets.TopUp(ctx, in)
			if err != nil {
				return err
			}
			c.showEffect(done.Effect)
			return c.show(done, func(w io.Writer) error {
				b, verb := &done.Budget, "topped up"
				if done.Repeated {
					verb = "already topped up"
				}
				_, err := fmt.Fprintf(w, "%s  %s  %s, %s of %s left\n", verb, printable(b.Owner), b.Text(done.Amount), b.Text(b.Left), b.Text(b.Limit))
				return err
			})
		}),
	})
	f := cmd.Flags()
	f.StringVar(&in.ID, "id", "", "`name` of this top-up, such as the ID of a payment (default: a random one)")
	f.StringVar(&in.Name, "name", "", "name of the `limit`, if the agent or team has several budgets")
	f.StringVar(&in.Scope, "scope", "", "agent or group, if an agent has the name of a team")
	f.BoolVar(&takeBack, "take-back", false, "subtract the amount, to correct an earlier top-up")
	return cmd
}

func (c *cli) budgetResetCommand() *cobra.Command {
	var reset client.Reset
	cmd := c.changeCommand(&cobra.Command{
		Use:   "reset AGENT|TEAM",
		Short: "Make the budgets of one agent or team forget this period's spending",
		Long: `Make the budgets of one agent or team forget what was spent in their period.
The teams above it, the members of a team and all statements stay as they are.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, t teamChange, args []string) error {
		reset.Owner = args[0]
		done, err := c.makeChange(t.flags, func(dryRun bool) (client.Changed, error) {
			if dryRun {
				return t.client.Policies.Effects(ctx, client.Change{Reset: &reset})
			}
			return t.client.Policies.Change(ctx, client.Change{Reset: &reset})
		})
		if err != nil {
			return err
		}
		return c.showChanged(done, t.flags, "reset  %s", printable(reset.Owner))
	})
	cmd.Flags().StringVar(&reset.Scope, "scope", "", "agent or group, if an agent has the name of a team")
	return cmd
}

func (c *cli) budgetRecountCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "recount",
		Short: "Make all budgets of money count the bill of their period",
		Long: `Add to each daily, weekly and monthly budget of money what it lacks of the bill of
its period, such as imported usage. This also undoes resets.`,
		Args: cobra.NoArgs,
	}, func(ctx context.Context, t teamChange, _ []string) error {
		done, err := c.makeChange(t.flags, func(dryRun bool) (client.Changed, error) {
			if dryRun {
				return t.client.Policies.Effects(ctx, client.Change{Recount: true})
			}
			return t.client.Policies.Change(ctx, client.Change{Recount: true})
		})
		if err != nil {
			return err
		}
		return c.showChanged(done, t.flags, "recounted  %s", counted(len(done.Effects), "budget"))
	})
}

func (c *cli) resetCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "reset AGENT",
		Short: "Make the limits of an agent or a team full again",
		Long: `Make the limits of an agent full again, on all nodes. The limits of its team keep
their spending, and the command says if they still deny the agent. To reset a team,
name the team. Lifetime totals and bills stay.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, t teamChange, args []string) error {
		name := access.Mask(args[0])
		change := client.Change{Reset: &client.Reset{Owner: args[0], Teams: true}}
		effects, err := c.announce(ctx, t.client, change, t.flags, nil)
		if err != nil {
			return err
		}
		if t.flags.dryRun {
			return c.showDryRun(effects)
		}
		if err := t.client.Agents.Reset(ctx, args[0]); err != nil {
			return err
		}
		return c.showResult(map[string]any{"agent": name, "reset": true}, "reset  %s", printable(name))
	})
}

func (c *cli) budgetRedivideCommand() *cobra.Command {
	const risk = "what a lost node has admitted without telling a peer can be spent again"
	var acceptRisk bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "redivide",
		Short: "Free strict budgets that show a balance, but deny calls",
		Long: `Divide the rest of all tenants' strict budgets among the nodes again. All members
must run. Strict budgets deny calls until the members agree. Use the command only
if clawd explain or clawd status recommends it.`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			if !acceptRisk {
				return usagef("add --accept-risk: after a new division, %s", risk)
			}
			done, err := cl.Budgets.Redivide(ctx)
			if err != nil {
				return err
			}
			if done.Pending {
				return c.showResult(done, "the members have not yet agreed on the new division: see clawd status")
			}
			return c.showResult(done, "divided the strict budgets again")
		}),
	})
	cmd.Flags().BoolVar(&acceptRisk, "accept-risk", false, "accept that "+risk)
	return cmd
}
