package edge

import (
	"flag"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/replicatest"
)

var (
	edges     = flag.Int("edges", 100, "number of edge nodes")
	long      = flag.Bool("long", false, "simulate all ranks of the population, for three minutes")
	schedules = flag.Uint64("schedules", 12, "number of schedules with faults")
)

// staleness is τ of the bound: a report, a push between two full nodes, the next report of another edge node, and four delays.
const staleness = 3*interval*step + 4*step

// The population has 100,000 agents with Zipf demand and 100,000 calls/s. A sample of ranks stands for it. Each rank appears within its
// limit and at twice its limit, with the weights 95 % and 5 %. A bucket holds a minute of refill, and at least 20 calls.
func TestRowsPerDecision(t *testing.T) {
	const agents, calls = 100_000, 100_000
	samples, length := 12.0, 90*time.Second
	if *long {
		samples, length = 60, 3*time.Minute
	}
	w := newWorld(t, 1, replicatest.PerHour(1000))
	type agent struct {
		name                 string
		rate, refill, weight float64
		capacity             int64
		burst                float64
	}
	var population []*agent
	harmonic := math.Log(agents) + 0.5772
	for i, from := 1.0, 1; from <= agents; i++ {
		to := max(int(math.Pow(agents+1, i/samples)+0.5), from+1)
		rate := 0.0
		for rank := from; rank < to; rank++ {
			rate += calls / harmonic / float64(rank) / float64(to-from)
		}
		for _, a := range []*agent{
			{name: fmt.Sprint("within-", from), refill: rate / (0.02 * math.Pow(25, w.rng.Float64())), weight: 0.95},
			{name: fmt.Sprint("above-", from), refill: rate / 2, weight: 0.05},
		} {
			a.rate, a.weight, a.capacity = rate, a.weight*float64(to-from), max(int64(60*a.refill), 20)
			w.put(refilling(a.name, a.capacity, a.refill))
			population = append(population, a)
		}
		from = to
	}
	w.run(time.Second, nil)
	w.start(*edges)
	clear(w.rows)
	w.run(length, func() {
		for _, a := range population {
			if a.burst == 0 || w.steps%100 == 0 {
				a.burst = w.rng.ExpFloat64() // of this second
			}
			w.offer(a.name, a.rate*a.burst)
		}
	})
	var rows, decisions, forwarded, worst float64
	for _, a := range population {
		rows += a.weight * float64(w.rows[a.name])
		decisions += a.weight * float64(w.decisions[a.name])
		forwarded += a.weight * float64(w.forwarded[a.name])
		allowed, admitted := float64(a.capacity)+a.refill*length.Seconds(), float64(w.admitted[a.name])
		worst = max(worst, (admitted-allowed)/float64(a.capacity))
		if usable := min(float64(w.decisions[a.name]), allowed); admitted < 0.9*usable-2 {
			t.Errorf("%s got %.0f of %.0f calls", a.name, admitted, usable)
		}
	}
	t.Logf("%d edge nodes: %.2f rows per decision, %.2f %% forwarded, largest excess %.1f %% of a capacity",
		*edges, rows/decisions, 100*forwarded/decisions, 100*worst)
	if rows/decisions > 5 || forwarded/decisions > 0.01 || worst > 0.3 {
		t.Error("want at most 5 rows per decision, 1 % forwarded, and 30 % excess")
	}
}

