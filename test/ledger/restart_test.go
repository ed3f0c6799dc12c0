//go:build system

package ledger

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
)

var (
	starts = flag.Int("starts", 60, "random steps of one node without -short; three nodes take a tenth as many, and clawd run a fiftieth")
	seed   = flag.Uint64("seed", 1, "selects the random steps and their data")
)

func TestMain(m *testing.M) {
	if calls := os.Getenv(callsVariable); calls != "" {
		os.Exit(callModel(calls))
	}
	code := m.Run()
	cluster.RemoveBinary()
	os.Exit(code)
}

// A step writes an amount, ends the nodes in some way, and starts them again.
type step struct {
	amount
	end string
}

const (
	stop    = "stop"
	kill    = "kill"
	restore = "backup and restore"
)

// randomSteps returns the steps for one data directory.
func randomSteps(random *rand.Rand, count int, ends ...string) []step {
	steps := make([]step, count)
	for i := range steps {
		steps[i].end = ends[random.IntN(len(ends))]
		// Half of the steps have less than a thirtieth of the maximum, because large ones take long.
		steps[i].valueBytes = int(40e6 * math.Pow(random.Float64(), 5))
		steps[i].valueSize = []int{0, 100_000, 400_000}[random.IntN(3)]
		steps[i].agents = int(120_000 * math.Pow(random.Float64(), 40))
	}
	return steps
}

// withRandomSteps adds directories of one to eight random steps to the fixed ones, unless the test is short.
func withRandomSteps(directories [][]step, total int, ends ...string) [][]step {
	random := rand.New(rand.NewPCG(*seed, 0))
	for total > 0 && !testing.Short() {
		count := min(1+random.IntN(8), total)
		directories = append(directories, randomSteps(random, count, ends...))
		total -= count
	}
	return directories
}

// Release 0.4.0 rolled back after a stop with 10 MB of medium values in a new directory, and with 16 MB in a used one.
func TestANodeKeepsWhatItHasConfirmed(t *testing.T) {
	t.Parallel()
	fixed := [][]step{{
		{amount{valueBytes: 10_000_000, valueSize: 100_000}, stop},
		{amount{}, kill},
		{amount{valueBytes: 16_000_000, valueSize: 400_000}, stop},
		{amount{valueBytes: 100_000, agents: 50_000}, kill},
		{amount{valueBytes: 2_000_000, agents: 100}, restore},
	}}
	for i, steps := range withRandomSteps(fixed, *starts, stop, stop, kill, kill, restore) {
		t.Run(fmt.Sprint("directory ", i), func(t *testing.T) { takeSteps(t, uint64(i), steps, "a") })
	}
}

func TestRollingRestartsKeepWhatWasConfirmed(t *testing.T) {
	t.Parallel()
	fixed := [][]step{{{amount{valueBytes: 10_000_000, valueSize: 100_000}, stop}, {amount{valueBytes: 100_000, agents: 100}, kill}}}
	for i, steps := range withRandomSteps(fixed, *starts/10, stop, kill) {
		t.Run(fmt.Sprint("cluster ", i), func(t *testing.T) { takeSteps(t, uint64(i), steps, "a", "b", "c") })
	}
}

// takeSteps starts new nodes. Each step writes through the next node, and then restarts one node after the other.
func takeSteps(t *testing.T, number uint64, steps []step, names ...string) {
	f := cluster.New(clawd(t), t.TempDir())
	t.Cleanup(func() {
		must(t, f.Close())
		if t.Failed() {
			for _, n := range f.Nodes() {
				t.Logf("%s said:\n%s", n.Name, n.Log())
			}
		}
	})
	for _, name := range names {
		_, err := f.Add(name)
		must(t, err)
	}
	must(t, f.StartAll(within(t)))
	nodes, w := f.Nodes(), newWriter(t, *seed<<32|number)
	w.client = nodes[0].Client
	w.putBudgets()

	for i, s := range steps {
		_, err := cluster.Converged(within(t), nodes...)
		must(t, err)
		w.client = nodes[i%len(nodes)].Client
		w.write(s.amount)
		for _, n := range nodes {
			endNode(t, w, n, s.end)
			must(t, n.Start(within(t)))
			must(t, f.Assembled(within(t), nodes...))
		}
		_, err = cluster.Converged(within(t), nodes...)
		must(t, err)
		for _, n := range nodes {
			if err := w.compare(within(t), n.Client); err != nil {
				t.Fatalf("node %s after step %d, %+v:\n%v", n.Name, i, s, err)
			}
		}
	}
	t.Logf("%d starts", len(steps)*len(nodes))
}

func endNode(t *testing.T, w *writer, n *cluster.Node, end string) {
	switch {
	case end == stop:
		must(t, n.Stop())
	case end == restore:
		archive := filepath.Join(t.TempDir(), "backup.tar.gz")
		command(t, nil, "backup", "--addr", n.HTTP, "--out", archive)
		must(t, n.Kill())
		must(t, os.RemoveAll(n.DataDir()))
		command(t, nil, "restore", archive, "--data-dir", n.DataDir())
		w.crash()
	case n.Client == w.client:
		w.decideUntilKilled(n.Kill)
		w.crash()
	default:
		must(t, n.Kill())
	}
}

// command runs clawd without the environment of the test, and returns its standard output.
func command(t *testing.T, environment []string, args ...string) []byte {
	t.Helper()
	binary := clawd(t) // the first call builds it, which must not use up the time of the command
	cmd := exec.CommandContext(within(t), binary, args...)
	cmd.Env = append([]string{"HOME=" + t.TempDir()}, environment...)
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("clawd %q: %v\n%s%s", args, err, out, &log)
	}
	return out
}

func clawd(t testing.TB) string {
	t.Helper()
	binary, err := cluster.Binary()
	must(t, err)
	return binary
}

// within bounds a wait that takes moments on an idle machine.
func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
