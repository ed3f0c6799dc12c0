package whole

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

var (
	firstSeed = flag.Uint64("first", 1, "the first seed of the generated tests")
	seeds     = flag.Uint64("seeds", 2, "the number of their seeds")
)

var regions = []string{"us", "eu", "ap"}

// forSeeds runs a test in drawn worlds. Their regions are 20 to 300 ms apart, and lose up to 1 %.
func forSeeds(t *testing.T, test func(*world, *rand.Rand)) {
	for i := range *seeds {
		seed := *firstSeed + i
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				w := &world{WAN: faults.NewWAN(seed), t: t}
				chance := rand.New(rand.NewPCG(seed, 1))
				for i, region := range regions {
					w.Connect(region, regions[(i+1)%len(regions)], faults.Link{
						RoundTrip: time.Duration(20+chance.IntN(281)) * time.Millisecond,
						Loss:      pick(chance, 0, 0.001, 0.01),
						Rate:      pick(chance, 0, weakRate, 10*weakRate),
					})
				}
				test(w, chance)
			})
		})
	}
}

func pick[T any](chance *rand.Rand, choices ...T) T { return choices[chance.IntN(len(choices))] }

// A cluster and one central node get the same calls, at three times their limits.
func TestGeneratedRegionsAdmitWhatOneLimiterAdmits(t *testing.T) {
	forSeeds(t, func(w *world, chance *rand.Rand) {
		sites := w.cluster([]string{"eu1", "ap1", "us1", "ap2", "eu2"}[:2+chance.IntN(4)]...)
		central := w.site("us9").start()
		rate := 5 + chance.IntN(10)
		policies := map[string]string{
			"rate":   fmt.Sprintf(`"capacity":%d,"refill_rate":%d,"interval_seconds":1`, rate*pick(chance, 1, 2, 10), rate),
			"budget": fmt.Sprintf(`"capacity":%d,"window":{"unit":"month"}`, 60*rate),
			"strict": fmt.Sprintf(`"capacity":%d,"window":{"unit":"month"},"mode":"strict"`, 60*rate),
		}
		for agent, terms := range policies {
			for _, s := range []*site{sites[0], central} {
				s.must("PUT /v1/policies/"+agent, fmt.Sprintf(`{"match":%q,%s}`, agent, terms))
			}
		}
		pick(chance, sites...).load(pick(chance, 20, 200), pick(chance, 100, 20_000))
		w.Isolate(pick(chance, regions...))
		pass(time.Duration(chance.IntN(20)) * time.Second)
		w.Heal()
		pass(30 * time.Second)

		callers := make([]*site, 7) // the load is uneven
		for i := range callers {
			callers[i] = pick(chance, sites...)
		}
		var agents sync.WaitGroup
		for agent := range policies {
			agents.Go(func() {
				var admitted atomic.Int64
				paced(3*rate, time.Minute, func(i int) {
					central.consume(agent, 1)
					if callers[i%len(callers)].consume(agent, 1) {
						admitted.Add(1)
					}
				})
				pass(5 * time.Second)
				w.compare(agent, int(admitted.Load()), central.consumed(agent), sites)
			})
		}
		agents.Wait()
	})
}

func (w *world) compare(agent string, admitted, ideal int, sites []*site) {
	excess := 100 * float64(admitted-ideal) / float64(ideal)
	w.t.Logf("%s: %d nodes admitted %d, and one node %d: %+.1f %%", agent, len(sites), admitted, ideal, excess)
	if math.Abs(excess) > 3 || (agent == "strict" && excess > 0) {
		w.t.Errorf("%s: the difference is too large", agent)
	}
	for _, s := range sites {
		if got := s.consumed(agent); got != admitted {
			w.t.Errorf("%s: %s counts %d", agent, s.Name, got)
		}
	}
}