// A flood exceeds its limit by at most θ + d·τ, and gets all of it. θ is at most C/100 when the limit is nearly used up.
func TestFloodsStayWithinTheBound(t *testing.T) {
	w := newWorld(t, 2, replicatest.PerHour(1000))
	floods := map[string]float64{"rate-10": 10, "rate-100": 100, "rate-1000": 1000, "budget-100": 100, "budget-1000": 1000}
	w.put(monthly("budget-100", 1000))
	w.put(monthly("budget-1000", 1000))
	w.full[0].Take("budget-100", 150) // so that notices for each tenth would not happen to meet the end of the budget
	w.admitted["budget-100"] = 150
	w.run(time.Second, nil)
	w.start(*edges)
	began := w.steps
	w.run(15*time.Second, func() {
		for _, agent := range []string{"rate-100", "rate-1000", "budget-100", "budget-1000"} {
			w.offer(agent, floods[agent])
		}
	})
	w.run(100*time.Second, func() { w.offer("rate-10", 12) })
	for agent, rate := range floods {
		allowed := 1000.0
		if agent[0] == 'r' {
			allowed += (time.Duration(w.steps-began) * step).Hours() * 1000
		}
		admitted := float64(w.admitted[agent])
		t.Logf("%s: %.0f of 1000", agent, admitted)
		if admitted < 1000 || admitted > min(allowed+10+rate*staleness.Seconds(), 1300) {
			t.Errorf("%s: %.0f calls were admitted", agent, admitted)
		}
	}
	for _, e := range w.start(5) {
		if w.take(e, "rate-1000", 200) || w.take(e, "budget-1000", 1) {
			t.Error("a new edge node admits an exhausted agent")
		}
	}
}

// The floor of a small bucket would forgive most of the excess of each burst.
func TestASmallBucketHoldsAgainstALastingFlood(t *testing.T) {
	w := newWorld(t, 3, refilling("default", 10, 10))
	w.start(*edges)
	w.run(time.Second, func() { w.offer("a", 1000) })
	first := w.admitted["a"]
	w.run(30*time.Second, func() { w.offer("a", 1000) })
	t.Logf("%d calls in the first second, then %d in 30 s", first, w.admitted["a"]-first)
	if got := w.admitted["a"] - first; got < 250 || got > 390 {
		t.Errorf("%d calls were admitted in 30 s at 10 per second", got)
	}
	w.run(10*time.Second, nil)
	admitted, forwarded, decisions := w.admitted["a"], w.forwarded["a"], w.decisions["a"]
	w.run(10*time.Second, func() { w.offer("a", 2) })
	if w.admitted["a"]-admitted != w.decisions["a"]-decisions || w.forwarded["a"] != forwarded {
		t.Error("edge nodes do not allow calls alone after the flood")
	}
}

func TestALimitIsUsableAfterARefundAResetAndANewPolicy(t *testing.T) {
	w := newWorld(t, 4, replicatest.PerHour(100))
	w.put(monthly("budget", 100))
	nodes := w.start(4)
	w.run(time.Second, nil)
	for _, agent := range []string{"rate", "budget"} {
		raised := replicatest.PerHour(1000)
		raised.Name = agent
		if agent == "budget" {
			raised = monthly(agent, 1000)
		}
		for _, c := range []struct {
			name  string
			amend func() error
		}{
			{"nothing", func() error { return nil }},
			{"a refund", func() error {
				_, _, err := w.full[1].Buckets.Refund(w.Now, request(agent, 100), nil)
				return err
			}},
			{"a reset", func() error { _, err := w.full[2].Buckets.ResetLimits(w.Now, "default", agent); return err }},
			{"a deletion", func() error { _, err := w.full[0].Buckets.Epochs.DeleteAgent(w.Now, "default", agent); return err }},
		} {
			w.must(c.amend())
			w.run(2*time.Second, nil)
			if late := w.start(1)[0]; !w.take(nodes[0], agent, 50) || !w.take(late, agent, 45) {
				t.Errorf("%s is not usable after %s", agent, c.name)
			}
			w.run(time.Second, nil)
			for _, e := range w.edges {
				if w.take(e, agent, 10) {
					t.Errorf("%s does not hold after %s", agent, c.name)
				}
			}
		}
		w.put(raised)
		w.run(time.Second, nil)
		if !w.take(nodes[1], agent, 890) || w.take(nodes[1], agent, 30) {
			t.Errorf("%s does not follow its new policy", agent)
		}
	}
}

// One edge node has all calls of an agent, so no notice may return tokens to it that it has taken.
func TestAnAgentAtOneEdgeNodeGetsExactlyItsBudget(t *testing.T) {
	w := newWorld(t, 5, monthly("default", 1000))
	e := w.start(3)[0]
	w.run(20*time.Second, func() {
		w.take(e, "a", 1)
		if w.steps%interval == 5 && w.admitted["a"] < 800 {
			if w.full[0].Take("a", 7) {
				w.admitted["a"] += 7
			}
		}
	})
	if w.admitted["a"] != 1000 {
		t.Errorf("%d tokens were admitted", w.admitted["a"])
	}
}

