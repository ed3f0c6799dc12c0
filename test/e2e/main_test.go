//go:build system

package e2e

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		os.Exit(serveAhead(os.Args[2:]))
	}
	code := m.Run()
	cluster.RemoveBinary()
	os.Exit(code)
}

// patience bounds waits that take moments on an idle machine.
const patience = 2 * time.Minute

// within returns a context that ends after d, or with the test.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCluster returns a cluster without nodes that ends with the test. A failed test prints the logs of the nodes.
func newCluster(t *testing.T) *cluster.Cluster {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	f := cluster.New(bin, t.TempDir())
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			for _, n := range f.Nodes() {
				t.Logf("%s said:\n%s", n.Name, n.Log())
			}
		}
	})
	return f
}

// add makes a node on loopback.
func add(t *testing.T, f *cluster.Cluster, name string, flags ...string) *cluster.Node {
	t.Helper()
	n, err := f.Add(name, flags...)
	must(t, err)
	return n
}

// started returns a cluster of running nodes that know each other.
func started(t *testing.T, names ...string) (*cluster.Cluster, []*cluster.Node) {
	t.Helper()
	f := newCluster(t)
	for _, name := range names {
		add(t, f, name)
	}
	must(t, f.StartAll(within(t, patience)))
	return f, f.Nodes()
}

// putPolicy stores a policy at one node and waits until all have it.
func putPolicy(t *testing.T, p client.Policy, nodes ...*cluster.Node) {
	t.Helper()
	ctx := within(t, patience)
	_, err := nodes[0].Client.Policies.Put(ctx, p)
	must(t, err)
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		for _, n := range nodes {
			if _, err := n.Client.Policies.Get(ctx, p.Name); err != nil {
				return err
			}
		}
		return nil
	}))
}

// unlimited never denies, so that every request is counted.
func unlimited(name, match string, d ratelimit.Durability) client.Policy {
	return client.Policy{
		Name: name, Match: match, Capacity: 1_000_000_000,
		RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600), Durability: d,
	}
}

// tight refills capacity tokens a second.
func tight(name, match string, capacity, perSecond int64) client.Policy {
	return client.Policy{
		Name: name, Match: match, Capacity: capacity,
		RefillRate: ratelimit.Whole(perSecond), IntervalSeconds: ratelimit.Whole(1),
	}
}

// shortly is n, or the smaller number of a short run.
func shortly(n, short int) int {
	if testing.Short() {
		return short
	}
	return n
}
