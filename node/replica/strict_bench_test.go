package replica

import (
	"runtime"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// BenchmarkStrict is a decision with local rights beside one of an eventual limit, in one process and by
// turns. Both have the durability reserve.
func BenchmarkStrict(b *testing.B) {
	r := benchReplicaOf(b, nil)
	now := Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}
	flush := func() {
		f := r.BeginFlush(now)
		r.EndFlush(f, now, r.store.Commit(f.Batch, false))
	}
	for range 5 {
		if _, _, err := r.PrepareRights(now); err != nil {
			b.Fatal(err)
		}
		flush()
	}
	for _, mode := range []string{ratelimit.ModeEventual, ratelimit.ModeStrict} {
		p := perHour(1 << 32)
		p.Name, p.Match, p.Durability = mode, mode+"-*", ratelimit.Reserve
		if mode == ratelimit.ModeStrict {
			p.Mode = mode
		}
		if _, _, _, err := r.PutPolicy(now, "default", p, nil); err != nil {
			b.Fatal(err)
		}
	}
	const agents = 10_000
	eventual, strict := agentNamesFor("eventual-", agents), agentNamesFor("strict-", agents)
	var out Outcome
	limits := make([]ratelimit.LimitState, 1) // the API reuses this memory, too
	one := func(name string) {
		now.Mono += 1000
		for {
			q := Request{Tenant: "default", Agent: name, Tokens: token, Limits: limits}
			if err := r.Consume(now, &q, &out); err != nil {
				b.Fatal(err)
			}
			if !out.Again {
				break
			}
			flush()
		}
		if !out.Decision.Allowed {
			b.Fatal(out.Decision)
		}
	}
	turn := func(names []string) time.Duration {
		before := cpuTime(b)
		for i := range 20 * agents {
			one(names[i%agents])
		}
		return cpuTime(b) - before
	}
	memory := func(names []string) float64 {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for i := 0; i < agents; i += 100 { // one flush for a hundred agents
			for _, name := range names[i : i+100] {
				q := Request{Tenant: "default", Agent: name, Tokens: token}
				if err := r.Consume(now, &q, &out); err != nil {
					b.Fatal(err)
				}
			}
			flush()
		}
		turn(names)
		runtime.GC()
		runtime.ReadMemStats(&after)
		return float64(after.HeapAlloc-before.HeapAlloc) / agents
	}
	eventualBytes, strictBytes := memory(eventual), memory(strict)
	var base, with time.Duration
	b.ReportAllocs()
	for b.Loop() {
		base += turn(eventual)
		with += turn(strict)
	}
	n := float64(b.N * 20 * agents)
	b.ReportMetric(float64(base)/n, "eventual-ns")
	b.ReportMetric(float64(with)/n, "strict-ns")
	b.ReportMetric(float64(with)/float64(base), "ratio")
	b.ReportMetric(eventualBytes, "eventual-B/agent")
	b.ReportMetric(strictBytes, "strict-B/agent")
}
