package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/ratelimit"
)

func (c *cli) teamListCommand() *cobra.Command {
	return listCommand(c, "List teams with this month's spending and their budgets",
		func(cl *client.Client) func(context.Context, client.ListOptions) (client.TeamList, error) {
			return cl.Teams.List
		},
		func(l client.TeamList) (*table, string) {
			t := newTable("team", "members", "this month", "budget", "left", "forecast")
			for i := range l.Teams {
				team := &l.Teams[i]
				t.add(append([]cell{text(team.Name), num(strconv.Itoa(team.MemberCount))}, spenderCells(&team.Spender, team.Currency)...)...)
			}
			return t, l.Next
		})
}

// spenderCells returns the spending, and the state of the budget that is nearest to its end.
func spenderCells(s *wire.Spender, currency string) []cell {
	spent := num(spentText(s, currency))
	if len(s.Budgets) == 0 {
		return []cell{spent, num("-"), num("-"), text("-")}
	}
	b := &s.Budgets[0]
	for i := range s.Budgets {
		if s.Budgets[i].UsedFraction > b.UsedFraction {
			b = &s.Budgets[i]
		}
	}
	left := num(b.Text(b.Left))
	if b.Exhausted {
		left.colour = red
	}
	size := b.Text(b.Limit) + "/" + b.Period
	if b.Period == wire.PeriodNone {
		size = b.Text(b.Limit) + " prepaid"
	} else if b.ToppedUp != "" {
		size = fmt.Sprintf("%s/%s + %s once", b.TextWithout(b.Limit, b.ToppedUp), b.Period, b.Text(b.ToppedUp))
	}
	return []cell{spent, num(size), left, forecastCell(b)}
}

func spentText(s *wire.Spender, currency string) string {
	spent := ratelimit.Money.Text(int64(s.Spent), currency)
	if s.Incomplete {
		return "at least " + spent
	}
	return spent
}

func (c *cli) teamShowCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "show TEAM",
		Short: "Show the budget of a team, its members, and what each has spent this month",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			team, err := cl.Teams.Get(ctx, args[0])
			if err != nil {
				return err
			}
			return c.show(team, func(w io.Writer) error { return c.writeTeam(w, &team) })
		}),
	})
}

func (c *cli) writeTeam(w io.Writer, team *client.Team) error {
	fact := func(name, value string) { fmt.Fprintf(w, "%-10s  %s\n", name, value) }
	fact("team", printable(team.Name))
	if team.Parent != "" {
		fact("below", printable(team.Parent))
	}
	fact("this month", spentText(&team.Spender, team.Currency))
	for i := range team.Budgets {
		b := &team.Budgets[i]
		fact("budget", fmt.Sprintf("%s of %s left, %s; %s", b.Text(b.Left), b.Text(b.Limit), periodText(b), forecastCell(b).text))
		if b.ToppedUp != "" && b.Period != wire.PeriodNone {
			fact("top-up", fmt.Sprintf("%s of that budget is for this %s only", b.Text(b.ToppedUp), b.Period))
		}
	}
	if len(team.Budgets) == 0 {
		fact("budget", "none")
	}
	fact("models", printable(cmp.Or(strings.Join(team.Models, ", "), "all")))
	for i := range team.Members {
		if m := &team.Members[i]; m.SpentOutside > 0 {
			fact("note", fmt.Sprintf("%s has spent another %s this month, while it was not below %s", printable(m.Name),
				spentText(&wire.Spender{Spent: m.SpentOutside}, team.Currency), printable(team.Name)))
		}
	}
	fmt.Fprintln(w)
	if len(team.Members) == 0 {
		_, err := fmt.Fprintf(w, "The team has no members. Add one with: %s\n", shell.Command("clawd team add", team.Name, "NAME"))
		return err
	}
	t := newTable("member", "keys", "this month", "own budget", "left", "forecast", "own models")
	for i := range team.Members {
		m := &team.Members[i]
		name, keys := text(m.Name), num(strconv.Itoa(m.Keys))
		switch m.Kind {
		case wire.MemberFormer:
			name, keys = tinted(m.Name+" (has left)", faint), num("-")
		case wire.MemberTeam:
			name, keys = text(m.Name+" (team)"), num("-")
		}
		if m.RemovalAt != 0 {
			name = tinted(m.Name+" ("+suspensionText(m.RemovalAt)+")", red)
		}
		row := append([]cell{name, keys}, spenderCells(&m.Spender, team.Currency)...)
		t.add(append(row, text(cmp.Or(strings.Join(m.Models, ", "), "-")))...)
	}
	return c.showTable(t)
}
