//go:build upgrade

package upgrade

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/witness"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// phases are a partial upgrade, a rollback, and the complete upgrade. Each lists the versions of the nodes, which change
// one at a time.
var phases = []struct {
	node int
	new  bool
}{{0, true}, {1, true}, {1, false}, {1, true}, {2, true}}

var load = flag.Duration("load", 12*time.Second, "how long the cluster of the rolling upgrade is under load")

// dwell is how long the cluster is under load between two steps.
func dwell() time.Duration { return *load / time.Duration(len(phases)+1) }

func TestRollingUpgradeUnderLoadForgetsNothing(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f := cluster.New(now, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	var nodes []*cluster.Node
	for _, name := range []string{"a", "b", "c"} {
		n, err := f.Add(name)
		must(t, err)
		n.SetBinary(before)
		nodes = append(nodes, n)
	}
	must(t, f.StartAll(within(t)))
	agents := map[string]ratelimit.Durability{"async-1": ratelimit.Async, "reserve-1": ratelimit.Reserve, "sync-1": ratelimit.Sync}
	for agent, durability := range agents {
		putPolicy(t, agent, durability, nodes)
	}
	must(t, putKey(t, nodes[0], "written", "by the old"))

	c := startCallers(t, f, nodes, agents)
	rest(t, dwell())
	for _, p := range phases {
		n := nodes[p.node]
		must(t, n.Stop())
		n.SetBinary(before)
		if p.new {
			n.SetBinary(now)
		}
		must(t, n.Start(within(t)))
		must(t, f.Assembled(within(t), nodes...))
		checkBinary(t, n, p.new, now)
		rest(t, dwell())
	}
	c.stop()

	for agent := range agents {
		account, err := f.ExactAccount(within(t), agent, nodes...)
		if err != nil {
			t.Errorf("%s: %v", agent, err)
		}
		if account.Acknowledged == 0 {
			t.Errorf("%s: nothing was admitted, so nothing was proven", agent)
		}
	}
	for _, n := range nodes {
		value, err := n.Client.KV.Get(t.Context(), "written")
		must(t, err)
		if string(value.Value) != "by the old" {
			t.Errorf("%s has %q", n.Name, value.Value)
		}
	}
	if failed := c.failed.Load(); failed > 0 {
		t.Errorf("%d of %d calls failed at every node they were made at", failed, c.calls.Load())
	}
	t.Logf("%d calls, %d of them made again at another node; %d failed", c.calls.Load(), c.again.Load(), c.failed.Load())
}

// callers are clients behind a simple load balancer: a request that one node does not answer goes to the next.
type callers struct {
	cancel               context.CancelFunc
	wg                   sync.WaitGroup
	calls, again, failed atomic.Int64
}

// pace is the time between two calls of a caller.
const pace = 25 * time.Millisecond

func startCallers(t *testing.T, f *cluster.Cluster, nodes []*cluster.Node, agents map[string]ratelimit.Durability) *callers {
	ctx, cancel := context.WithCancel(t.Context())
	c := &callers{cancel: cancel}
	t.Cleanup(c.stop)
	first := 0
	for agent := range agents {
		at := first
		first++
		c.wg.Go(func() {
			tick := time.NewTicker(pace)
			defer tick.Stop()
			for ; ; at++ {
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
					c.call(t.Context(), f, nodes, at, agent)
				}
			}
		})
	}
	return c
}

// call asks one node after the other until one decides: at most each twice.
func (c *callers) call(ctx context.Context, f *cluster.Cluster, nodes []*cluster.Node, at int, agent string) {
	c.calls.Add(1)
	for try := range 2 * len(nodes) {
		a := f.Ask(ctx, nodes[(at+try)%len(nodes)], agent, 1)
		if a.Verdict == witness.Admitted || a.Verdict == witness.Denied {
			return
		}
		if try == 0 {
			c.again.Add(1)
		}
	}
	c.failed.Add(1)
}

func (c *callers) stop() {
	c.cancel()
	c.wg.Wait()
}

func lastRelease(t *testing.T) release {
	all := allReleases(t)
	return all[len(all)-1]
}

// forReleasesSince runs a test for the release with a number, and for all later ones. They run side
// by side, since the tests mostly wait. With -short, only the last release is built and tested.
func forReleasesSince(t *testing.T, number int, test func(*testing.T, release)) {
	releases := allReleases(t)[number-1:]
	if testing.Short() {
		releases = []release{lastRelease(t)}
	}
	for _, r := range releases {
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// building keeps two tests from building one release at the same time.
var building sync.Mutex

// binaryOf builds a release, unless .tools has its binary.
func binaryOf(t *testing.T, r release) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	build := exec.CommandContext(t.Context(), "../../tools/previous.sh", r.version)
	build.Stderr = t.Output()
	path, err := build.Output()
	must(t, err)
	return strings.TrimSpace(string(path))
}

func binaries(t *testing.T, r release) (before, now string) {
	t.Helper()
	before = binaryOf(t, r)
	now, err := cluster.Binary()
	must(t, err)
	t.Logf("from %s to %s", version(t, before), version(t, now))
	return before, now
}

func version(t *testing.T, binary string) string {
	t.Helper()
	out, err := exec.Command(binary, "version").Output()
	must(t, err)
	return strings.TrimSpace(string(out))
}

// checkBinary checks that the process runs the expected binary.
func checkBinary(t *testing.T, stepped *cluster.Node, isNew bool, now string) {
	t.Helper()
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", stepped.Process().PID()))
	must(t, err)
	if (exe == now) != isNew {
		t.Errorf("%s runs %s", stepped.Name, exe)
	}
}

func putPolicy(t *testing.T, agent string, d ratelimit.Durability, nodes []*cluster.Node) {
	t.Helper()
	_, err := nodes[0].Client.Policies.Put(t.Context(), client.Policy{
		Name: agent, Match: agent, Capacity: 1_000_000, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600), Durability: d,
	})
	must(t, err)
	for _, n := range nodes {
		must(t, cluster.Until(within(t), func(ctx context.Context) error {
			_, err := n.Client.Policies.Get(ctx, agent)
			return err
		}))
	}
}

func putKey(t *testing.T, n *cluster.Node, key, value string) error {
	t.Helper()
	_, err := n.Client.KV.Put(t.Context(), key, []byte(value), client.PutOptions{})
	return err
}

// rest keeps the load running for a while.
func rest(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}

func end(t *testing.T, f *cluster.Cluster) {
	if err := f.Close(); err != nil {
		t.Error(err)
	}
	if t.Failed() {
		for _, n := range f.Nodes() {
			t.Logf("%s said:\n%s", n.Name, n.Log())
		}
	}
}
