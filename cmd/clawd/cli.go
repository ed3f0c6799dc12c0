package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/buildinfo"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// defaultAddr is the node that commands call by default.
const defaultAddr = "http://127.0.0.1:8080"

// cli is one run of the program: its streams and the values of the flags that most commands
// share.
type cli struct {
	stdin          io.Reader
	stdout, stderr io.Writer

	addr        string
	keyFile     string
	memberKey   string // of a loaded key file, see chooseGateway
	tls         tlsFlags
	timeout     time.Duration
	takesCredit bool // --take-credit
	format      format

	readsLong, wantsAllEffects bool // see prepareLongRead

	started     bool   // the command itself has started; earlier errors are usage errors
	commandPath string // for "Run '… --help'"
	dataDir     string // set by commands that open a data directory, for hints
}

func newCLI(stdin io.Reader, stdout, stderr io.Writer) *cli {
	return &cli{stdin: stdin, stdout: stdout, stderr: stderr, format: formatTable, commandPath: "clawd"}
}

// ctx returns the context of all commands. An interrupt ends a command at once; only serve and
// verify handle signals, because they have to clean up.
func (c *cli) ctx() context.Context { return context.Background() }

func (c *cli) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "clawd",
		Short: "Rate limiter and key-value store for AI agents, replicated between equal nodes",
		Long: `clawd limits what customers and AI agents use: requests, tokens and money. It is
a rate limiter and a key-value store, on one machine or on several equal nodes.

  clawd serve                            start a node
  clawd apply -f plans.yaml              store the limits of your plans
  clawd agents assign customer:42 pro    give a customer a plan
  clawd consume customer:42 --tokens 5   ask its limits for tokens
  clawd usage                            see what everyone has spent
  clawd run --budget 5/day -- claude     cap a program; needs no node
  clawd pool set gpu --upstream ollama   share a model server
  clawd kv put greeting hello            store a value

A command calls the node of --addr or CLAWD_ADDR, with the key in CLAWD_API_KEY.
The default is 127.0.0.1:8080. If no node runs there, commands about agents,
budgets, usage and prices use the data of clawd run. --addr run always selects
that data.

Exit codes: 0 ok, 1 error, 2 wrong usage or configuration, 3 denied.`,
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			// Cobra validates the flags only after this, when the command counts as started.
			c.commandPath = cmd.CommandPath()
			if err := errors.Join(cmd.ValidateRequiredFlags(), cmd.ValidateFlagGroups(), checkAmounts(cmd), c.checkBudgets(cmd)); err != nil {
				return usageError{err}
			}
			c.started = true
			c.prepareLongRead(cmd)
			if cmd.Flags().Lookup("api-key-file") != nil {
				c.noteIgnoredKey()
			}
			return nil
		},
		DisableFlagsInUseLine: true,
		Args:                  cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if asked, _ := cmd.Flags().GetBool("version"); asked {
				_, err := fmt.Fprintln(c.stdout, "clawd", buildinfo.Get().Version)
				return err
			}
			if len(args) == 0 {
				return cmd.Help()
			}
			return c.needsSubcommand(cmd, args)
		},
	}
	root.Flags().BoolP("version", "v", false, "version for clawd")
	root.SetUsageFunc(printUsage)
	root.SetIn(c.stdin)
	root.SetOut(c.stdout)
	root.SetErr(c.stderr)
	root.CompletionOptions.HiddenDefaultCmd = false
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		c.commandPath = cmd.CommandPath()
		return flagMistake(cmd, err)
	})
	root.AddGroup(
		&cobra.Group{ID: groupNode, Title: "Run a node:"},
		&cobra.Group{ID: groupLimit, Title: "Limit agents:"},
		&cobra.Group{ID: groupCap, Title: "Cap a program on this machine:"},
		&cobra.Group{ID: groupMoney, Title: "Bill usage:"},
		&cobra.Group{ID: groupStore, Title: "Store keys:"},
		&cobra.Group{ID: groupCluster, Title: "Operate the cluster:"},
		&cobra.Group{ID: groupAccess, Title: "Control access:"},
	)
	add := func(group string, cmds ...*cobra.Command) {
		for _, cmd := range cmds {
			cmd.GroupID = group
			root.AddCommand(cmd)
		}
	}
	add(groupNode, c.serveCommand(), c.configCommand(), c.backupCommand(), c.restoreCommand(), c.dataCommand(), c.healthcheckCommand())
	add(groupCap, c.runCommand(), c.withArgCheck(c.capCommand()), c.statuslineCommand())
	add(groupLimit, c.consumeCommand(), c.holdCommand(), c.peekCommand(), c.explainCommand(), c.refundCommand(), c.resetCommand(),
		c.agentsCommand(), c.policyCommand(), c.poolCommand(), c.applyCommand(), c.enforcementCommand(), c.replayCommand(),
		c.surgeCommand(), c.sidecarCommand())
	add(groupMoney, c.teamCommand(), c.budgetCommand(), c.priceCommand(), c.usageCommand())
	add(groupStore, c.kvCommand())
	add(groupCluster, c.topCommand(), c.statusCommand(), c.membersCommand(), c.verifyCommand(), c.debugCommand())
	add(groupAccess, c.keyCommand(), c.tenantCommand(), c.caCommand(), c.gossipKeyCommand(), c.auditCommand(), c.undoCommand())
	root.AddCommand(c.costCommand(), c.versionCommand(), c.manCommand())
	eachCommand(root, func(cmd *cobra.Command) {
		addAliases(cmd)
		readQuantities(cmd.Flags())
		c.addCompletions(cmd)
	})
	c.setHelp(root)
	showLongTimeouts(root)
	return root
}

