package rights

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Nodes join and stop at random, and make rebalancings until none is due.
func TestRebalancingsKeepEveryUnitAndLeaveNoNodeWithMost(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes := []Entitlements{{{Until: 100, Of: 1}}}
		for range 20 {
			if len(nodes) < 3 || random.IntN(2) == 0 {
				nodes = append(nodes, nil)
			} else {
				nodes[1] = slices.Concat(nodes[1], nodes[0])
				nodes = nodes[1:]
			}
			random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
			for giveOnce(nodes) {
			}
			size, unit := random.Int64N(1000), 1+random.Int64N(20)
			if sum := slices.Concat(nodes...).Budget(0, size, unit, random.Uint64()); sum != size {
				t.Fatalf("seed %d: the entitlements %v have %d of %d", seed, nodes, sum, size)
			}
			for _, entitlements := range nodes {
				if share := entitlements.share(0); share > 0.5+rounding || share == 0 {
					t.Fatalf("seed %d: one of %d nodes has the part %v: %v", seed, len(nodes), share, nodes)
				}
			}
		}
	}
}

func giveOnce(nodes []Entitlements) bool {
	for i := range nodes {
		for j := range nodes {
			s := spread{giver: nodes[i], taker: nodes[j], movable: nodes[i], nodes: len(nodes), maySplit: func(Entitlement) bool { return true }}
			if given, kept := s.divide(); len(given) > 0 {
				nodes[i], nodes[j] = kept, slices.Concat(nodes[j], given)
				return true
			}
		}
	}
	return false
}
