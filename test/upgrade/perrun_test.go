//go:build upgrade

package upgrade

import (
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

func TestTheLastReleaseEnforcesABudgetPerRun(t *testing.T) {
	before, now := binaries(t, lastRelease(t))
	f, ctx := cluster.New(before, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	upgraded, err := f.Add("upgraded")
	must(t, err)
	old, err := f.Add("old")
	must(t, err)
	upgraded.SetBinary(now)
	must(t, f.StartAll(ctx))
	policy := fromJSON[client.Policy](t, `{"name":"bot","limits":[{"name":"run","unit":"tokens","capacity":10,"per_run":true}]}`)
	must(t, failure(upgraded.Client.Policies.Put(ctx, policy)))
	take := func(n *cluster.Node, run string, tokens int64) bool {
		must(t, failure(cluster.Converged(ctx, upgraded, old)))
		d, err := n.Client.Agents.ConsumeWithin(ctx, "bot", 0, client.ConsumeRequest{Tokens: &tokens, Session: run})
		must(t, err)
		return d.Allowed
	}
	if !take(old, "first", 8) || take(upgraded, "first", 3) || !take(upgraded, "second", 10) {
		t.Error("the nodes do not give each run 10 tokens together")
	}
	if d, err := old.Client.Agents.ConsumeWithin(ctx, "bot", 0, client.ConsumeRequest{Tokens: new(int64(11)), Session: "third"}); err == nil && d.Allowed {
		t.Error("the last release allows more than the budget of a run")
	}
}
