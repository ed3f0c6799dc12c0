package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/importers"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
)

// assignCommands are the commands of `clawd agents` that give agents their policies.
func (c *cli) assignCommands() []*cobra.Command {
	return []*cobra.Command{c.assignCommand(), c.unassignCommand(), c.assignmentsCommand(), c.agentsImportCommand()}
}

func (c *cli) assignCommand() *cobra.Command {
	var limits []string
	var to client.Assignment
	var dryRun bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "assign AGENT POLICY",
		Short: "Give an agent a policy, such as a customer's plan",
		Long: `The policy applies to the agent as if its pattern matched, so each agent counts
by itself. The agent keeps what it has used. The command replaces an earlier
assignment, including its --limit and --month-start. With --keep-limits, the
agent's own amounts stay for as long as its policy stays.

--period-start states the date on which the paid period began. If the running
month began earlier, it ends on that date, and the agent begins a full month.`,
		Example: `  clawd agents assign customer:42 pro
  clawd agents assign customer:42 pro --limit monthly=50e6 --month-start 15
  clawd agents assign customer:42 pro --period-start 2027-01-02 --keep-limits`,
		Args: cobra.ExactArgs(2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			amounts, err := parseOwnAmounts(limits)
			if err != nil {
				return err
			}
			to.Agent, to.Policy, to.Limits = args[0], args[1], amounts
			if dryRun {
				return c.previewAssignment(ctx, cl, to)
			}
			return c.showAssigned(cl.Agents.Assign(ctx, to))
		}),
	})
	cmd.Flags().StringArrayVar(&limits, "limit", nil, "the agent's own amount of a limit, as `NAME=AMOUNT`; can be repeated")
	cmd.Flags().IntVar(&to.MonthStart, "month-start", 0, "`day` on which the agent's monthly budgets begin, 1 to 31")
	cmd.Flags().StringVar(&to.PeriodStart, "period-start", "", "`date` on which the paid period began, as YYYY-MM-DD; its day is the default of --month-start")
	cmd.Flags().BoolVar(&to.KeepLimits, "keep-limits", false, "keep the agent's other own amounts if it has this policy already")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, and change nothing")
	return cmd
}

func (c *cli) previewAssignment(ctx context.Context, cl *client.Client, to client.Assignment) error {
	results, err := cl.Agents.CheckAssignments(ctx, []client.Assignment{to})
	if err != nil {
		return err
	}
	c.warnOfEffects(results)
	for i := range results {
		fmt.Fprintln(c.stderr, printable("without --dry-run: "+results[i].String()))
	}
	return c.showResult(map[string]any{"dry_run": true, "results": results}, "dry run: nothing was changed")
}

// warnOfReplacedLimits names the limits in requests that some assignments switch off.
func (c *cli) warnOfReplacedLimits(results []client.Assigned) {
	var agents, limits []string
	for i := range results {
		if r := &results[i]; len(r.ReplacedLimits) > 0 {
			agents = append(agents, r.Agent)
			limits = append(limits, r.ReplacedLimits...)
		}
	}
	if len(agents) == 0 {
		return
	}
	who := agents[0]
	if len(agents) > 1 {
		who = fmt.Sprintf("%d agents, such as %s", len(agents), agents[0])
	}
	slices.Sort(limits)
	fmt.Fprintln(c.stderr, harmless(wire.ReplacedLimitsText(who, slices.Compact(limits))))
}

// warnOfEffects names what some assignments do beyond changing a policy.
func (c *cli) warnOfEffects(results []client.Assigned) {
	c.warnOfReplacedLimits(results)
	for i := range results {
		for _, e := range results[i].Effects {
			fmt.Fprintln(c.stderr, "warning:", harmless(e.Text))
		}
	}
}

func parseOwnAmounts(flags []string) (map[string]ratelimit.Quantity, error) {
	amounts := make(map[string]ratelimit.Quantity)
	for _, flag := range flags {
		name, text, _ := strings.Cut(flag, "=")
		number, errNumber := literal.Number(plainAmount(text))
		amount, err := ratelimit.ParseQuantity(number)
		if cmp.Or(errNumber, err) != nil {
			return nil, usagef("--limit is %q, want the name of a limit and a number, such as monthly=5000", flag)
		}
		if _, repeated := amounts[name]; repeated {
			return nil, usagef("--limit has %q twice: state one amount", name)
		}
		amounts[name] = amount
	}
	return amounts, nil
}

