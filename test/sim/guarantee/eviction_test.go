package guarantee

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// randomCalls makes the calls of a seed on three connected nodes, and returns their answers, and
// how many cells the first node has evicted. The nodes exchange pages just before each call, so no
// level contains a prediction.
func randomCalls(t *testing.T, algorithm string, seed uint64, residentCells int) (answers []string, evicted uint64) {
	s := newSteady(t, algorithm, false, residentCells)
	random := Seeded(seed)
	var open []hold.ID
	for range 80 {
		// A record adds a millisecond to each call of a sliding window. With these pauses, no call
		// comes exactly one window after another.
		s.Pass([]time.Duration{0, 1_013, 3_039, 12_156}[random.IntN(4)] * time.Millisecond)
		// A page at the very instant of a flush does not count as later than its records.
		flushAll(s.World)
		s.Pass(time.Millisecond)
		flushAll(s.World)
		h := s.Nodes[random.IntN(len(s.Nodes))]
		tokens := 1 + random.Int64N(120)
		q := ratelimit.Request{Tenant: "default", Agent: "customer", Tokens: tokens * Token}
		allowed := true
		switch kind := random.IntN(8); {
		case kind == 0:
			_, _, err := h.Buckets.Refund(s.Now, &q, nil)
			s.must(err)
		case kind <= 2:
			out, err := h.Holds.Open(s.Now, &hold.Request{Request: q, TTL: time.Hour})
			s.must(err)
			if allowed = out.Decision.Allowed; allowed {
				open = append(open, out.Hold.ID)
			}
		case kind <= 4 && len(open) > 0:
			_, _, err := h.Holds.Settle(s.Now, &hold.Settlement{Tenant: "default", ID: open[0], Used: q.Tokens / 4, Final: true})
			s.must(err)
			open = open[1:]
		default:
			allowed = h.Take("customer", tokens)
		}
		answers = append(answers, fmt.Sprintf("node %d: %t, %d tokens left", h.ID, allowed, h.Level("customer")/Token))
		s.exchange()
	}
	return answers, s.Nodes[0].Buckets.Stats(s.Now).Evicted
}

func TestEvictionChangesNoDecisionOfConnectedNodes(t *testing.T) {
	for _, algorithm := range algorithms {
		for seed := range uint64(10) {
			roomy, _ := randomCalls(t, algorithm, seed, 1000)
			cramped, evicted := randomCalls(t, algorithm, seed, 1)
			if evicted == 0 {
				t.Fatal("no cell has left the memory")
			}
			for i := range roomy {
				if roomy[i] != cramped[i] {
					t.Errorf("%s, seed %d, step %d: in memory %q, from disk %q", algorithm, seed, i, roomy[i], cramped[i])
					break
				}
			}
		}
	}
}
