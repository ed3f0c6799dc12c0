package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/buildinfo"
	"github.com/openclaw/clawd/internal/cli/launch"
	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/runreport"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
	"github.com/openclaw/clawd/internal/cli/launch/shim"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
)

// These hidden flags make the process the node of clawd run, and the keeper of a run.
const serveStateFlag, keepFlag = "serve-state", "keep"

// The exit codes of a shell for a program that it cannot start.
const (
	exitCannotExecute = 126
	exitNotFound      = 127
)

// runFlags are the flags of clawd run that launch.Request does not take as they are.
type runFlags struct {
	budgets                []string
	plan, addr, reportPath string
	stateDir               string
	keep, adapt, fromShim  bool
}

func (c *cli) runCommand() *cobra.Command {
	o := launch.Options{Stdin: c.stdin, Stdout: c.stdout, Stderr: c.stderr}
	var flags runFlags
	cmd := &cobra.Command{
		Use:   "run --budget AMOUNT/PERIOD [flags] -- PROGRAM…",
		Short: "Run a program that cannot spend more than a budget on models",
		Long: `Run a program under a strict budget of money. It needs no node and no
configuration: budgets and usage are kept in ~/.local/state/clawd/run, and
concurrent runs of an agent share its budget.

clawd becomes the HTTPS proxy of the program. It reads the calls to providers
of models, and passes all other connections on unread. A program that is no
known agent gets stand-ins for the keys in the environment. When the budget is
spent, calls get status 402. The exit code is that of the program.

This is a limit, not a sandbox: a program that has a key of its own and ignores
the proxy can call the provider directly.`,
		Example: `  clawd run --budget 5/day -- opencode
  clawd run --budget 2/run --budget 50/month --agent nightly -- python job.py
  clawd run --plan 80% --budget 0/day -- claude
  clawd usage nightly --group-by session`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case flags.stateDir != "":
				return runstate.Serve(cmd.Context(), flags.stateDir, buildinfo.Get().Version)
			case flags.keep:
				return c.keepRun(cmd.Context(), flags.addr)
			case flags.adapt && len(args) > 0:
				return c.failToRun(launch.BecomeAgent(cmd.Context(), args, c.stderr))
			}
			c.noteLateFlags(cmd, args)
			o.Args = args
			if err := flags.completeWithStored(cmd.Flags(), &o.Request); err != nil {
				return usageError{err}
			}
			o.TagFromGit = !cmd.Flags().Changed("tag")
			return c.runProgram(cmd, o, &flags)
		},
	}
	f := cmd.Flags()
	f.SetInterspersed(false) // The flags after the program are its own.
	flags.registerTerms(f, &o.Request)
	f.StringVar(&flags.reportPath, "report", "", "`file` that gets what was spent, denied and estimated, as JSON")
	f.StringVar(&o.Agent, "agent", "", "agent whose budget and usage count (default: the name of the program)")
	f.StringVar(&flags.addr, "addr", firstAddress(), "URL of a node that keeps the budget in place of this machine (CLAWD_ADDR)")
	c.tls.register(f)
	f.StringVar(&flags.stateDir, serveStateFlag, "", "directory whose node this process runs")
	f.BoolVar(&flags.keep, keepFlag, false, "serve the calls of the run that has started this process")
	f.BoolVar(&flags.adapt, shim.AdaptFlag, false, "become an agent inside the run around this process")
	f.BoolVar(&flags.fromShim, shim.RunFlag, false, "become the agent if the run around this process does not answer")
	must(errors.Join(f.MarkHidden(shim.RunFlag), f.MarkHidden(serveStateFlag), f.MarkHidden(keepFlag), f.MarkHidden(shim.AdaptFlag)))
	return cmd
}

// registerTerms adds the flags that clawd run and clawd cap share.
func (f *runFlags) registerTerms(set *pflag.FlagSet, r *launch.Request) {
	set.StringSliceVar(&f.budgets, "budget", nil, "money per run, hour, day, week, month or time: 5/day, 2/10m; can be repeated; none/day removes one")
	set.StringVar(&f.plan, "plan", "", "`share` of a Claude or ChatGPT subscription to use, such as 80%, or none; budgets then count only real money")
	set.BoolVar(&r.NoDisplay, "no-display", false, "do not show the budget inside Claude Code and Codex")
	set.BoolVar(&r.WrapUp, "wrap-up", false, "tell Claude Code to finish its work at 80% and 95% of the budget")
	set.StringVar(&r.BaseURLs, "base-urls", "", "what variables such as OPENAI_BASE_URL name: real or clawd (default: unchanged for known agents)")
	set.BoolVar(&r.Exact, "exact", false, "deny calls whose price or upper bound is unknown, instead of assuming a cautious cost")
	set.StringVar(&r.Tag, "tag", "", "`label` of the usage (default: the git repository and its branch)")
	set.StringSliceVar(&r.Models, "model", nil, "NAME=URL of another provider, or another URL of a known one; can be repeated")
	set.StringSliceVar(&r.Free, "free", nil, "NAME of a provider whose models cost no money; can be repeated")
	set.StringSliceVar(&r.ModelMap, "model-map", nil, "NAME/REQUESTED=PRICED gives a deployment the price of its model; can be repeated")
	set.BoolVar(&r.NoIntercept, "no-intercept", false, "set only base URLs, and do not become the HTTPS proxy of the program")
	set.BoolVar(&r.NoPreload, "no-preload", false, "leave PYTHONPATH and NODE_OPTIONS alone; clients that ignore proxies are then not counted")
}

