//go:build upgrade

package upgrade

import (
	"reflect"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

func TestAssignmentsSurviveAnUpgradeAndARollback(t *testing.T) {
	before, now := binaries(t, lastRelease(t))
	f, ctx := cluster.New(before, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	must(t, failure(f.Add("b")))
	must(t, f.StartAll(ctx))
	pro := fromJSON[client.Policy](t, `{"name":"pro","limits":[{"name":"monthly","capacity":5000,"window":{"unit":"month"}}]}`)
	must(t, failure(a.Client.Policies.Put(ctx, pro)))
	must(t, failure(a.Client.Agents.Assign(ctx, client.Assignment{Agent: "c", Policy: "pro", MonthStart: 15})))
	must(t, failure(a.Client.Agents.Consume(ctx, "c", 4000)))
	want, err := a.Client.Agents.Assignment(ctx, "c")
	must(t, err)
	must(t, failure(cluster.Converged(ctx, f.Nodes()...)))

	for _, binary := range []string{now, before} {
		for _, n := range f.Nodes() {
			must(t, n.Stop())
			n.SetBinary(binary)
			must(t, n.Start(ctx))
			got, err := n.Client.Agents.Assignment(ctx, "c")
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s with %s has the assignment %+v, %v; want %+v", n.Name, binary, got, err, want)
			}
			d, err := n.Client.Agents.Consume(ctx, "c", 1001)
			if err != nil || d.Allowed {
				t.Errorf("%s with %s has forgotten the usage: %+v, %v", n.Name, binary, d, err)
			}
		}
	}
}
