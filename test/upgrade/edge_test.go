//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

func TestEdgeNodesAndHomesOfBothReleasesWorkTogether(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	for name, versions := range map[string][2]string{"old edge node": {now, before}, "old home": {before, now}} {
		t.Run(name, func(t *testing.T) {
			f := cluster.New(now, t.TempDir())
			t.Cleanup(func() { end(t, f) })
			home, err := f.Add("home")
			must(t, err)
			home.SetBinary(versions[0])
			must(t, home.Start(within(t)))
			edge, err := f.Add("edge", "--role", "edge")
			must(t, err)
			edge.SetBinary(versions[1])
			must(t, edge.Start(within(t)))
			must(t, failure(edge.Client.Agents.Consume(t.Context(), "bot", 5)))
			must(t, cluster.Until(within(t), func(ctx context.Context) error {
				n, err := home.Consumed(ctx, "bot")
				if err == nil && n != 5 {
					err = fmt.Errorf("the home has %d of 5 tokens", n)
				}
				return err
			}))
			// A new home marks the ID of the reservation, which an old edge node must pass on.
			m := meter{t: t}
			m.settle(edge, m.reserve(edge, "1"))
			must(t, edge.Stop())
		})
	}
}
