package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/buildinfo"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/platform/memlimit"
	"github.com/openclaw/clawd/node"
)

// errForcedStop is the error after a second signal.
var errForcedStop = errors.New("stopped by a second signal before the node was drained: the last flush interval may be lost")

func (c *cli) serveCommand() *cobra.Command {
	cfg := &config{}
	cmd := c.withArgCheck(&cobra.Command{
		Use:   "serve",
		Short: "Run a node, with its API and its web console",
		Long: `Run a node until SIGTERM or SIGINT. Then the node completes open requests,
writes its data to disk, sends it to its peers and leaves the cluster. A second
signal stops it at once.

Every flag can also be set as an environment variable (CLAWD_DATA_DIR) or in the
YAML file of --config (data_dir). Flags override variables, which override the
file. 'clawd config check' prints the effective settings without starting a
node.`,
		Example: `  clawd serve
  clawd serve --gateway
  clawd serve --name b --data-dir ./b --http-addr 127.0.0.1:8090 \
    --peer-addr 127.0.0.1:8091 --gossip-addr 127.0.0.1:7947 --join 127.0.0.1:7946`,
		RunE: func(*cobra.Command, []string) error { return c.serve(cfg) },
	})
	cfg.declare(cmd.Flags())
	return cmd
}

// declare registers the settings as flags of f.
func (c *config) declare(f *pflag.FlagSet) {
	c.flags = f
	c.settings.register(f)
	readQuantities(f)
}

// roleSettings select the role of a node.
type roleSettings struct {
	name  string
	grace time.Duration
}

func (s *roleSettings) register(f *pflag.FlagSet) {
	f.StringVar(&s.name, "role", "full",
		"full, or edge: a node without a disk or a vote, which decides under eventual limits and forwards all other calls to a full node")
	f.DurationVar(&s.grace, "edge-grace", node.DefaultEdgeGrace,
		"time for which an edge node decides without contact to a full node; then it answers 503")
}

func (s *roleSettings) check() error {
	if s.grace == 0 {
		return errors.New("edge-grace must not be 0")
	}
	return oneOf("role", &s.name, "full", "edge")
}

func (s *roleSettings) options() node.EdgeOptions {
	return node.EdgeOptions{Enabled: s.name == "edge", Grace: s.grace}
}

// options merges all sources and returns the resulting options.
func (c *config) options() (node.Options, error) {
	loadErr := c.load()
	o, err := c.settings.options()
	return o, errors.Join(loadErr, err)
}

// serve runs the node until it ends, or until a second signal.
func (c *cli) serve(cfg *config) error {
	o, err := cfg.options()
	if err != nil {
		return usageError{err}
	}
	c.dataDir = o.DataDir
	memlimit.LimitHeap()
	line := progress.New(c.stderr)
	o.Logger = newLogger(c.stderr, line.Above(c.stderr), &cfg.settings)
	o.Loading = func(peer string, bytes int64, over bool) {
		line.Say("loading the state of %s, %.1f MB so far", printable(peer), float64(bytes)/1e6)
		if over {
			line.Clear()
		}
	}
	o.Version = buildinfo.Get().Version
	o.OnOpen = func(n *node.Node) func() {
		stop := attend(o, n)
		if isTerminal(c.stderr) && cfg.settings.logFormat != "json" { // A program may read JSON from a terminal, as under docker -t.
			fmt.Fprint(line.Above(c.stderr), banner(o, n))
		}
		return stop
	}

	ctx, now, stop := stopSignals()
	defer stop()
	done := make(chan error, 1)
	go func() { done <- node.Run(ctx, o) }()
	select {
	case err := <-done:
		return err
	case <-now:
		// The process ends now, and the node with it.
		return errForcedStop
	}
}

// attend logs the addresses of a node, reports its state to systemd, and reloads its files on SIGHUP, until stop is called.
func attend(o node.Options, n *node.Node) (stop func()) {
	logServing(o, n)
	systemd := newSystemdNotifier(os.Getenv)
	isAlive := livenessCheck(cmp.Or(n.AdminAddr(), n.HTTPAddr()), o.TLS.Cert != "", systemd.watchdogInterval)
	stopReports := systemd.report(n, isAlive)
	stopReloads := reloadOnHangup(o.Logger, n)
	return func() {
		stopReloads()
		stopReports()
	}
}

// reloadOnHangup makes the node reload its files on SIGHUP until stop is called.
func reloadOnHangup(log *slog.Logger, n *node.Node) (stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range hangups {
			if err := n.Reload(); err != nil {
				log.Error("cannot reload a file, its previous content stays in use", "error", err)
			}
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
		<-done
	}
}

func scheme(o node.Options) string {
	if o.TLS.Cert != "" {
		return "https://"
	}
	return "http://"
}

// logServing logs the addresses of the node and a first request to try, in one line.
func logServing(o node.Options, n *node.Node) {
	policy := policyValue{o.DefaultPolicy}
	attrs := []any{
		"name", n.Name(),
		"cluster", o.Cluster,
		"http", n.HTTPAddr(),
	}
	if o.Edge.Enabled {
		attrs = append(attrs, "role", "edge")
	} else {
		attrs = append(attrs, "peer", n.PeerAddr(), "gossip", n.GossipAddr(), "data_dir", o.DataDir)
	}
	attrs = append(attrs,
		"default_policy", policy.String(),
		"version", buildinfo.Get().Version,
		"try", "curl -X POST "+scheme(o)+n.HTTPAddr()+"/v1/agents/demo/consume",
	)
	if !o.NoConsole {
		attrs = append(attrs, "console", scheme(o)+localAddr(n.HTTPAddr())+"/ui/")
	}
	if sidecar := n.Gateways().Sidecar; sidecar.Addr != "" {
		attrs = append(attrs, "sidecar", sidecar.Addr, "providers", sidecar.Models)
	}
	if admin := n.AdminAddr(); admin != "" {
		attrs = append(attrs, "admin", admin)
	}
	o.Logger.Info("serving", attrs...)
}

// localAddr returns an address that works on this machine for a listener on all addresses.
func localAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsUnspecified() {
		return addr
	}
	return net.JoinHostPort("localhost", port)
}

// repeatedSignal is the time within which a second signal counts as the first: timeout(1), make
// and some supervisors signal the process and then its group.
const repeatedSignal = 500 * time.Millisecond

// stopSignals returns a context that ends with the first SIGTERM or SIGINT, and a channel that
// is closed with the second.
func stopSignals() (ctx context.Context, now <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 1)
	twice := make(chan struct{})
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
	go func() {
		received, ok := <-signals
		if !ok {
			return
		}
		first := time.Now()
		if received == os.Interrupt {
			cancel(node.ErrInterrupted)
		} else {
			cancel(nil)
		}
		for range signals {
			if time.Since(first) >= repeatedSignal {
				close(twice)
				return
			}
		}
	}()
	return ctx, twice, func() {
		signal.Stop(signals)
		close(signals)
		cancel(nil)
	}
}

// newLogger writes to w, which ends in stream: by default text on a terminal and JSON
// otherwise.
func newLogger(stream, w io.Writer, s *settings) *slog.Logger {
	level, _ := s.level() // validated by options
	o := &slog.HandlerOptions{Level: level}
	if s.logFormat == "text" || (s.logFormat == "" && isTerminal(stream)) {
		return slog.New(slog.NewTextHandler(w, o))
	}
	return slog.New(slog.NewJSONHandler(w, o))
}
