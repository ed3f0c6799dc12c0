package rights

import (
	"flag"
	"fmt"
	"math/bits"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/ratelimit"
)

var (
	schedules = flag.Int("schedules", 30_000, "number of simulated schedules")
	firstSeed = flag.Uint64("first", 1, "seed of the first schedule")
)

const simSteps = 80

// hunt runs schedules until one exceeds a limit, and returns its seed, or 0.
func hunt(m mistake, first uint64, n int) (seed uint64, allowed int64) {
	var next, found atomic.Uint64
	var sum atomic.Int64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			w := &simWorld{}
			for found.Load() == 0 {
				i := next.Add(1)
				if i > uint64(n) {
					return
				}
				exceeded := w.run(first+i-1, m, simSteps)
				sum.Add(int64(w.allowed))
				if exceeded {
					found.Store(first + i - 1)
				}
			}
		})
	}
	wg.Wait()
	return found.Load(), sum.Load()
}

// A longer run: go test ./internal/core/rights -run NoSchedule -schedules=10000000 -first=$RANDOM
func TestNoScheduleExceedsALimit(t *testing.T) {
	seed, allowed := hunt(none, *firstSeed, *schedules)
	if seed != 0 {
		t.Fatalf("schedule %d exceeds a limit:\n%s", seed, explain(seed, none))
	}
	t.Logf("%d schedules, %.1f admissions in each", *schedules, float64(allowed)/float64(*schedules))
	if allowed < int64(*schedules) {
		t.Error("the nodes admit almost nothing, so the test shows nothing")
	}
}

func TestSimulatorCatchesMistakes(t *testing.T) {
	// Few schedules show these mistakes. The search begins at one that does, until the generator changes.
	first := map[mistake]uint64{declarationBeforeDisk: 114_571, budgetDividedAgain: 546_906, transfersOutliveRoster: 19_783}
	for m := none + 1; m < mistakes; m++ {
		seed, _ := hunt(m, max(first[m], 1), 600_000)
		if seed == 0 {
			t.Errorf("no schedule exceeds a limit with mistake %d", m)
		}
		t.Logf("schedule %d shows mistake %d", seed, m)
	}
}

// explain repeats a schedule and describes the nodes after each step.
func explain(seed uint64, m mistake) string {
	var b strings.Builder
	w := &simWorld{}
	w.begin(seed, m)
	for i := range simSteps {
		w.step()
		fmt.Fprintf(&b, "%d: %.2f s", i, float64(w.now)/float64(simSecond))
		for _, p := range w.nodes {
			w.describe(&b, p)
		}
		b.WriteByte('\n')
	}
	fmt.Fprintf(&b, "gone: %v\n", w.gone)
	return b.String()
}

func (w *simWorld) describe(b *strings.Builder, p *simNode) {
	fmt.Fprintf(b, " | node %d", p.id)
	if !p.running {
		b.WriteString(" stopped")
	}
	if p.copied {
		b.WriteString(" copied")
	}
	if p.used {
		fmt.Fprintf(b, " %.1f of %d", float64(p.bucket.Left(w.monoOf(p)))/simToken, p.bucket.capacity/simToken)
	}
	for i := range p.rosters.own.Rosters {
		r := &p.rosters.own.Rosters[i]
		fmt.Fprintf(b, " r%d%v", r.Version, r.Nodes)
		if r.Agreed {
			b.WriteByte('*')
		}
	}
	for i := range p.allowances {
		s, part := w.allowanceOf(p, p.allowances[i].start)
		if part != Closed {
			fmt.Fprintf(b, " [%d: %d of %d]", s.start, s.Left(part)/simToken, part/simToken)
		}
	}
}

// All parts of a limit add up to the limit, and all refills to at most its refill.
func TestPartsAddUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := Roster{}
		for i := range rapid.IntRange(1, 60).Draw(t, "nodes") {
			r.Nodes = append(r.Nodes, uint64(i*i+1))
		}
		unit := rapid.SampledFrom([]int64{1, ratelimit.Token}).Draw(t, "unit")
		whole := ratelimit.Limit{
			Capacity: rapid.Int64Range(1, 1<<53).Draw(t, "size"),
			RateNum:  rapid.Uint64Range(1, 1<<53).Draw(t, "num"), RateDen: rapid.Uint64Range(1, 1<<63).Draw(t, "den"),
		}
		seed := rapid.Uint64().Draw(t, "seed")
		sum, refill := int64(0), 0.0
		for _, id := range r.Nodes {
			l := r.part(id, whole.Capacity, unit, seed).limit(&whole)
			sum += l.Capacity
			refill += float64(l.RateNum) / float64(l.RateDen)
			if (l.Capacity == 0) != (l.RateNum == 0) && bits.Len64(whole.RateDen) < 50 {
				t.Fatalf("a part of %d refills at %d/%d", l.Capacity, l.RateNum, l.RateDen)
			}
		}
		if sum != whole.Capacity {
			t.Fatalf("the parts add up to %d of %d", sum, whole.Capacity)
		}
		if most := float64(whole.RateNum) / float64(whole.RateDen); refill > most*(1+1e-12) {
			t.Fatalf("the refills add up to %v of %v", refill, most)
		}
	})
}

// A request may need more than the part of its node can ever hold. Tokens of other nodes pay for it
// directly.
func TestARequestLargerThanThePart(t *testing.T) {
	now := int64(1)
	shares := func(node uint64) *Shares {
		r := Roster{Version: 1, Nodes: []uint64{1, 2, 3}, First: true, Agreed: true, Age: forever}
		return &Shares{self: node, rosters: []Roster{r}}
	}
	var b [4]Bucket
	for id := uint64(1); id <= 3; id++ {
		s := shares(id)
		b[id] = NewBucket(now, s.Fill(now, &simLimit, simToken, simSeed), s.Limit(&simLimit, simToken, simSeed))
	}
	const need = 10 * simToken
	if b[1].Take(now, need) {
		t.Fatal("a node admits more than its part")
	}
	missing := need - b[1].Left(now)
	room := b[1].Reserve(now, missing)
	got := b[2].Give(now, missing/2, 0) + b[3].Give(now, missing/2, 0)
	if !b[1].Receive(now, room, got, need) {
		t.Fatalf("the nodes have %d tokens together, and the request for %d is denied", simSize, need)
	}
	if left := b[1].Left(now) + b[2].Left(now) + b[3].Left(now); left != simSize-need {
		t.Errorf("%d tokens are left of %d", left, simSize-need)
	}
}

func TestALostAnswerIsRepeated(t *testing.T) {
	var a, b Allowance
	b.Give(10, 1, 4, 0) // its answer is lost
	a.Receive(2, b.Give(10, 1, 3, 0))
	a.Receive(2, 4) // a late one
	if a.Left(0) != 7 || b.Left(10) != 3 {
		t.Errorf("the nodes have %d and %d, want 7 and 3", a.Left(0), b.Left(10))
	}
}
