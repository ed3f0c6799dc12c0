//go:build system && root

package e2e

import (
	"testing"

	"github.com/openclaw/clawd/test/netns"
)

// Three nodes that cannot reach each other are each asked for ten times the budget.
func TestAStrictBudgetInAPartition(t *testing.T) {
	t.Parallel()
	link, err := netns.NewSwitch()
	must(t, err)
	t.Cleanup(func() {
		if err := link.Close(); err != nil {
			t.Error(err)
		}
	})
	f := newCluster(t)
	for _, name := range []string{"a", "b", "c"} {
		host, err := link.Host(name)
		must(t, err)
		_, err = f.AddOn(host)
		must(t, err)
	}
	must(t, f.StartAll(within(t, patience)))
	nodes := f.Nodes()
	putStrict(t, nodes)
	before, err := spend(within(t, patience), 40, nodes[0])
	must(t, err)
	must(t, link.Partition([]string{"a"}, []string{"b"}, []string{"c"}))
	admitted, err := spend(within(t, patience), 10*strictBudget, nodes...)
	must(t, err)
	if before+admitted != strictBudget {
		t.Errorf("the nodes admitted %d and then, cut off from each other, %d tokens of a budget of %d", before, admitted, strictBudget)
	}
}
