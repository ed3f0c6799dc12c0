package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/literal"
)

func (c *cli) usageCommand() *cobra.Command {
	var from, to, by, zone string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "usage [AGENT]",
		Short: "Show the model usage of an agent or a whole tenant, and its cost",
		Example: `  clawd usage bot
  clawd usage bot --from 2026-01-01 --to 2026-01-31 --group-by model
  clawd usage --group-by tag --zone Asia/Tokyo`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			o := client.StatementOptions{GroupBy: by, Zone: zone}
			for _, day := range []struct {
				flag, text string
				to         *time.Time
			}{{"from", from, &o.From}, {"to", to, &o.To}} {
				if day.text == "" {
					continue
				}
				t, err := literal.Day(day.text)
				if err != nil {
					return usagef("--%s is %q: %w", day.flag, day.text, err)
				}
				*day.to = t
			}
			if len(args) == 0 {
				s, err := cl.Usage.WholeTenant(ctx, o)
				if err != nil {
					return err
				}
				return c.show(s, func(w io.Writer) error {
					return c.showItems(w, s.Items, by, s.Approximate, s.Unpriced,
						fmt.Sprintf("tenant %s from %s to %s: %s %s", printable(s.Tenant), s.From, s.To, s.Total, s.Currency))
				})
			}
			s, err := cl.Usage.Statement(ctx, args[0], o)
			if err != nil {
				return err
			}
			return c.show(s, func(w io.Writer) error {
				return c.showItems(w, s.Items, by, s.Approximate, s.Unpriced,
					fmt.Sprintf("%s from %s to %s: %s %s", printable(s.Agent), s.From, s.To, s.Total, s.Currency))
			})
		}),
	})
	cmd.Flags().StringVar(&from, "from", "", "first day (default: the first of the month)")
	cmd.Flags().StringVar(&to, "to", "", "last day, included (default: today)")
	cmd.Flags().StringVar(&by, "group-by", "", "group by model, day, session or tag; for a tenant also by agent or parent")
	cmd.Flags().StringVar(&zone, "zone", "", "time zone of the days, such as Europe/Berlin (default: UTC)")
	cmd.AddCommand(c.usageImportCommand(), c.usageVoidCommand(), c.usageAmendCommand(), c.usageClosingCommand(), c.usageDetailsCommand())
	return cmd
}

// showItems prints the items of a statement, grouped by a name or by day and model, and their
// total.
func (c *cli) showItems(w io.Writer, items []client.StatementItem, by string, approximate, unpriced bool, sum string) error {
	named := len(items) > 0 && items[0].Day == "" && items[0].Model == ""
	columns := []string{"requests", "input", "cached", "output", "reasoning", "amount"}
	if named {
		columns = append([]string{cmp.Or(by, "agent")}, columns...)
	} else {
		columns = append([]string{"day", "model"}, columns...)
	}
	t := newTable(columns...)
	for i := range items {
		it := &items[i]
		amount := "no price"
		if it.Amount != nil {
			amount = it.Amount.String()
		}
		if it.Incomplete {
			amount = "at least " + amount
		}
		about := []cell{text(cmp.Or(it.Day, "-")), text(cmp.Or(it.Model, "-"))}
		if named {
			about = []cell{text(cmp.Or(it.Agent, it.Parent, it.Session, it.Tag, "-"))}
		}
		t.add(append(about, num(utoa(it.Count())), num(utoa(it.InputTokens)),
			num(utoa(it.CachedInputTokens)), num(utoa(it.OutputTokens)), num(utoa(it.ReasoningTokens)), num(amount))...)
	}
	if err := c.showTable(t); err != nil {
		return err
	}
	if unpriced {
		sum += "\nthe total lacks usage that has no price: --group-by model shows the models; clawd price set --from prices past usage"
	}
	if approximate {
		sum += "\nsome usage has no details: it counts on its UTC day, without session and tag"
	}
	_, err := fmt.Fprintf(w, "\n%s\n", sum)
	return err
}
