package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch"
	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
	"github.com/openclaw/clawd/internal/cli/launch/shim"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/format/shell"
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
		Long: `Store the flags for all runs of an agent, and install a script with the agent's
name that starts it under clawd run. With that script first in PATH, shell
scripts, xargs and timeout are capped too. clawd asks before it edits the
startup files of your shell. Repeat the command to repair these files.

Flags that you leave out stay as they are. To remove one, write
--budget none/run, --wrap-up=false or --model=.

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
	cmd.Flags().BoolVar(&flags.undo, "undo", false, "remove the script, its lines in startup files, and all stored terms")
	return cmd
}

var commandName = regexp.MustCompile(`^\w[\w.+-]*$`)

func (c *cli) cap(cmd *cobra.Command, state *runstate.State, flags *capFlags) error {
	ctx := cmd.Context()
	parent := runstate.Beside(runstate.ShimsSuffix)
	if len(flags.request.Args) == 0 {
		return c.showAllCaps(ctx, state.Client, parent)
	}
	agent := flags.request.Args[0]
	l, err := shim.Load(parent, agent)
	if err != nil {
		return err
	}
	if flags.undo {
		c.printNotices(programHere(agent).BrokenLogins())
		if !slices.Contains(shim.Installed(parent), agent) {
			return fmt.Errorf("%s is not capped by default: clawd cap lists the agents that are", agent)
		}
		return c.undoCap(ctx, state, l)
	}
	found, _ := exec.LookPath(agent) // installCap reports a missing agent, and changes PATH.
	if err := c.installCap(cmd, state, l, flags); err != nil {
		return c.failToRun(err)
	}
	seen := l.Observe(ctx)
	if edits := l.Repairs(seen); c.mayEdit(edits, flags.yes) {
		for _, edit := range edits {
			if err := l.Apply(edit); err != nil {
				return withHint(err, "the cap is installed; add this line to the file yourself: %s", strings.TrimSpace(edit.Line))
			}
		}
		seen = l.Observe(ctx)
	}
	return c.showCap(ctx, state.Client, l, l.Starts(found, seen))
}

// programHere returns an agent as it would start in this directory.
func programHere(agent string) *adapter.Program {
	dir, _ := os.Getwd() // Without a directory, the agent has no settings of a project.
	return adapter.NewProgram([]string{agent}, os.Environ(), dir)
}

func (c *cli) printNotices(notices []string) {
	for _, notice := range notices {
		fmt.Fprintln(c.stderr, "clawd: "+printable(notice))
	}
}

func (c *cli) installCap(cmd *cobra.Command, state *runstate.State, l *shim.Lasting, flags *capFlags) error {
	r := &flags.request
	r.Agent = l.Agent
	if err := flags.completeWithStored(cmd.Flags(), r); err != nil {
		return usageError{err}
	}
	if err := r.Check(); err != nil {
		return err
	}
	program, err := shim.Behind(l.Agent, l.Agent)
	if err != nil || !filepath.IsAbs(program) {
		return fmt.Errorf("%s is not in PATH: install it first", l.Agent)
	}
	before := storedFlags(l.Agent)
	after := flagsToStore(cmd.Flags(), r.Budgets)
	shelf := runstate.Shelf()
	t := terms.Terms{Agent: l.Agent, Budgets: r.Budgets, Plan: shelf.Share(l.Agent, r.Plan), Exact: r.Exact}
	var notices []string
	err = state.Exclusively(func() (err error) {
		if notices, err = t.Store(cmd.Context(), state.Client, shelf); err != nil {
			return err
		}
		if err := shelf.SetFlags(l.Agent, after); err != nil {
			return err
		}
		return l.Install(program)
	})
	if errors.Is(err, terms.ErrNoBudget) {
		return usagef("a cap needs a budget or a plan: add --budget 5/day, or remove the cap with clawd cap --undo %s", shell.Quote(l.Agent))
	}
	if err != nil {
		return err
	}
	for _, flag := range before {
		if !slices.Contains(after, flag) {
			notices = append(notices, l.Agent+" no longer runs with "+flag)
		}
	}
	c.printNotices(notices)
	return nil
}

// mayEdit reports whether there are edits to which the user agrees.
func (c *cli) mayEdit(edits []shim.Edit, agreed bool) bool {
	if len(edits) == 0 {
		return false
	}
	if !c.asks(changeFlags{yes: agreed}) {
		return agreed
	}
	var files []string
	for _, edit := range edits {
		files = append(files, edit.File)
	}
	return c.confirm("%sPut this line at the end of %s?", edits[0].Line, strings.Join(files, " and "))
}

func (c *cli) showAllCaps(ctx context.Context, cl *client.Client, parent string) error {
	agents := shim.Installed(parent)
	if len(agents) == 0 {
		fmt.Fprintln(c.stdout, "no agent is capped by default: run clawd cap claude --budget 5/day")
	}
	for _, agent := range agents {
		l, err := shim.Load(parent, agent)
		if err != nil {
			return err
		}
		found, _ := exec.LookPath(agent) // The list shows that this shell has no shim.
		if err := c.showCap(ctx, cl, l, l.Starts(found, l.Observe(ctx))); err != nil {
			return err
		}
	}
	return nil
}

func (c *cli) showCap(ctx context.Context, cl *client.Client, l *shim.Lasting, starts []shim.Start) error {
	stored, err := terms.Describe(ctx, cl, runstate.Shelf(), l.Agent)
	if err != nil {
		return err
	}
	stored = append(stored, l.OldFlags...)
	hasBudget, err := (&terms.Terms{Agent: l.Agent}).HasBudget(ctx, cl)
	if err != nil {
		return err
	}
	hasBudget = hasBudget || slices.ContainsFunc(stored, func(flag string) bool { return strings.HasPrefix(flag, "--budget=") })
	hasPlan := runstate.Shelf().Share(l.Agent, 0) > 0
	if !hasBudget && !hasPlan {
		fmt.Fprintln(c.stdout, launch.NoBudgetError(l.Agent))
		return nil
	}
	program := programHere(l.Agent)
	fmt.Fprintf(c.stdout, "%s runs with %s\n", l.Agent, printable(strings.Join(stored, " ")))
	const row = "  %-27s %-8s %s"
	fmt.Fprintf(c.stdout, row+"\n", "STARTED BY", "CAPPED", "TO CAP IT")
	lacksPlan := program.NeedsPlan() && !hasPlan
	for _, start := range starts {
		if start.Capped == shim.Yes && lacksPlan {
			start.Capped = shim.No
			start.Remedy = "add --plan 100%"
		}
		fmt.Fprintln(c.stdout, strings.TrimRight(fmt.Sprintf(row, start.Name, start.Capped, start.Remedy), " "))
	}
	fmt.Fprintf(c.stdout, "The cap includes the programs that %s starts, but can miss a client that ignores HTTPS_PROXY.\n", l.Agent)
	notices := append(program.NoticesOfCap(hasPlan), program.BrokenLogins()...)
	if !hasBudget {
		notices = append(notices, launch.PlanOnlyNotice(l.Agent, l.Agent))
	}
	c.printNotices(notices)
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
	fmt.Fprintf(c.stdout, "%s no longer runs with %s; its recorded usage stays\n", l.Agent, cmp.Or(strings.Join(append(removed, l.OldFlags...), " "), "a cap"))
	fmt.Fprintf(c.stdout, "open a new shell, and remove %s from editors and from cron if you have entered it there\n", l.Path())
	return nil
}