// Groups of commands in the help.
const (
	groupCap     = "cap"
	groupNode    = "node"
	groupLimit   = "limit"
	groupMoney   = "money"
	groupStore   = "store"
	groupCluster = "cluster"
	groupAccess  = "access"
)

// nodeCommand adds the flags of a command that calls a node: --addr, TLS files, --timeout and
// -o.
func (c *cli) nodeCommand(cmd *cobra.Command) *cobra.Command {
	f := cmd.Flags()
	f.StringVar(&c.addr, "addr", cmp.Or(firstAddress(), defaultAddr), "URL of the node to call (CLAWD_ADDR)")
	c.tls.register(f)
	c.registerKeyFile(f)
	f.DurationVar(&c.timeout, "timeout", client.DefaultTimeout, "time limit for the response of the node")
	// Many commands can change a policy, and few users ever need this flag. The node's refusal names it.
	f.BoolVar(&c.takesCredit, "take-credit", false, "let a change of policies take or hide credit that customers have bought")
	must(f.MarkHidden("take-credit"))
	return c.withOutput(cmd)
}

// withOutput adds -o to a command.
func (c *cli) withOutput(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().VarP(&c.format, "output", "o", "output format: table or json (one document)")
	return c.withArgCheck(cmd)
}

// withArgCheck makes a wrong number of arguments a usage error that names the expected
// arguments.
func (c *cli) withArgCheck(cmd *cobra.Command) *cobra.Command {
	check := cmd.Args
	if check == nil {
		check = cobra.NoArgs
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		c.commandPath = cmd.CommandPath()
		if err := check(cmd, args); err != nil {
			return argumentMistake(cmd, args)
		}
		return nil
	}
	return cmd
}

// expected returns the arguments in the usage line of a command.
func expected(cmd *cobra.Command) string {
	_, rest, _ := strings.Cut(cmd.Use, " ")
	if rest == "" {
		return "no arguments"
	}
	return rest
}

// group makes a command that only has subcommands.
func (c *cli) group(cmd *cobra.Command, subs ...*cobra.Command) *cobra.Command {
	cmd.RunE = c.needsSubcommand
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.AddCommand(subs...)
	return cmd
}

