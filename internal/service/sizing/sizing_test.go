package sizing

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

var bot = Kind{"default", "bot", "gpt-4"}

func TestForecastWithoutHistory(t *testing.T) {
	b := NewBook(10)
	for n := range Trusted {
		if f := b.Forecast(bot, 500); f.Tokens != 500 || f.Source != FromBound {
			t.Fatalf("after %d answers: %+v", n, f)
		}
		b.Observe(bot, 100, 500)
	}
	if f := b.Forecast(bot, 500); f.Tokens != 100 || f.Source != FromAgent || f.Seen != Trusted || f.Coverage != 1 {
		t.Errorf("%+v", f)
	}
	other := bot
	other.Agent = "other"
	if f := b.Forecast(other, 500); f.Tokens != 100 || f.Source != FromTenant {
		t.Errorf("a new agent: %+v", f)
	}
	other.Tenant = "acme"
	if f := b.Forecast(other, 500); f.Source != FromBound {
		t.Errorf("another tenant: %+v", f)
	}
	if f := b.Forecast(bot, 7); f.Tokens != 7 {
		t.Errorf("above the bound: %+v", f)
	}
}

// In the long run, the target fraction of answers exceeds the forecast, for any distribution
// and after it changes.
func TestCoverage(t *testing.T) {
	for name, draw := range map[string]func(rng *rand.Rand, i int) int64{
		"lognormal": func(rng *rand.Rand, _ int) int64 { return int64(math.Exp(5 + rng.NormFloat64())) },
		"uniform":   func(rng *rand.Rand, _ int) int64 { return rng.Int64N(4000) },
		"two kinds": func(rng *rand.Rand, _ int) int64 { return []int64{20, 20, 20, 3000}[rng.IntN(4)] + rng.Int64N(20) },
		"shift": func(rng *rand.Rand, i int) int64 {
			return int64(math.Exp(4 + 2*float64(i/5000%2) + rng.NormFloat64()/2))
		},
	} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(1, 2))
			b := NewBook(10)
			missed, held := 0, int64(0)
			const n = 20_000
			for i := range n {
				f, got := b.Forecast(bot, 1<<20), draw(rng, i)
				if got > f.Tokens {
					missed++
				}
				if i >= Trusted {
					held += f.Tokens
				}
				b.Observe(bot, got, f.Tokens)
			}
			if share := float64(missed) / n; math.Abs(share-Miss) > 0.01 {
				t.Errorf("%.3f exceeded their forecast", share)
			}
			if f := b.Forecast(bot, 1<<20); math.Abs(f.Coverage-(1-Miss)) > 0.01 {
				t.Errorf("reported coverage %.3f", f.Coverage)
			}
			if held/n > 1<<16 {
				t.Errorf("%d tokens were held on average", held/n)
			}
		})
	}
}

func TestInvalidObservations(t *testing.T) {
	b := NewBook(10)
	for _, n := range []int64{math.MaxInt64, 0, -5, math.MinInt64, 1} {
		for range 50 {
			b.Observe(bot, n, n/2)
		}
		if f := b.Forecast(bot, 1000); f.Tokens < 0 || f.Tokens > 1000 {
			t.Errorf("after %d: %+v", n, f)
		}
	}
}

func TestLeastRecentlyUsedIsEvicted(t *testing.T) {
	b := NewBook(4)
	for i := range 100 {
		k := bot
		k.Agent = fmt.Sprint(i)
		for range Trusted {
			b.Observe(k, 10, 10)
		}
		if f := b.Forecast(k, 100); f.Source != FromAgent {
			t.Fatalf("%d: %+v", i, f)
		}
		if b.Len() > 4 || len(b.entries) > 5 {
			t.Fatalf("%d kinds in %d entries", b.Len(), len(b.entries))
		}
	}
	// All agents use the record of the tenant.
	if f := b.Forecast(Kind{"default", "new", "gpt-4"}, 100); f.Source != FromTenant || f.Seen != 100*Trusted {
		t.Errorf("%+v", f)
	}
}

func FuzzForecast(f *testing.F) {
	f.Add([]byte{1, 2, 3, 255}, int64(100))
	f.Fuzz(func(t *testing.T, sizes []byte, most int64) {
		most = max(most, 0)
		b := NewBook(2)
		for _, s := range sizes {
			b.Observe(bot, int64(s)<<(s%56), most)
			if got := b.Forecast(bot, most).Tokens; got < 0 || got > most {
				t.Fatalf("%d of %d", got, most)
			}
		}
	})
}

func TestForecastIsAnObservedLength(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		lengths := []int64{12, 3000, rng.Int64N(100), rng.Int64N(50_000)}[:2+seed%3]
		b := NewBook(10)
		var observed []int64
		for i := range 200 {
			observed = append(observed, lengths[rng.IntN(len(lengths))])
			b.Observe(bot, observed[i], 0)
			recent := observed[max(len(observed)-remembered, 0):]
			f := b.Forecast(bot, 1<<20)
			if f.Longest != slices.Max(recent) || f.Source != FromBound && !slices.Contains(recent, f.Tokens) {
				t.Fatalf("seed %d: %+v after %v", seed, f, recent)
			}
		}
	}
}
