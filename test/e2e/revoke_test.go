//go:build system

package e2e

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

// All nodes reject a revoked key at once, without waiting for gossip, because the revocation is pushed with its flush.
// The figures are for the security page; the test does not assert them, because they depend on the machine.
func TestARevokedKeyIsRefusedByAllProcesses(t *testing.T) {
	g := startGuarded(t)
	rounds := 10
	if testing.Short() {
		rounds = 3
	}
	var took []time.Duration
	for i := range rounds {
		made, asked := g.nodes[i%3], g.nodes[(i+1)%3]
		key, err := made.Client.Keys.Create(t.Context(), client.NewAPIKey{Role: "consumer", Tenant: "acme"})
		must(t, err)
		g.everywhere(t, key.Key, true)
		must(t, asked.Client.Keys.Revoke(t.Context(), key.ID))
		began := time.Now()
		g.everywhere(t, key.Key, false)
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	t.Logf("a revoked key was refused by three nodes after %v in the median of %d, %v at most", took[len(took)/2], rounds, took[len(took)-1])

	// A node that was down receives the revocation when it returns.
	away := g.nodes[2]
	key, err := g.nodes[0].Client.Keys.Create(t.Context(), client.NewAPIKey{Role: "consumer", Tenant: "acme"})
	must(t, err)
	g.everywhere(t, key.Key, true)
	must(t, away.Stop())
	must(t, g.nodes[0].Client.Keys.Revoke(t.Context(), key.ID))
	must(t, away.Launch())
	must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
		_, err := g.as(t, away, key.Key).Keys.WhoAmI(ctx)
		if errors.Is(err, client.ErrUnauthorized) {
			return nil
		}
		return errors.New("the key still works where the node was away")
	}))
}
