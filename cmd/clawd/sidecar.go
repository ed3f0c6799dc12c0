package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/internal/platform/gcpacer"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/sidecar"
)

func (c *cli) sidecarCommand() *cobra.Command {
	var o standalone.Options
	var drain time.Duration
	var callerKeyFile string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "sidecar",
		Short: "Limit the model calls of programs through a proxy",
		Long: `The sidecar is a proxy between a program and its language models. It limits the
program without a change of its code: set the base URL of the provider's client.

  OPENAI_BASE_URL=http://127.0.0.1:8088/openai/v1
  ANTHROPIC_BASE_URL=http://127.0.0.1:8088/anthropic

Before a call, the sidecar reserves its likely cost. After the call, it charges
the usage that the model reports. A denied call gets status 429 or 402, and the
model is not called. The sidecar reads the interfaces of OpenAI, Anthropic,
Gemini, Bedrock and Ollama.

The base URL can name the agent: http://127.0.0.1:8088/agent/NAME/openai/v1.
Otherwise, the header X-Clawd-Agent names it, or --agent. All calls count for
the tenant of CLAWD_API_KEY. For callers with API keys of their own, run the
sidecar inside a node: clawd serve --sidecar-addr.

--addr can list several nodes, with commas. The sidecar calls the first healthy one.`,
		Example: `  clawd sidecar --agent support-bot
  clawd sidecar --model local=http://127.0.0.1:11434 --free local --service search=http://127.0.0.1:9200
  clawd sidecar --model gemini --credential gemini=env:GEMINI_API_KEY --caller-key-file caller.key`,
		Args: cobra.NoArgs,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			o.Client, o.Logger = cl, slog.New(slog.NewJSONHandler(c.stderr, nil))
			if callerKeyFile != "" {
				var err error
				if o.CallerKey, err = textfile.ReadValue(callerKeyFile); err != nil {
					return err
				}
			}
			if err := o.Validate(); err != nil {
				return usageError{err}
			}
			if len(o.Credentials) > 0 && o.CallerKey == "" {
				return usagef("the sidecar lends a credential only to callers with a key: set --caller-key-file")
			}
			if drain <= 0 || o.HoldTimeout <= 0 {
				return usagef("--drain-timeout and --hold-timeout must be above 0")
			}
			if err := c.checkSidecarKey(ctx, cl); err != nil {
				return err
			}
			return runSidecar(ctx, o, drain)
		}),
	})
	f := cmd.Flags()
	registerSidecarSettings(f, "", &o.Settings)
	f.StringVar(&o.Addr, "listen", "127.0.0.1:8088", "listen address for the programs")
	f.StringVar(&o.AdminAddr, "admin-addr", "", "listen address for /metrics and /livez, without TLS (default: none)")
	f.StringVar(&o.TLS.Cert, "tls-cert-file", "", "PEM certificate chain of --listen; reloaded when it changes and on SIGHUP")
	f.StringVar(&o.TLS.Key, "tls-key-file", "", "PEM private key of tls-cert-file")
	f.StringVar(&o.TLS.ClientCA, "tls-client-ca-file", "",
		"PEM certificate authorities; programs must present a certificate from one of them")
	f.StringVar(&callerKeyFile, "caller-key-file", "", "file with the key that programs send to borrow a --credential")
	f.BoolVar(&o.Insecure, "insecure", false, "listen beyond loopback although callers are not authenticated")
	f.StringSliceVar(&o.AllowedHosts, "allowed-hosts", nil, "additional host names that programs may use, such as models.example.com")
	f.StringVar((*string)(&o.OnUnavailable), "on-unavailable", string(standalone.Local),
		"while no node can be reached: local (half of the last known limit), deny or allow")
	f.Int64Var(&o.UnknownCallsPerMinute, "unknown-calls-per-minute", 0,
		"while no node can be reached: limit of each agent that the sidecar has not served before (default: refuse it)")
	f.DurationVar(&o.HoldTimeout, "hold-timeout", standalone.DefaultHoldTimeout,
		"time that a call waits for a node before --on-unavailable decides")
	f.DurationVar(&drain, "drain-timeout", time.Minute,
		"time limit for a graceful stop, of which open calls get half; a second signal stops at once")
	return cmd
}

// checkSidecarKey refuses a key of role agent at the start, because the nodes would refuse each call. A sidecar must start while no node
// answers, so errors are ignored.
func (c *cli) checkSidecarKey(ctx context.Context, cl *client.Client) error {
	if key, _ := c.key(); key == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, standalone.DefaultHoldTimeout)
	defer cancel()
	if caller, _ := cl.Keys.WhoAmI(ctx); caller.Role != string(access.Agent) {
		return nil
	}
	return withHint(usagef("the API key has the role agent, which cannot record the cost of model calls"),
		"use a key from 'clawd key create --role consumer --agents NAME'")
}

