package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/rating"
)

func (c *cli) usageCommand() *cobra.Command {
	var from, to, by string
	var o client.StatementOptions
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "usage [AGENT]",
		Short: "Show what agents and teams have spent on models",
		Example: `  clawd usage bot
  clawd usage bot --from 2026-01-01 --to 2026-01-31 --group-by model
  clawd usage bot --session run-17 --group-by tag
  clawd usage --group-by tag --zone Asia/Tokyo
  clawd usage --group-by team,provider -o csv
  clawd usage --team research --group-by provider`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if c.addr == runAddr && o.Zone == "" {
				o.Zone = terms.Zone(ctx, cl, append(args, "")[0])
			}
			for _, day := range []struct {
				flag, text string
				to         *time.Time
			}{{"from", from, &o.From}, {"to", to, &o.To}} {
				if day.text == "" {
					continue
				}
				t, err := literal.Day(namedDay(day.text, o.Zone))
				if err != nil {
					return usagef("--%s is %q: %w", day.flag, day.text, err)
				}
				*day.to = t
			}
			if o.Session != "" && o.From.IsZero() && o.PeriodStart.IsZero() { // A run can span the end of a month.
				o.From = cmp.Or(o.To, time.Now().UTC()).AddDate(0, 0, -sessionDays)
			}
			by = strings.ReplaceAll(by, " ", "")
			o.GroupBy = by
			if len(args) == 0 {
				return c.showTenantStatement(ctx, cl, o)
			}
			s, err := cl.Usage.Statement(ctx, args[0], o)
			if errors.Is(err, client.ErrForbidden) && isTeam(ctx, cl, args[0]) { // The key is that of the team's lead.
				o.Team = args[0]
				return c.showTenantStatement(ctx, cl, o)
			}
			if err != nil {
				return err
			}
			if remedy := notAgents[s.Agent]; len(s.Items) == 0 && remedy != "" {
				fmt.Fprintf(c.stderr, "note: %q is read as the name of an agent; %s\n", s.Agent, remedy)
			}
			if len(s.Items) == 0 && o.Team == "" && isTeam(ctx, cl, s.Agent) {
				o.Team = s.Agent
				return c.showTenantStatement(ctx, cl, o)
			}
			return c.showStatement(s, &s, o, printable(s.Agent))
		}),
	})
	output := cmd.Flags().Lookup("output")
	output.Value, output.Usage = statementFormat{&c.format}, "output format: table, json (one document) or csv"
	cmd.Flags().StringVar(&from, "from", "", "first day: a date, today or yesterday (default: the first of the month)")
	cmd.Flags().StringVar(&to, "to", "", "last day, included (default: today)")
	cmd.Flags().Func("period-start", "`time` at which a budget's period begins, instead of --from", instantInto(&o.PeriodStart))
	cmd.Flags().Func("period-end", "`time` at which it ends, excluded", instantInto(&o.PeriodEnd))
	cmd.Flags().StringVar(&by, "group-by", "",
		"team, provider, model, day, session, tag, or without AGENT also agent; or two, as in day,model")
	cmd.Flags().StringVar(&o.Team, "team", "", "show only the usage that occurred in this `team`, or in one below it")
	cmd.Flags().StringVar(&o.Provider, "provider", "", "show only the models of this `provider`, such as openai")
	cmd.Flags().StringVar(&o.Session, "session", "", "show only the usage of this `session`, such as one run (default range: the last 31 days)")
	cmd.Flags().StringVar(&o.Zone, "zone", "", "time zone of the days, such as Europe/Berlin (default: UTC, or the zone of a budget of clawd run)")
	cmd.AddCommand(c.usageImportCommand(), c.usageVoidCommand(), c.usageAmendCommand(), c.usageClosingCommand(), c.usageDetailsCommand(),
		c.usageAgesCommand())
	return cmd
}

// sessionDays is how far the statement of a session reaches back by default.
const sessionDays = 31

func instantInto(t *time.Time) func(string) error {
	return func(text string) (err error) {
		*t, err = literal.Instant(text)
		return err
	}
}

// isTeam reports whether a name is that of a team. With a key that may not read teams, no name is.
func isTeam(ctx context.Context, cl *client.Client, name string) bool {
	_, err := cl.Teams.Get(ctx, name)
	return err == nil
}

func isLead(ctx context.Context, cl *client.Client) bool {
	who, err := cl.Keys.WhoAmI(ctx)
	return err == nil && who.Lead
}

