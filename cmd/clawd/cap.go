package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
	"github.com/openclaw/clawd/internal/cli/launch/shim"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
)

// capFlags are the flags of clawd cap.
type capFlags struct {
	runFlags
	request   launch.Request
	yes, undo bool
}

func (c *cli) capCommand() *cobra.Command {
	var flags capFlags
	cmd := &cobra.Command{
		Use:   "cap [AGENT]",
		Short: "Make a budget the default for every start of an agent",
		Long: `Store the budgets and the plan of an agent, and install a script with the agent's
name that starts it under clawd run. With that script first in PATH, shell
scripts, xargs and timeout are capped too. clawd asks before it edits the
startup files of your shell.

The command prints which starts are capped, and what to enter in editors and in
cron. Without AGENT, it prints that for all capped agents.`,
		Example: `  clawd cap claude --budget 5/day --wrap-up
  clawd cap codex --plan 80%
  clawd cap --undo claude`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case runtime.GOOS == "windows":
				return errors.New("clawd cap needs a POSIX shell: put clawd run in front of the agent instead")
			case launch.InsideRun():
				return errors.New("a program under clawd run cannot use clawd cap: use another terminal")
			case len(args) == 0 && cmd.Flags().NFlag() > 0:
				return usagef("no agent is given: name its command, as in clawd cap claude --budget 5/day")
			case len(args) > 0 && (!commandName.MatchString(args[0]) || args[0] == "clawd"):
				return usagef("%q is no command of an agent: give its name without a directory, such as claude", args[0])
			}
			flags.request.Args = args
			return withOwnState(cmd.Context(), func(state *runstate.State) error { return c.cap(cmd, state, &flags) })
		},
	}
	flags.registerTerms(cmd.Flags(), &flags.request)
	cmd.Flags().BoolVarP(&flags.yes, "yes", "y", false, "edit the startup files of the shell without asking")
	cmd.Flags().BoolVar(&flags.undo, "undo", false, "remove the script, its lines in startup files, the budgets and the plan")
	return cmd
}

var commandName = regexp.MustCompile(`^\w[\w.+-]*$`)

func (c *cli) cap(cmd *cobra.Command, state *runstate.State, flags *capFlags) error {
	parent := runstate.Beside(runstate.ShimsSuffix)
	installed := shim.Installed(parent)
	agents := flags.request.Args
	onlyShows := len(agents) == 0
	if onlyShows {
		agents = installed
	}
	if len(agents) == 0 {
		fmt.Fprintln(c.stdout, "no agent is capped by default: run clawd cap claude --budget 5/day")
	}
	for _, agent := range agents {
		l, err := shim.Load(parent, agent)
		found, _ := exec.LookPath(agent) // installCap reports a missing agent.
		switch {
		case err != nil, onlyShows:
		case flags.undo && !slices.Contains(installed, agent):
			return fmt.Errorf("%s is not capped by default: clawd cap lists the agents that are", agent)
		case flags.undo:
			return c.undoCap(cmd.Context(), state, l)
		default:
			err = c.installCap(cmd, state, l, flags)
		}
		if err == nil {
			err = c.showCap(cmd.Context(), state.Client, l, found)
		}
		if err != nil {
			return c.failToRun(err)
		}
	}
	return nil
}

func (c *cli) installCap(cmd *cobra.Command, state *runstate.State, l *shim.Lasting, flags *capFlags) error {
	r := &flags.request
	if err := flags.complete(r); err != nil {
		return usageError{err}
	}
	program, err := shim.Behind(l.Agent, l.Agent)
	if err != nil || !filepath.IsAbs(program) {
		return fmt.Errorf("%s is not in PATH: install it first", l.Agent)
	}
	before := l.Flags
	if given := flagsOfEachRun(cmd.Flags(), r.Budgets); given != nil {
		l.Flags = given
	}
	shelf := runstate.Shelf()
	t := terms.Terms{Agent: l.Agent, Budgets: r.Budgets, Plan: shelf.Share(l.Agent, r.Plan), Exact: r.Exact}
	if slices.ContainsFunc(l.Flags, func(flag string) bool { return strings.HasPrefix(flag, "--budget=") }) {
		t.Budgets = append(t.Budgets, terms.Budget{Period: terms.PerRun}) // The agent then needs no other budget.
	}
	var notices []string
	err = state.Exclusively(func() (err error) {
		if notices, err = t.Store(cmd.Context(), state.Client, shelf); err != nil {
			return err
		}
		return l.Install(program)
	})
	if err != nil {
		return err
	}
	if before != nil && !slices.Equal(before, l.Flags) {
		notices = append(notices, fmt.Sprintf("the flags of %s change from %s to %s", l.Agent, strings.Join(before, " "), strings.Join(l.Flags, " ")))
	}
	for _, notice := range notices {
		fmt.Fprintln(c.stderr, "clawd: "+notice)
	}
	return c.editStartupFiles(l, flags.yes)
}

// flagsOfEachRun returns the given flags that are no stored terms, so that a shim must pass them.
func flagsOfEachRun(set *pflag.FlagSet, budgets []terms.Budget) (flags []string) {
	for _, b := range budgets {
		if !b.OutlastsRun() {
			flags = append(flags, "--budget="+b.Amount.String()+"/"+b.Period)
		}
	}
	for _, name := range []string{"wrap-up", "no-display", "exact", "base-urls"} {
		if f := set.Lookup(name); f.Changed {
			flags = append(flags, strings.TrimSuffix("--"+name+"="+f.Value.String(), "=true"))
		}
	}
	return flags
}

func (c *cli) editStartupFiles(l *shim.Lasting, agreed bool) error {
	edits := l.MissingEdits()
	var files []string
	for _, edit := range edits {
		files = append(files, edit.File)
	}
	if edits != nil && c.asks(changeFlags{yes: agreed}) {
		agreed = c.confirm("%sAdd this line to %s?", edits[0].Line, strings.Join(files, " and "))
	}
	if !agreed {
		return nil
	}
	for _, edit := range edits {
		if err := l.Apply(edit); err != nil {
			return withHint(err, "the cap is installed; add this line to the file yourself: %s", strings.TrimSpace(edit.Line))
		}
	}
	return nil
}

func (c *cli) showCap(ctx context.Context, cl *client.Client, l *shim.Lasting, found string) error {
	stored, err := terms.Describe(ctx, cl, runstate.Shelf(), l.Agent)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.stdout, "%s runs with %s\n", l.Agent, strings.Join(append(stored, l.Flags...), " "))
	const row = "  %-27s %-8s %s"
	fmt.Fprintf(c.stdout, row+"\n", "STARTED BY", "CAPPED", "TO CAP IT")
	for _, start := range l.Starts(found) {
		fmt.Fprintln(c.stdout, strings.TrimRight(fmt.Sprintf(row, start.Name, start.Capped, start.Remedy), " "))
	}
	return nil
}

func (c *cli) undoCap(ctx context.Context, state *runstate.State, l *shim.Lasting) error {
	if err := l.Remove(); err != nil {
		return err
	}
	var removed []string
	err := state.Exclusively(func() (err error) {
		removed, err = terms.Remove(ctx, state.Client, runstate.Shelf(), l.Agent)
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(c.stdout, "%s no longer runs with %s; its recorded usage stays\n", l.Agent, strings.Join(append(removed, l.Flags...), " "))
	fmt.Fprintf(c.stdout, "open a new shell, and remove %s from editors and from cron if you have entered it there\n", l.Path())
	return nil
}