// Each call is refunded before the next one, so the true use never becomes significant.
func TestRefundsOfSmallCallsReachTheirEdgeNode(t *testing.T) {
	w := newWorld(t, 6, replicatest.PerHour(100))
	w.put(monthly("budget", 100))
	e := w.start(1)[0]
	w.run(time.Second, nil)
	for i := range 100 {
		for _, agent := range []string{"rate", "budget"} {
			if !w.take(e, agent, 4) {
				t.Fatalf("call %d of %s is denied", i, agent)
			}
			w.run(300*time.Millisecond, nil)
			_, _, err := w.full[e.Home().Node-1].Buckets.Refund(w.Now, request(agent, 4), nil)
			w.must(err)
		}
	}
}

func TestEdgeNodesLearnWhatAnyFullNodeAdmits(t *testing.T) {
	w := newWorld(t, 6, replicatest.PerHour(100))
	e := w.start(1)[0]
	for _, f := range w.full {
		agent := fmt.Sprint("at-", f.ID)
		f.Take(agent, 100)
		w.run(staleness, nil)
		if w.take(e, agent, 1) {
			t.Errorf("the edge node does not know what node %s has admitted", f.ID)
		}
	}
}

func TestANoticeKeepsWhatItsHomeHadNotBooked(t *testing.T) {
	w := newWorld(t, 6, monthly("default", 1000))
	e := w.start(1)[0]
	home := w.full[e.Home().Node-1]
	w.run(50*time.Millisecond, nil)
	for ; e.Unreported() || w.steps%interval != (e.phase+3)%interval; w.step() {
	}
	home.Take("a", 200)
	w.must(home.home.Tick(w.Now)) // the notice lacks the next report, which is too small for another one
	w.take(e, "a", 90)
	w.run(time.Second, nil)
	if w.take(e, "a", 711) || !w.take(e, "a", 710) {
		t.Error("the edge node does not have exactly 710 tokens")
	}
}

func TestAHomeFindsNoticesInItsStore(t *testing.T) {
	w := newWorld(t, 7, replicatest.PerHour(100))
	w.put(monthly("budget", 100))
	const agents = 17_000 // more than a step of the scan, and than one answer carries
	for i := range agents {
		w.full[0].Take(fmt.Sprint("a", i), 100)
	}
	w.full[0].Take("budget", 100)
	w.Settle()
	for _, f := range w.full {
		f.Crash()
	}
	e := w.start(1)[0]
	for i := range agents {
		if w.take(e, fmt.Sprint("a", i), 5) {
			t.Fatalf("the edge node does not know what agent %d consumed before the restart", i)
		}
	}
	if w.take(e, "budget", 1) || !w.take(e, "other", 100) {
		t.Error("the edge node does not know the budget, or denies a new agent")
	}
}

func TestWithoutRoomFullNodesDecide(t *testing.T) {
	for name, tune := range map[string]func(*world){
		"edge node": func(w *world) { w.maxBuckets = 20 },
		"home":      func(w *world) { w.maxNotices = 20 },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 8, refilling("default", 100, 2), tune)
			nodes := w.start(2)
			for i := range 50 {
				w.take(nodes[0], fmt.Sprint("a", i), 100)
			}
			w.run(time.Second, nil)
			for i := range 50 {
				if w.take(nodes[1], fmt.Sprint("a", i), 50) {
					t.Fatalf("agent %d was admitted twice", i)
				}
			}
			w.run(3*time.Minute, nil)
			for _, e := range nodes {
				w.take(e, "b", 1)
				if w.forwarded["b"] > 0 || e.Replica().Buckets.Cells.InMemory() > 1 {
					t.Errorf("an edge node has not recovered, and keeps %d buckets", e.Replica().Buckets.Cells.InMemory())
				}
			}
		})
	}
}
