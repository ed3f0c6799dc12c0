package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/buildinfo"
	"github.com/openclaw/clawd/internal/format/textfile"
)

func (c *cli) debugCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:   "debug",
		Short: "Collect data for analysing a problem",
	}, c.debugBundleCommand())
}

// bundleOptions are the flags of debug bundle.
type bundleOptions struct {
	admin, config, log string
	cpu                time.Duration
}

func (c *cli) debugBundleCommand() *cobra.Command {
	var b bundleOptions
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "bundle [FILE]",
		Short: "Write diagnostic data of a node to a .tar.gz, without secrets",
		Long: `Write an archive with the node's version, members, health, metrics and, with
--admin-addr, its goroutines and heap. It also contains the effective
configuration of this machine and the end of the log. API keys, bearer tokens,
private keys and the contents of the configured secret files are removed.
MANIFEST.txt in the archive lists what is missing and why.

If FILE is -, the archive goes to standard output. Use that in a container.`,
		Example: `  clawd debug bundle
  kubectl exec clawd-0 -- clawd debug bundle - > problem.tar.gz
  clawd debug bundle problem.tar.gz --admin-addr http://127.0.0.1:8082 --config /etc/clawd/clawd.yaml`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if b.cpu < 0 || b.cpu > time.Minute {
				return usagef("--cpu must be between 0 and 1m")
			}
			path := "clawd-debug-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
			if len(args) > 0 {
				path = args[0]
			}
			if path == "-" && isTerminal(c.stdout) {
				return errTerminalOutput
			}
			n, err := c.bundle(ctx, cl, &b, path)
			if err != nil || path == "-" {
				return err
			}
			return c.showResult(map[string]any{"file": path, "entries": n}, "wrote  %s  %d entries; review it before you share it", path, n)
		}),
	})
	f := cmd.Flags()
	f.StringVar(&b.admin, "admin-addr", "", "URL of the node's admin listener, which serves pprof (default: no goroutines and heap)")
	f.StringVar(&b.config, "config", textfile.Getenv("CLAWD_CONFIG"), "configuration file of the node, if it runs on this machine")
	f.StringVar(&b.log, "log", "", "log file of the node (default: the systemd journal of the unit clawd)")
	f.DurationVar(&b.cpu, "cpu", 0, "duration of a CPU profile; needs --admin-addr")
	return cmd
}

// bundle writes the archive and returns the number of its entries. It does not overwrite a
// file.
func (c *cli) bundle(ctx context.Context, cl *client.Client, b *bundleOptions, path string) (entries int, err error) {
	if b.admin != "" {
		admin, err := c.connect(b.admin, client.Options{})
		if err != nil {
			return 0, err
		}
		b.admin = admin.BaseURL() // with a scheme
	}
	if path == "-" {
		return c.writeBundle(ctx, cl, b, c.stdout, "clawd-debug")
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, withHint(plainPath(err), "name another file, or use standard output: clawd debug bundle - > problem.tar.gz")
	}
	defer func() {
		if err = errors.Join(err, file.Close()); err != nil {
			_ = os.Remove(path) // an incomplete archive is useless
		}
	}()
	return c.writeBundle(ctx, cl, b, file, strings.TrimSuffix(filepath.Base(path), ".tar.gz"))
}

// writeBundle writes an archive whose entries are in the directory dir.
func (c *cli) writeBundle(ctx context.Context, cl *client.Client, b *bundleOptions, w io.Writer, dir string) (entries int, err error) {
	cfg, cfgErr := localConfig(b.config)
	a := newArchive(w, dir, newRedactor(cfg))
	c.gather(ctx, cl, b, a, cfg, cfgErr)
	return a.close()
}

// gather fills the archive. Its manifest lists what failed.
func (c *cli) gather(ctx context.Context, cl *client.Client, b *bundleOptions, a *archive, cfg *config, cfgErr error) {
	a.json("version.json", buildinfo.Get(), nil)
	info, err := cl.Cluster.Get(ctx)
	a.json("cluster.json", info, err)
	health, err := cl.Health.Check(ctx)
	a.json("readyz.json", health, err)
	// With an admin listener, only that listener serves metrics.
	metrics, err := c.fetch(ctx, cmp.Or(b.admin, cl.BaseURL()), "/metrics", c.timeout)
	a.text("metrics.txt", metrics, err)
	noAdmin := errors.New("needs --admin-addr")
	for name, profile := range map[string]string{
		"goroutines.txt": "/debug/pprof/goroutine?debug=2", "heap.pprof": "/debug/pprof/heap",
		"allocs.pprof": "/debug/pprof/allocs", "mutex.pprof": "/debug/pprof/mutex",
	} {
		content, err := []byte(nil), noAdmin
		if b.admin != "" {
			content, err = c.fetch(ctx, b.admin, profile, c.timeout)
		}
		if strings.HasSuffix(name, ".txt") {
			a.text(name, content, err)
		} else {
			a.binary(name, content, err)
		}
	}
	if b.cpu > 0 {
		content, err := []byte(nil), noAdmin
		if b.admin != "" {
			content, err = c.fetch(ctx, b.admin, fmt.Sprintf("/debug/pprof/profile?seconds=%d", max(int(b.cpu.Seconds()), 1)), b.cpu+c.timeout)
		}
		a.binary("cpu.pprof", content, err)
	}
	a.json("config.json", cfg.report(cfgErr), nil)
	log, err := logTail(ctx, b.log, cl.BaseURL())
	a.text("log.txt", log, err)
}

// localConfig returns the configuration that a node on this machine would use.
func localConfig(path string) (*config, error) {
	cfg := &config{}
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	cfg.declare(flags)
	readQuantities(flags)
	if path != "" {
		if err := flags.Set("config", path); err != nil {
			return cfg, err
		}
	}
	_, err := cfg.options()
	return cfg, err
}

// maxResponseBytes limits the size of a response.
const maxResponseBytes = 64 << 20

// fetch reads a path of the node that package client does not cover.
func (c *cli) fetch(ctx context.Context, base, path string, patience time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(base, "/")+path, nil)
	if err != nil {
		return nil, err
	}
	if key, _ := c.key(); key != "" { // connect has reported an error
		req.Header.Set("Authorization", "Bearer "+key)
	}
	asking, err := c.tls.client()
	if err != nil {
		return nil, err
	}
	resp, err := asking.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered %s", path, resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
}

// maxLogBytes limits the part of the log that is included.
const maxLogBytes = 2 << 20

func logTail(ctx context.Context, path, base string) ([]byte, error) {
	if path != "" {
		return fileTail(path, maxLogBytes)
	}
	u, err := url.Parse(base)
	if err != nil {
		return nil, err
	}
	if !isLocalHost(u.Hostname()) {
		return nil, errors.New("the node is on another machine: pass its log file with --log")
	}
	journal, err := exec.LookPath("journalctl")
	if err != nil {
		return nil, errors.New("journalctl not found: pass the log file with --log")
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, journal, "--unit", "clawd", "--lines", "5000", "--no-pager", "--output", "short-iso").Output()
	return out[max(len(out)-maxLogBytes, 0):], err
}

// fileTail returns the last n bytes of a file, starting with a complete line.
func fileTail(path string, n int64) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // the operator named it
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	from := max(info.Size()-n, 0)
	content, err := io.ReadAll(io.NewSectionReader(file, from, n))
	if _, rest, cut := strings.Cut(string(content), "\n"); from > 0 && cut {
		content = []byte(rest)
	}
	return content, err
}

// jsonOf encodes a value with indentation.
func jsonOf(v any) ([]byte, error) { return json.MarshalIndent(v, "", "  ") }
