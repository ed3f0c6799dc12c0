package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/process"
)

// Node is a clawd process that can be stopped and started again on the same data and addresses.
type Node struct {
	Serve
	Dir    string // of its data and logs
	Client *client.Client

	cluster *Cluster
	at      place
	http    *http.Client
	flags   []string
	data    string // DataDir, if elsewhere
	binary  string // of the next start, if not the cluster's

	mu      sync.Mutex
	process *process.Process
	starts  int
	logs    []string
}

// DataDir is the node's --data-dir.
func (n *Node) DataDir() string {
	if n.data != "" {
		return n.data
	}
	return filepath.Join(n.Dir, "data")
}

// Dial connects from the node's machine.
func (n *Node) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return n.at.Dial(ctx, network, addr)
}

// SetBinary changes the binary of later starts, for upgrades.
func (n *Node) SetBinary(path string) { n.binary = path }

// SetDataDir changes the data directory before the first start.
func (n *Node) SetDataDir(dir string) { n.data = dir }

// Start starts the process and waits until it is ready.
func (n *Node) Start(ctx context.Context) error {
	if err := n.Launch(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// Launch starts the process without waiting. It joins all nodes that were started before.
func (n *Node) Launch(flags ...string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := os.MkdirAll(n.Dir, 0o750); err != nil {
		return err
	}
	n.starts++
	log := filepath.Join(n.Dir, fmt.Sprintf("log.%d", n.starts))
	argv := n.Argv([]string{cmp.Or(n.binary, n.cluster.bin)}, n.DataDir(), "--log-format", "text")
	argv = append(append(argv, n.flags...), flags...)
	for _, o := range n.cluster.nodes {
		if o != n && o.Started() {
			argv = append(argv, "--join", o.Gossip)
		}
	}
	p, err := n.at.Start(process.Command{Argv: argv, Dir: n.Dir, Log: log, HTTP: n.http})
	if err != nil {
		return err
	}
	n.process, n.logs = p, append(n.logs, log)
	return nil
}

// Started reports whether the node has been started.
func (n *Node) Started() bool { return n.Process() != nil }

// Process returns the current or last process, or nil before the first start.
func (n *Node) Process() *process.Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// WaitReady waits for /readyz.
func (n *Node) WaitReady(ctx context.Context) error {
	if err := n.Process().WaitReady(ctx, "http://"+n.HTTP); err != nil {
		return fmt.Errorf("%s: %w", n.Name, err)
	}
	return nil
}

// Kill sends SIGKILL, as in a crash.
func (n *Node) Kill() error {
	if p := n.Process(); p != nil {
		return p.Kill()
	}
	return nil
}

// Stop sends SIGTERM and waits until the node has drained.
func (n *Node) Stop() error {
	if p := n.Process(); p != nil {
		return p.Stop()
	}
	return nil
}

// Pause suspends the process with SIGSTOP.
func (n *Node) Pause() error { return n.Process().Signal(syscall.SIGSTOP) }

// Resume ends a Pause.
func (n *Node) Resume() error { return n.Process().Signal(syscall.SIGCONT) }

// Ended waits for the process to end by itself and returns its exit code.
func (n *Node) Ended(ctx context.Context) (int, error) {
	p := n.Process()
	select {
	case <-p.Exited():
		return p.ExitCode(), nil
	case <-ctx.Done():
		return 0, fmt.Errorf("%s still runs: %w; it said:\n%s", n.Name, ctx.Err(), p.Log())
	}
}

// Log returns the output of all starts.
func (n *Node) Log() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var all strings.Builder
	for i, path := range n.logs {
		said, err := os.ReadFile(path)
		if err != nil {
			said = []byte(err.Error())
		}
		fmt.Fprintf(&all, "--- start %d\n%s", i+1, said)
	}
	return all.String()
}

// Consumed returns the lifetime total of an agent according to the node.
func (n *Node) Consumed(ctx context.Context, agent string) (int64, error) {
	a, err := n.Client.Agents.Get(ctx, agent)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", n.Name, err)
	}
	return int64(a.Consumed) - int64(a.Refunded), nil
}

// pollEvery is the interval of Until.
const pollEvery = 25 * time.Millisecond

// Until polls a condition until it returns nil or ctx ends. The error contains the last result.
func Until(ctx context.Context, holds func(context.Context) error) error {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	var reason error
	for {
		err := holds(ctx)
		if err == nil {
			return nil
		}
		if reason == nil || ctx.Err() == nil { // A poll that the end of ctx has cut short says nothing about the condition.
			reason = err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), reason)
		}
	}
}