// registerSidecarGateway declares the flags of the sidecar inside a node.
func registerSidecarGateway(f *pflag.FlagSet, g *node.SidecarGateway) {
	f.StringVar(&g.Addr, "sidecar-addr", "", "listen address of the sidecar, a proxy that limits calls of language models (default: none)")
	f.BoolVar(&g.SelfService, "sidecar-self-service", false, "also serve the console and the budgets at sidecar-addr, to members and leads only")
	f.BoolVar(&g.MembersOnly, "sidecar-members-only", false, "let only keys of the role agent, which members have, call through the sidecar")
	f.StringVar(&g.Contact, "sidecar-contact", "", "whom people ask about their budgets; key files, denials and the console show it")
	f.DurationVar(&g.DrainTimeout, "sidecar-drain-timeout", 0, "time that a stop gives open model calls, before drain-timeout begins")
	registerSidecarSettings(f, "sidecar-", &g.Settings)
}

// registerSidecarSettings declares the flags that both kinds of sidecar have.
func registerSidecarSettings(f *pflag.FlagSet, prefix string, s *sidecar.Settings) {
	providers := []string{"openai=https://api.openai.com", "anthropic=https://api.anthropic.com"}
	f.StringSliceVar(&s.Models, prefix+"model", providers,
		"NAME=URL of a provider of models, or the NAME of a known one, such as gemini; can be repeated, replaces the defaults")
	f.StringSliceVar(&s.Services, prefix+"service", nil,
		"NAME=URL of another HTTP service, whose requests cost one token each or X-Clawd-Tokens; can be repeated")
	f.StringSliceVar(&s.Credentials, prefix+"credential", nil,
		"NAME=env:VARIABLE, NAME=file:PATH or NAME=aws[:REGION]: a provider's credential, lent to callers with a key; can be repeated")
	f.StringSliceVar(&s.Free, prefix+"free", nil, "NAME of a provider whose models cost no money; can be repeated")
	f.StringSliceVar(&s.ModelMap, prefix+"model-map", nil,
		"NAME/ALIAS=MODEL: the model whose price applies to an alias or a deployment; can be repeated")
	f.IntVar(&s.BudgetStatus, prefix+"budget-status", 0, "status of a denial that waiting does not resolve soon: 402 or 429 (default: 402)")
	f.BoolVar(&s.ModelCallsOnly, prefix+"model-calls-only", false,
		"lend the credentials only for calls of models, and not for files and other stored objects")
	f.BoolVar(&s.LowerOutput, prefix+"lower-output", false, "lower the maximum output of a request to what a strict budget has left")
	f.DurationVar(&s.MaxDelay, prefix+"max-delay", 0,
		"longest delay of a call that a rate denies; negative: calls never wait (default: 5s)")
	f.StringVar(&s.Agent, prefix+"agent", sidecar.DefaultAgent, "agent of calls that name none")
	f.StringVar(&s.AgentHeader, prefix+"agent-header", "", "further `header` that names the agent, such as X-OpenWebUI-User-Email")
	f.BoolVar(&s.FixedAgent, prefix+"fixed-agent", false, "reject calls that choose another agent by path or header")
	f.IntVar(&s.DefaultOutput, prefix+"default-output", sidecar.DefaultOutput, "output tokens to hold for a call without a maximum")
}

// sidecarHeadroom is the garbage that accumulates before a collection, in bytes.
const sidecarHeadroom = 16 << 20

// runSidecar serves until a signal. Then open calls may end, and their usage is reported.
func runSidecar(ctx context.Context, o standalone.Options, drain time.Duration) error {
	if os.Getenv("GOMAXPROCS") == "" {
		// One processor forwards thousands of calls a second. With more, the threads wake each other several times per call.
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	s, err := standalone.Open(ctx, o)
	if err != nil {
		return err
	}
	o.Logger.Info("the sidecar is ready", "addr", s.Addr(), "admin_addr", s.AdminAddr(),
		"models", o.Models, "services", o.Services, "clawd", o.Client.BaseURL())
	heap, second := gcpacer.Pacer{Headroom: sidecarHeadroom}, time.NewTicker(time.Second)
	defer second.Stop()
	for ctx.Err() == nil {
		select {
		case <-second.C:
			heap.Adjust()
		case <-hangups:
			s.Reload()
		case <-s.Done():
			stop()
		case <-ctx.Done():
		}
	}
	stop() // a second signal ends the process
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
	defer cancel()
	return s.Close(ctx)
}