func (c *cli) showAssigned(done client.Assigned, err error) error {
	if err != nil {
		return err
	}
	c.warnOfEffects([]client.Assigned{done})
	return c.show(done, func(io.Writer) error {
		c.printf("%s", printable(done.String()))
		return nil
	})
}

func (c *cli) unassignCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "unassign AGENT",
		Short: "Return an agent to the policy that matches its name",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			return c.showAssigned(cl.Agents.Unassign(ctx, args[0]))
		}),
	})
}

func (c *cli) assignmentsCommand() *cobra.Command {
	var policy string
	cmd := listCommand(c, "List the agents that have an assigned policy",
		func(cl *client.Client) func(context.Context, client.ListOptions) (client.AssignmentList, error) {
			return func(ctx context.Context, o client.ListOptions) (client.AssignmentList, error) {
				return cl.Agents.Assignments(ctx, policy, o)
			}
		},
		func(l client.AssignmentList) (*table, string) {
			t := newTable("agent", "policy")
			for _, a := range l.Assignments {
				t.add(text(a.Agent), text(strings.TrimSpace(a.Terms()+" "+a.Problem)))
			}
			return t, l.Next
		})
	cmd.Use = "assignments [PREFIX]"
	cmd.Flags().StringVar(&policy, "policy", "", "list only the agents of this policy")
	return cmd
}

func (c *cli) agentsImportCommand() *cobra.Command {
	var input inputFlags
	var prefix string
	var dryRun bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "import FILE",
		Short: "Assign policies to many agents, as a spreadsheet lists them",
		Long: `Read a CSV or TSV file with a row for each agent; - reads standard input. The
file needs the columns agent (or customer) and policy (or plan). It may have
month start, and a column such as "monthly limit" for each limit. To read the
date on which the paid period began, pass --columns period_start=HEADER.

An empty cell changes nothing, and none removes an amount, a day or the whole
assignment. An agent's own amounts end when its policy changes. Agents that the
file lacks stay as they are. If a row is bad, nothing changes.`,
		Example: `  clawd agents import customers.csv --prefix customer: --dry-run`,
		Args:    cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			rows, err := c.readAssignments(args[0], &input)
			if err != nil {
				return err
			}
			for i := range rows {
				rows[i].Agent = glob.Composed(prefix + rows[i].Agent)
			}
			return c.importAssignments(ctx, cl, rows, dryRun)
		}),
	})
	input.defineColumns(cmd.Flags(), "agent=ID,policy=Product", strings.Join(importers.AssignmentColumns, ", "))
	input.defineDateOrder(cmd.Flags())
	cmd.Flags().StringVar(&input.zone, "zone", "", "time zone in which a time such as 2027-01-03T23:30:00Z has its date (default: UTC)")
	cmd.Flags().StringVar(&prefix, "prefix", "", "`text` to put before each name of the file, such as customer:")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check the file and show the changes, but change nothing")
	return cmd
}

func (c *cli) readAssignments(path string, f *inputFlags) (rows []importers.AssignmentRow, err error) {
	dates, err := f.instants()
	if err != nil {
		return nil, err
	}
	err = c.readSheet(path, f, importers.AssignmentColumns, func(table *tabular.Reader, name string, notes io.Writer) error {
		file, err := importers.ReadAssignments(table, f.columns, dates)
		if err != nil {
			return err
		}
		describeInput(notes, name, &file.Input)
		noteSkipped(notes, file.Totals, "of totals")
		rows = file.Rows
		return nil
	})
	return rows, err
}

func (c *cli) importAssignments(ctx context.Context, cl *client.Client, rows []importers.AssignmentRow, dryRun bool) error {
	plan, err := importers.PlanAssignments(ctx, cl, rows)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	c.warnOfEffects(plan.WithEffects)
	changed, verb := len(plan.Changes), "dry run: would change"
	if !dryRun {
		verb = "changed"
		if done, err := plan.Run(ctx); err != nil {
			return withHint(err, "%d of %d changes are confirmed: run the command again to make the others", done, changed)
		}
	}
	return c.show(map[string]any{"changed": changed, "unchanged": plan.Unchanged, "dry_run": dryRun}, func(io.Writer) error {
		for _, line := range plan.Examples {
			c.printf("%s", printable(line))
		}
		if more := changed - len(plan.Examples); more > 0 {
			c.printf("and %d more", more)
		}
		c.printf("%s %s; %d unchanged", verb, counted(changed, "agent"), plan.Unchanged)
		return nil
	})
}
