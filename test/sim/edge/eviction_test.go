package edge

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// burstsAtEdgeNodes lets agents make bursts with pauses, in which their buckets can leave the memory
// of the full node. It returns the decisions, and how many cells that node has evicted.
func burstsAtEdgeNodes(t *testing.T, seed uint64, algorithm string, residentCells int) (decisions []string, evicted uint64) {
	// A record drops fractions of a millionth of a token, and adds a millisecond to the calls of a sliding
	// window. With an interval of 30.001 s, no call comes at the very instant at which a token returns.
	const length = 30_001_000
	limit := ratelimit.Policy{Capacity: 20, RefillRate: ratelimit.Whole(20), IntervalSeconds: length}
	limit.Algorithm = algorithm
	if algorithm == ratelimit.FixedWindow {
		limit.IntervalSeconds = ratelimit.Whole(30)
	}
	w := newWorld(t, seed, limit, func(w *world) { w.residentCells = residentCells })
	// A record lacks the rates that a node has learnt of its peers, so only one full node has consumption.
	w.full[1].down, w.full[2].down = true, true
	w.start(3)
	for burst := range 30 {
		agent := fmt.Sprint("a", w.rng.IntN(4))
		w.run(300*time.Millisecond, func() {
			allowed := w.take(w.edges[w.rng.IntN(len(w.edges))], agent, 1)
			decisions = append(decisions, fmt.Sprintf("burst %d of %s, step %d: %t", burst, agent, w.steps, allowed))
		})
		w.run(time.Duration(1+w.rng.IntN(3))*1010*time.Millisecond, nil)
	}
	return decisions, w.full[0].Buckets.Stats(w.Now).Evicted
}

func TestEvictionAtAFullNodeChangesNoDecisionOfEdgeNodes(t *testing.T) {
	for _, algorithm := range []string{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		for seed := range uint64(10) {
			roomy, _ := burstsAtEdgeNodes(t, seed, algorithm, 1000)
			cramped, evicted := burstsAtEdgeNodes(t, seed, algorithm, 1)
			if evicted == 0 {
				t.Fatal("no cell has left the memory")
			}
			if !slices.Equal(roomy, cramped) {
				first := slices.IndexFunc(roomy, func(d string) bool { return !slices.Contains(cramped, d) })
				t.Errorf("%s, seed %d: in memory %q, from disk %q", algorithm, seed, roomy[first], cramped[first])
			}
		}
	}
}
