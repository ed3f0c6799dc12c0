package strict

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/sim/rig"
)

// While a budget has no policy, the nodes do not know its size. They still hand it over exactly.
func TestAPausedBudgetOutlastsRestartsAndNewNodes(t *testing.T) {
	for seed := *first; seed < *first+*schedules/8; seed++ {
		var story strings.Builder
		if err := runPauses(seed, &story); err != nil {
			t.Fatalf("%s\nseed %d: promise: %v", &story, seed, err)
		}
	}
}

func runPauses(seed uint64, story io.Writer) (err error) {
	w := newWorld(seed, Seen{}, story)
	defer rig.Catch(seed, &err)
	w.begin(3, pick(w, switchAgent, rollAgent, teamAgent))
	w.converge()
	p := w.policiesOf(w.agents[0])[0]
	left := int64(size)
	switch w.agents[0] {
	case rollAgent:
		p.Since = time.UnixMilli(rig.Epoch)
		w.Now += hourMS
		left += rollover
	case teamAgent: // Money is divided in another unit than tokens.
		p = ratelimit.Policy{Name: p.Name, Limits: p.Limits, Terms: p.Terms, Durability: p.Durability}
		left = int64(p.Limits[0].Capacity)
	}
	store := func(p ratelimit.Policy) {
		w.put(w.Running()[0], p)
		w.converge()
	}
	store(p)
	for range 3 {
		for range w.Rand.Int64N(left + 1) {
			if w.consume(pick(w, w.Running()...), 1) {
				left--
			}
		}
		w.converge()
		if !w.OneIn(4) {
			w.Logf("the budget pauses with %d left", left)
			store(ratelimit.Policy{Name: p.Name, Capacity: 1, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)})
		}
		for range 1 + w.Rand.IntN(3) {
			w.restartOrReplace(pick(w, w.Running()...))
		}
		store(p)
	}
	before := w.Seen["call under a budget"]
	w.takeAll() // Without news from the peers, only the rights bound the calls.
	w.converge()
	w.useUp()
	if got := int64(w.Seen["call under a budget"] - before); got != left {
		w.Fail("%s can use %d after its pauses, expected %d", w.agents[0], got, left)
	}
	return nil
}

func (w *world) restartOrReplace(m *machine) {
	if w.OneIn(3) {
		successor := w.newMachine()
		if w.OneIn(2) {
			w.LoadFrom(successor, m)
		}
		w.start(successor)
		w.converge()
		w.retire(m)
	} else {
		w.stopTogether(20, []*machine{m})
		w.converge()
		w.revive(m)
	}
	w.converge()
}