// needsSubcommand handles a call of a group without a valid subcommand: it prints the help, or
// suggests the command that was probably meant.
func (c *cli) needsSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		cmd.SetOut(c.stderr)
		_ = cmd.Help()
		return silentError{exitUsage}
	}
	c.started, c.commandPath = false, cmd.CommandPath()
	return unknownCommand(cmd, args[0])
}

// amountFlags are the text flags for amounts, of all commands.
var amountFlags = append([]string{
	"money", "capacity", "hard-max", "refill", "limit", "floor", "guarantee", "min-rate", "max-rate", "max-holds", "throttle-rate", "rollover",
	"weight",
}, priceFlags...)

// checkAmounts rejects empty and negative amounts that would select the default, such as an unset
// variable in a script.
func checkAmounts(cmd *cobra.Command) error {
	for _, name := range amountFlags {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && strings.Trim(f.Value.String(), " []") == "" {
			return fmt.Errorf("--%s is empty: give an amount, or leave the flag out", name)
		}
	}
	for _, name := range []string{"timeout", "wait", "limit"} {
		if f := cmd.Flags().Lookup(name); f != nil && strings.HasPrefix(f.Value.String(), "-") {
			return fmt.Errorf("--%s must not be negative: leave the flag out for the default", name)
		}
	}
	return nil
}

// client connects to the node of --addr.
func (c *cli) client() (*client.Client, error) { return c.connect(c.addr, client.Options{}) }

// connect returns a client for a node. Without a key in o, it uses the user's key.
func (c *cli) connect(addr string, o client.Options) (*client.Client, error) {
	if _, err := strconv.ParseUint(addr, 10, 16); err == nil {
		return nil, usagef("the address %s is only a port: write localhost:%[1]s", addr)
	}
	key, err := c.key()
	if err != nil {
		return nil, usageError{err}
	}
	o.APIKey = cmp.Or(o.APIKey, key)
	if !inHeader(o.APIKey) {
		return nil, usagef("%s is not an API key: it has the end of a line, or a character that keys do not have", keyVariable())
	}
	o.Timeout = c.timeout
	if o.HTTPClient, err = c.tls.client(); err != nil {
		return nil, usageError{err}
	}
	if c.readsLong && isTerminal(c.stderr) {
		o.HTTPClient.Transport = waitingTransport{o.HTTPClient.Transport, progress.New(c.stderr)}
	}
	o.UserAgent = "clawd/" + buildinfo.Get().Version
	// A script that records a trace passes it in the environment.
	if trace := textfile.Getenv("TRACEPARENT"); inHeader(trace) {
		o.Traceparent = func(context.Context) string { return trace }
	}
	cl, err := client.New(addr, o)
	if err != nil {
		return nil, usageError{err}
	}
	return cl, nil
}

// inHeader reports whether a header field can contain s.
func inHeader(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// withClient adapts a function that needs a client to cobra.
func (c *cli) withClient(verb func(ctx context.Context, cl *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if err := c.useListedAddresses(cmd); err != nil {
			return err
		}
		c.chooseSource(cmd)
		ctx := cmd.Context()
		if cmd.Name() != "sidecar" { // The sidecar makes the calls of others.
			ctx = withOneRequestID(ctx)
		}
		if c.takesCredit {
			ctx = client.WithCreditTaken(ctx)
		}
		if c.addr == runAddr {
			return withRunState(cmd.Context(), func(cl *client.Client) error { return verb(ctx, cl, args) })
		}
		cl, err := c.client()
		if err != nil {
			return err
		}
		if len(cl.Addresses()) > 1 && cmd.Name() != "sidecar" {
			return usagef("only the sidecar takes a list of nodes: name one node with --addr")
		}
		return verb(ctx, cl, args)
	}
}

// must panics on an error that only a bug in this program can cause.
func must(err error) {
	if err != nil {
		panic(fmt.Sprintf("clawd: %v", err))
	}
}
