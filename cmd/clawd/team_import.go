package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cli/importers"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/tabular"
)

// importTimeout replaces the default of --timeout, because the new keys are lost with the response.
const importTimeout = 5 * time.Minute

func (c *cli) teamImportCommand() *cobra.Command {
	var input inputFlags
	var files keyFiles
	var prune, noKey bool
	var defaultBudget string
	cmd := c.changeCommand(&cobra.Command{
		Use:   "import FILE",
		Short: "Create, move and remove people as a spreadsheet lists them",
		Long: `Read a CSV or TSV file with a row for each person; - reads standard input. The
file needs the columns person (or email, or name) and team (or department). It
may have budget, team budget and models. A budget without a period is monthly.
An empty cell changes nothing, and none removes a budget.

The command creates teams, adds and moves people, and writes the key of each new
person to a file in --key-dir. It shows these changes first, and asks in a
terminal. If a row is bad, nothing changes.`,
		Example: `  clawd team import people.csv --key-dir keys
  clawd team import people.csv --prune --dry-run`,
		Args: cobra.ExactArgs(1),
		PreRun: func(cmd *cobra.Command, _ []string) {
			if !cmd.Flags().Changed("timeout") {
				c.timeout = importTimeout
			}
		},
	}, func(ctx context.Context, t teamChange, args []string) (err error) {
		people, err := c.readPeople(args[0], &input)
		defer func() {
			if err != nil && prune && people != nil {
				c.warnOfLeavers(ctx, t.client, people.Present)
			}
		}()
		if err != nil {
			return err
		}
		r := lineupChange{teamChange: t, lineup: people.Lineup, files: files, lines: people.Lines}
		r.files.setsAside = true
		r.lineup.Add = true
		r.lineup.Prune = prune
		r.lineup.DefaultBudget = defaultBudget
		if !noKey {
			r.lineup.Keys = wire.KeysForAdded
		}
		return r.run(ctx)
	})
	files.register(cmd)
	input.defineColumns(cmd.Flags(), "person=Login,team=Unit", strings.Join(importers.PeopleColumns, ", "))
	cmd.Flags().BoolVar(&prune, "prune", false, "suspend the people that the file lacks or marks as disabled; remove them after 7 days")
	cmd.Flags().StringVar(&defaultBudget, "default-budget", "", "`budget` of each new person without one in the file, such as 50/month")
	cmd.Flags().BoolVar(&noKey, "no-key", false, "create no API keys")
	cmd.MarkFlagsMutuallyExclusive("no-key", "key-dir")
	cmd.Flags().Lookup("timeout").DefValue = importTimeout.String()
	cmd.Flags().Lookup("yes").Usage = "do not ask in a terminal"
	return cmd
}

// readPeople reads a file of people, and says how it understood the columns.
func (c *cli) readPeople(path string, f *inputFlags) (people *importers.People, err error) {
	err = c.readSheet(path, f, importers.PeopleColumns, func(table *tabular.Reader, name string, notes io.Writer) (err error) {
		if people, err = importers.ReadPeople(table, f.columns); err != nil {
			return err
		}
		describeInput(notes, name, &people.Input)
		noteSkipped(notes, people.Disabled, "of a disabled account")
		noteSkipped(notes, people.WithoutTeam, "without a team")
		noteSkipped(notes, people.Totals, "of totals")
		return nil
	})
	return people, err
}

// readSheet opens a saved spreadsheet for an import that changes nothing if read fails.
func (c *cli) readSheet(path string, f *inputFlags, columns []string, read func(t *tabular.Reader, name string, notes io.Writer) error) error {
	if err := f.checkColumns(columns); err != nil {
		return err
	}
	line := progress.New(c.stderr)
	r, name, closeInput, err := c.openInput(path, line)
	if err != nil {
		return err
	}
	defer func() { _ = closeInput() }() // only read
	defer line.Clear()
	table, err := tabular.New(r, tabular.Options{Kind: tabular.CSV, Encoding: f.encoding})
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	switch err := read(table, name, line.Above(c.stderr)); {
	case needsDateOrder(err):
		return withHint(err, "nothing was changed: %s", stateDateOrder)
	case err != nil:
		return withHint(err, "nothing was changed: correct %s, and run the command again", name)
	}
	return nil
}

func noteSkipped(w io.Writer, rows importers.Skipped, reason string) {
	if rows.Count > 0 {
		fmt.Fprintf(w, "note: skipped %s %s: %s\n", counted(rows.Count, "row"), reason, firstNames(rows.First, rows.Count))
	}
}

// firstNames lists some names of a total.
func firstNames(names []string, total int) string {
	list := printable(strings.Join(names, ", "))
	if total > len(names) {
		list += fmt.Sprintf(" and %d more", total-len(names))
	}
	return list
}