// complete checks the flags, and adds them to a request.
func (f *runFlags) complete(r *launch.Request) (err error) {
	switch {
	case len(r.Args) == 0:
		return errors.New("no program is given: name it after --, as in clawd run --budget 5/day -- opencode")
	case !slices.Contains([]string{"", adapter.RealURLs, adapter.ClawdURLs}, r.BaseURLs):
		return errors.New("--base-urls must be real or clawd")
	case r.NoIntercept && r.BaseURLs == adapter.RealURLs:
		return errors.New("with --no-intercept, only base URLs lead to clawd: leave --base-urls real out")
	}
	if f.plan != "" {
		if r.Plan, err = terms.ParsePlan(f.plan); err != nil {
			return err
		}
	}
	r.Budgets, err = terms.ParseBudgets(f.budgets)
	return err
}

func namesCluster(addr string) bool { return addr != "" && addr != runAddr }

// runProgram runs a program inside the run of the environment, unless there is none or --addr names a cluster.
func (c *cli) runProgram(cmd *cobra.Command, o launch.Options, flags *runFlags) (err error) {
	isNested := launch.InsideRun() && (!cmd.Flags().Changed("addr") || !namesCluster(flags.addr))
	if !isNested {
		if o.Keeper, err = c.keeperCommand(cmd.Context(), flags.addr); err != nil {
			return err
		}
	}
	if flags.reportPath != "" { // An old report must not pass for that of this run, and a wrong path must not cost a run.
		if err := writeReport(flags.reportPath, nil); err != nil {
			return usagef("cannot write the report: %w", err)
		}
	}
	report, err := launch.Run(cmd.Context(), o)
	if flags.fromShim && errors.Is(err, launch.ErrNoOuterRun) {
		err = launch.BecomeAgent(cmd.Context(), o.Args, c.stderr)
	}
	if flags.fromShim && errors.Is(err, terms.ErrNoBudget) {
		err = launch.StartWithoutBudget(o.Agent, o.Args)
	}
	if report == nil {
		return c.failToRun(err)
	}
	var unwritten error
	if flags.reportPath != "" {
		var text bytes.Buffer
		unwritten = errors.Join(report.WriteJSON(&text, err), writeReport(flags.reportPath, text.Bytes()))
	}
	if !isNested { // The outer run includes this one.
		unwritten = errors.Join(unwritten, report.TellGitHub(err))
	}
	if unwritten != nil {
		c.printError(fmt.Errorf("cannot write the report: %w", unwritten))
		report.Code = cmp.Or(report.Code, exitError)
	}
	return c.finishRun(report, err)
}

// writeReport replaces a file, unless the file also has the output of the program.
func writeReport(path string, text []byte) error {
	target, _ := os.Stat(path) // The file may not exist yet.
	for _, stream := range []*os.File{os.Stdout, os.Stderr} {
		if info, err := stream.Stat(); err == nil && os.SameFile(info, target) {
			_, err := stream.Write(text)
			return err
		}
	}
	return os.WriteFile(path, text, 0o666) //nolint:gosec // the umask applies, as for a redirection in the shell
}

// keeperCommand returns the command that starts the keeper of a run. It first checks the way to a cluster.
func (c *cli) keeperCommand(ctx context.Context, addr string) ([]string, error) {
	if namesCluster(addr) {
		c.addr = addr
		cl, err := c.client()
		if err == nil {
			err = c.checkSidecarKey(ctx, cl)
		}
		if err != nil {
			return nil, err
		}
	}
	self, err := os.Executable()
	return []string{
		self, "run", "--" + keepFlag, "--addr=" + addr,
		"--ca-file=" + c.tls.ca, "--client-cert-file=" + c.tls.cert, "--client-key-file=" + c.tls.key,
	}, err
}

// keepRun makes this process the keeper of the run that has started it.
func (c *cli) keepRun(ctx context.Context, addr string) (err error) {
	var o launch.KeeperOptions
	if o.NodeCommand, err = runNodeCommand(); err != nil {
		return err
	}
	if namesCluster(addr) {
		c.addr = addr
		cl, clientErr := c.client()
		key, keyErr := c.key()
		secured, tlsErr := c.tls.client()
		if err := errors.Join(clientErr, keyErr, tlsErr); err != nil {
			return err
		}
		if !strings.Contains(addr, "://") {
			addr = "http://" + addr
		}
		o.Cluster = &runstate.Node{Client: cl, URL: addr, APIKey: key, Transport: secured.Transport}
	}
	return launch.Keep(ctx, o)
}

// failToRun returns the error of a run whose program has not started.
func (c *cli) failToRun(err error) error {
	switch {
	case errors.Is(err, launch.ErrInvalid):
		return usageError{err}
	case errors.Is(err, launch.ErrCannotStart):
		c.printError(err)
		if missing, ok := errors.AsType[*exec.Error](err); ok {
			c.printHint(programMistake(missing.Name))
		}
		if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
			return silentError{exitNotFound}
		}
		return silentError{exitCannotExecute}
	}
	return err
}

// finishRun prints the closing lines of a run, and ends as its program has ended.
func (c *cli) finishRun(report *runreport.Report, err error) error {
	lines := report.Lines(time.Now())
	if err != nil {
		c.printError(err)
		lines = report.Problems()
	}
	for _, line := range lines {
		fmt.Fprintf(c.stderr, "clawd: %s\n", printable(line))
	}
	report.Raise()
	return silentError{report.Code}
}

// runNodeCommand returns the command that starts the node of clawd run.
func runNodeCommand() ([]string, error) {
	self, err := os.Executable()
	return []string{self, "run", "--" + serveStateFlag}, err
}
