package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/hint"
	"github.com/openclaw/clawd/internal/cli/importers"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

func (c *cli) usageImportCommand() *cobra.Command {
	var f inputFlags
	var defaults client.UsageEvent
	var at, kind string
	var dry bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "import FILE",
		Short: "Record the usage events of a file",
		Long: `Record the usage events of a file: JSON Lines or CSV with one event per row, such
as an export of a model gateway, or CloudEvents. - reads standard input. The command
says how it understood the columns.

Each event counts once, however often you import it. To continue after an
interruption, run the command again. Events without an ID get one that follows from
their content.

The usage exports of OpenAI, Anthropic, OpenRouter and Cursor need no flags. The first
two have sums of periods. A sum replaces the one that an earlier import had for the
same period, so import such exports in the order in which you made them.

With --columns cost=NAME, each event is billed at the cost in that column instead of
its price. OpenRouter's costs are read by themselves, for models without your price.`,
		Example: `  clawd usage import usage.jsonl --dry-run
  clawd usage import spend.csv --columns agent=team_id --zone Europe/Berlin`,
		Args: cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if at != "" {
				t, err := literal.Instant(at)
				if err != nil {
					return usagef("--at is %q: %w", at, err)
				}
				defaults.OccurredAt = rating.UnixMS(t.UnixMilli())
			}
			i := &importers.UsageImport{Client: cl, Line: progress.New(c.stderr), Dry: dry}
			if dry {
				if err := prepareDryRun(ctx, i); err != nil {
					fmt.Fprintf(c.stderr, "note: the age and the prices of the events are not checked: %v\n", err)
				}
			}
			return c.importUsage(ctx, i, args[0], tabular.Options{Kind: kind, Encoding: f.encoding}, &f, defaults)
		}),
	})
	s := cmd.Flags()
	s.BoolVar(&dry, "dry-run", false, "only read the file, and check the age and the prices of its events")
	s.StringVar(&defaults.Agent, "agent", "", "agent of events without one")
	s.StringVar(&defaults.Model, "model", "", "model of events without one")
	s.StringVar(&defaults.Cost.Currency, "currency", "", "currency of the column cost, if the file does not state it")
	s.StringVar(&at, "at", "", "time of events without one, such as 2026-01-31T12:00:00Z")
	s.BoolVar(&defaults.Consume, "consume", false, "also take the events from the limits of their agents")
	s.StringVar(&kind, "format", "", "csv or json (default: detected)")
	f.define(s, strings.Join(importers.UsageColumns, ", "))
	return cmd
}

// importUsage imports a file, and prints the report.
func (c *cli) importUsage(ctx context.Context, i *importers.UsageImport, path string, o tabular.Options, f *inputFlags, defaults client.UsageEvent) error {
	instants, err := f.instants()
	if err != nil {
		return err
	}
	if err := f.checkColumns(importers.UsageColumns); err != nil {
		return err
	}
	r, name, closeInput, err := c.openInput(path, i.Line)
	if err != nil {
		return err
	}
	defer func() { _ = closeInput() }() // only read
	table, err := tabular.New(r, o)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	file, err := importers.NewUsageFile(table, importers.UsageFormat{Columns: f.columns, Instants: instants, Defaults: defaults})
	if err != nil {
		return withUsageAdvice(name, err)
	}
	report, err := i.Run(ctx, file)
	i.Line.Clear()
	if err != nil && report.Counted+report.Before == 0 {
		return err
	}
	if err := c.show(&report, func(w io.Writer) error { return printUsageReport(w, name, &report, i.Dry) }); err != nil {
		return err
	}
	if err != nil {
		return withHint(fmt.Errorf("%s: %w", name, err), "run the command again to continue: events that are counted do not count twice")
	}
	if !defaults.Consume && report.Counted > 0 && hasBudgets(ctx, i.Client) {
		fmt.Fprintln(c.stderr, "note: without --consume, the events count in statements but not in budgets; clawd budget recount adds them")
	}
	if report.Rejected == 0 {
		return nil
	}
	err = fmt.Errorf("%s: %d of %d events were rejected", name, report.Rejected, report.Input.Rows)
	if report.SomeTooOld {
		return withHint(err, "to accept usage of up to %d days ago, run clawd usage closing DAYS --backfill", wire.MaxClosingDays)
	}
	return err
}

// hasBudgets reports whether the tenant has a budget, or may have one.
func hasBudgets(ctx context.Context, cl *client.Client) bool {
	for p, err := range cl.Policies.All(ctx) {
		if err != nil || p.Window != nil || slices.ContainsFunc(p.Limits, func(l ratelimit.LimitSpec) bool { return l.Window != nil }) {
			return true
		}
	}
	return false
}

// prepareDryRun reads what an import needs to predict the answers of the node.
func prepareDryRun(ctx context.Context, i *importers.UsageImport) error {
	closing, err := i.Client.Usage.Closing(ctx)
	if err != nil {
		return err
	}
	prices, err := storedPrices(ctx, i.Client)
	if err == nil {
		i.Closing = closing
		i.Book = rating.NewBook(prices)
	}
	return err
}

// withUsageAdvice names the file, and keeps the hint.
func withUsageAdvice(name string, err error) error {
	_, unclear := errors.AsType[*tabular.AmbiguousError](err)
	err = fmt.Errorf("%s: %w", name, err)
	if unclear && hint.Of(err) == "" {
		return withInputAdvice(err)
	}
	return err
}

func printUsageReport(w io.Writer, name string, report *importers.UsageReport, dry bool) error {
	in := report.Input
	describeInput(w, name, &in)
	verb := "counted"
	if dry {
		verb = "valid"
	}
	fmt.Fprintf(w, "\n%s  %d\n", verb, report.Counted)
	if !dry {
		fmt.Fprintf(w, "already counted  %d\n", report.Before)
	}
	if report.Replaced > 0 {
		fmt.Fprintf(w, "replaced  %d\n", report.Replaced)
	}
	if report.Unpriced > 0 {
		fmt.Fprintf(w, "without a price at their time  %d  (for the list prices in USD, run clawd price include; for your own, clawd price set --from)\n", report.Unpriced)
	}
	_, err := fmt.Fprintf(w, "rejected  %d\n", report.Rejected)
	for _, reason := range report.Reasons {
		fmt.Fprintf(w, "  %s\n", printable(reason.String()))
	}
	return err
}