func (c *cli) showTenantStatement(ctx context.Context, cl *client.Client, o client.StatementOptions) error {
	s, err := cl.Usage.WholeTenant(ctx, o)
	if err != nil {
		return err
	}
	whose := "tenant " + printable(s.Tenant)
	if o.Team != "" {
		whose = "team " + printable(o.Team)
		if len(s.Items) == 0 && !isTeam(ctx, cl, o.Team) {
			fmt.Fprintf(c.stderr, "note: there is no team %q; clawd team list shows the teams\n", o.Team)
		}
	}
	if o.Team == "" && isLead(ctx, cl) {
		whose = "your team"
	}
	o.GroupBy = cmp.Or(o.GroupBy, "agent")
	return c.showStatement(s, &client.Statement{
		From: s.From, To: s.To, Currency: s.Currency, Total: s.Total, Items: s.Items,
		Unpriced: s.Unpriced, Approximate: s.Approximate, Excessive: s.Excessive, Estimated: s.Estimated, KeptFrom: s.KeptFrom,
	}, o, whose)
}

// formatCSV is a format that only statements have.
const formatCSV format = "csv"

// statementFormat is the value of -o for statements.
type statementFormat struct{ *format }

// Set also accepts csv.
func (f statementFormat) Set(s string) error {
	if format(s) == formatCSV {
		*f.format = formatCSV
	} else if f.format.Set(s) != nil {
		return errors.New("want table, json or csv")
	}
	return nil
}

// showStatement prints a statement, and what its total lacks. document is its JSON form.
func (c *cli) showStatement(document any, s *client.Statement, o client.StatementOptions, whose string) error {
	if o.Session != "" {
		whose = "session " + printable(o.Session) + " of " + whose
	}
	by := o.GroupBy
	dimensions := strings.Split(by, ",")
	if len(dimensions) == 2 { // pages of agents are sorted one by one
		slices.SortStableFunc(s.Items, func(a, b client.StatementItem) int {
			return cmp.Compare(a.Dimension(dimensions[0]), b.Dimension(dimensions[0]))
		})
	} else if by == "" || by == "day" || by == "model" {
		dimensions = []string{"day", "model"}
	}
	lacks := ""
	if s.Unpriced {
		lacks += "the total lacks usage that has no price: --group-by model shows the models; clawd price set --from prices past usage\n"
	}
	if s.Estimated > 0 {
		lacks += fmt.Sprintf("%s %s of the total are estimated: --group-by model shows the models\n", s.Estimated, s.Currency)
	}
	if s.Excessive {
		lacks += "an amount is above 1,000,000,000, so a report must be wrong: the row says \"excessive\", and clawd usage void takes an event back\n"
	}
	if s.KeptFrom != "" {
		lacks += "the total lacks any usage before " + s.KeptFrom + ", which is deleted: see clawd usage ages\n"
	}
	if s.Approximate {
		lacks += "some usage has no details: it counts on its UTC day, without session and tag\n"
	}
	return c.show(document, func(w io.Writer) error {
		if c.format == formatCSV {
			fmt.Fprint(c.stderr, lacks)
			if o.Team == "" && o.Provider == "" && o.Session == "" {
				return s.WriteCSV(w, by)
			}
			if by == "" {
				return s.WriteTable(w, dimensions)
			}
			return s.WriteTable(w, strings.Split(by, ","))
		}
		if err := c.showTable(itemTable(s.Items, dimensions)); err != nil {
			return err
		}
		_, err := fmt.Fprintf(w, "\n%s from %s to %s: %s %s\n%s", whose, s.From, s.To, s.Total, s.Currency, lacks)
		return err
	})
}

func itemTable(items []client.StatementItem, dimensions []string) *table {
	header := slices.Concat(dimensions, []string{"requests", "input", "cached", "output", "reasoning"})
	hasUnits := slices.ContainsFunc(items, func(it client.StatementItem) bool { return rating.CountsUnits(it.Model) })
	if hasUnits {
		header = append(header, "units")
	}
	t := newTable(append(header, "amount")...)
	for i := range items {
		it := &items[i]
		amount := "no price"
		if it.Amount != nil {
			amount = it.Amount.String()
		}
		switch {
		case it.Excessive:
			amount = "excessive"
		case it.Incomplete:
			amount = "at least " + amount
		}
		var about []cell
		for _, name := range dimensions {
			about = append(about, text(cmp.Or(it.Dimension(name), "-")))
		}
		for _, n := range []uint64{it.Requests, it.InputTokens, it.CachedInputTokens, it.OutputTokens, it.ReasoningTokens} {
			about = append(about, num(utoa(n)))
		}
		switch {
		case rating.CountsUnits(it.Model):
			about = append(about, num(utoa(it.Count())))
		case hasUnits:
			about = append(about, num("-"))
		}
		t.add(append(about, num(amount))...)
	}
	return t
}

// namedDay returns the date of today or yesterday in a zone. It returns any other text unchanged.
func namedDay(text, zone string) string {
	back := slices.Index([]string{"today", "yesterday"}, text)
	if back < 0 {
		return text
	}
	location, err := time.LoadLocation(zone)
	if err != nil {
		location = time.UTC // The node rejects the zone.
	}
	return time.Now().In(location).AddDate(0, 0, -back).Format(time.DateOnly)
}
