package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/ratelimit"
)

func (c *cli) budgetBalanceCommand() *cobra.Command {
	var o client.BalanceOptions
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "balance AGENT|TEAM",
		Short: "Show the lines that add up to a prepaid balance",
		Long: `Show the starting credit, the top-ups, the use, and the open and expired
reservations that add up to a prepaid balance. Then list each top-up and each
expired reservation, the newest first.`,
		Example: `  clawd budget balance customer:42`,
		Args:    cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			b, err := cl.Budgets.Balance(ctx, args[0], o)
			if err != nil {
				return err
			}
			return c.show(b, func(io.Writer) error { return c.showBalance(&b) })
		}),
	})
	f := cmd.Flags()
	f.StringVar(&o.Name, "name", "", "name of the `limit`, if the agent or team has several prepaid balances")
	f.StringVar(&o.Scope, "scope", "", "agent or group, if an agent has the name of a team")
	f.StringVar(&o.After, "after", "", "continue the list of entries at this `position`")
	f.IntVar(&o.Limit, "limit", 100, "maximum number of entries, up to 1000")
	return cmd
}

func (c *cli) showBalance(b *client.Balance) error {
	lines := newTable("line", "amount")
	lines.add(text("  starting credit"), num(b.Text(b.StartingCredit)))
	lines.add(text("+ top-ups"), num(b.Text(b.ToppedUp)))
	lines.add(text("- used by calls"), num(b.Text(b.Used)))
	lines.add(text("- open reservations"), num(b.Text(b.Reserved)))
	lines.add(text("- expired reservations"), num(b.Text(b.Expired)))
	lines.add(text("= left"), num(b.Text(b.Left)))
	if err := c.showTable(lines); err != nil || len(b.Entries) == 0 {
		return err
	}
	c.printf("")
	if err := c.showPage(b, entryTable(b), b.Next); err != nil {
		return err
	}
	isReturnable := func(e client.BalanceEntry) bool { return e.Kind == wire.EntryExpired && e.ReturnedAt == 0 }
	if i := slices.IndexFunc(b.Entries, isReturnable); i >= 0 {
		command := shell.Command("clawd budget return", b.Entries[i].Agent, b.Entries[i].ID)
		fmt.Fprintf(c.stderr, "to give an expired reservation back: %s\n", printable(command))
	}
	return nil
}

func entryTable(b *client.Balance) *table {
	t := newTable("time", "entry", "id", "amount")
	for _, e := range b.Entries {
		kind, amount := "top-up", b.Text(e.Amount)
		if e.Kind == wire.EntryExpired {
			kind, amount = "expired reservation", "-"+amount
		}
		if e.Agent != "" && b.Scope == ratelimit.ScopeGroup {
			kind += " of " + e.Agent
		}
		if e.ReturnedAt != 0 {
			kind += ", returned"
		}
		t.add(text(minuteText(e.At)), text(kind), text(cmp.Or(e.ID, "-")), num(amount))
	}
	return t
}

func (c *cli) budgetReturnCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "return AGENT RESERVATION",
		Short: "Give back what an expired reservation has cost a prepaid balance",
		Long: `Give back what an expired reservation has cost beyond its reported usage.
'clawd budget balance' lists these reservations. Repeating the command changes
nothing. If the call is settled later, it costs its real usage.`,
		Args: cobra.ExactArgs(2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			done, err := cl.Budgets.Return(ctx, args[0], args[1])
			if err != nil {
				return err
			}
			verb := "returned"
			if done.Repeated {
				verb = "already returned"
			}
			return c.show(done, func(w io.Writer) error {
				for _, a := range done.Amounts {
					if _, err := fmt.Fprintf(w, "%s  %s  %s\n", verb, printable(a.Owner), a.Text()); err != nil {
						return err
					}
				}
				return nil
			})
		}),
	})
}
