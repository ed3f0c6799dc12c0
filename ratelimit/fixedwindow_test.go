package ratelimit

import (
	"math/rand/v2"
	"testing"
	"time"
)

// The oracle is a counter for each window. At a checkpoint, the wall clock may be a millisecond off.
func TestAFixedWindowIsACounterForEachPeriod(t *testing.T) {
	const ms = int64(time.Millisecond)
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		size, seconds := 1+rng.Int64N(20), []int64{1, 7, 60, 86400, 365 * 86400}[rng.IntN(5)]
		sent, err := InlineWindow(size, seconds)
		l, parseErr := ParseInline(string(sent.AppendInline(nil)))
		if err != nil || parseErr != nil || l != sent || CompileInline(l).Policy.Limit() != l {
			t.Fatal(seed, sent, l, err, parseErr)
		}
		c, period, origin := CompileInline(l), seconds*1000, 1_700_000_000_000+rng.Int64N(1e9)
		wall, counts := origin, map[int64]int64{}
		b := NewBucket(0, &l, nil)
		b.Align(0, wall, &l)
		for range 200 {
			wall += []int64{0, 1, rng.Int64N(period / 2), period - wall%period, period - wall%period - 1}[rng.IntN(5)]
			now, n := (wall-origin)*ms, 1+rng.Int64N(size)
			if rng.IntN(5) == 0 {
				b = Restore(now, wall, &l, nil, b.Checkpoint(now, wall+rng.Int64N(3)-1, &l, nil, nil))
			}
			fits := counts[wall/period]+n <= size
			if fits {
				counts[wall/period] += n
			}
			d, end := b.Decide(now, c, nil, n*Token), time.Duration((period-wall%period)*ms)
			if d.Allowed != fits || d.Remaining != (size-counts[wall/period])*Token || d.Reset != end || !fits && d.RetryAfter != end {
				t.Fatalf("seed %d: %+v after %d of %d, %v before the end", seed, d, counts[wall/period], size, end)
			}
		}
	}
}

func TestWhatAFixedWindowCannotHave(t *testing.T) {
	for name, change := range map[string]func(*Policy){
		"strict":   func(p *Policy) { p.Mode = ModeStrict },
		"pool":     func(p *Policy) { p.Pool = "shared" },
		"fraction": func(p *Policy) { p.IntervalSeconds = Whole(1) / 2 },
	} {
		p := windowPolicy(5, Whole(60), "")
		change(&p)
		if p.Validate() != nil {
			t.Fatal(name, p.Validate())
		}
		p.Envoy = (&EnvoyTerms{FixedWindow: true})
		if p.Validate() == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}
