package replicatest

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// BenchReplica opens a replica on an empty disk in memory.
func BenchReplica(b *testing.B, agents int) (*replica.Replica, []string) {
	names := AgentNamesFor("agent:", agents)
	return BenchReplicaOf(b, names), names
}

// AgentNamesFor returns n names with a prefix.
func AgentNamesFor(prefix string, agents int) []string {
	names := make([]string, agents)
	for i := range names {
		names[i] = fmt.Sprintf("%s%07d", prefix, i)
	}
	return names
}

// BenchReplicaOf has used each of the agents once.
func BenchReplicaOf(b *testing.B, names []string) *replica.Replica {
	store, err := storage.New(storage.NewMemory())
	if err != nil {
		b.Fatal(err)
	}
	now := crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}
	r, err := replica.Open(replica.Options{Cluster: "bench", Node: 1, Name: "n", Run: 1, Store: store, Default: PerHour(1_000_000_000), Seed: 1}, now)
	if err != nil {
		b.Fatal(err)
	}
	var out bucket.Outcome
	for i, name := range names {
		if err := r.Buckets.Consume(now, &ratelimit.Request{Tenant: "default", Agent: name, Tokens: Token}, &out); err != nil {
			b.Fatal(err)
		}
		if i%100_000 == 99_999 { // more at once would have to wait for the disk
			f := r.Peers.BeginFlush(now)
			r.Peers.EndFlush(f, now, store.Commit(f.Batch, false))
		}
	}
	return r
}

// CPUTime returns the CPU time of all threads of this process.
func CPUTime(b testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// PerMinute returns a limit that refills in a minute.
func PerMinute(name string, unit ratelimit.Unit, n int64) ratelimit.LimitSpec {
	return ratelimit.LimitSpec{
		Name: name, Unit: unit, Capacity: ratelimit.WholeQuantity(n), RefillRate: ratelimit.WholeQuantity(n), IntervalSeconds: ratelimit.Whole(60),
	}
}

// PerDay returns a daily budget.
func PerDay(name string, unit ratelimit.Unit, n int64) ratelimit.LimitSpec {
	return ratelimit.LimitSpec{
		Name: name, Unit: unit, Capacity: ratelimit.WholeQuantity(n),
		Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}},
	}
}

// Family is a tenant with a team of bots.
func Family(h *Host) {
	h.Limit(ratelimit.Policy{Name: "acme", Limits: []ratelimit.LimitSpec{PerDay("spend", ratelimit.Money, 100)}})
	h.Limit(ratelimit.Policy{Name: "team", Parent: "acme", Limits: []ratelimit.LimitSpec{PerMinute("tokens", ratelimit.Tokens, 1000)}})
	h.Limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Parent: "team", Limits: []ratelimit.LimitSpec{
		PerMinute("requests", ratelimit.Requests, 5), PerMinute("tokens", ratelimit.Tokens, 600),
	}})
}

// Dollar is one unit of money in the amounts of limits.
const Dollar = 1_000_000_000

// HeapInUse returns the bytes of live objects.
func HeapInUse() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// USD is one unit of money in the amounts of prices.
const USD = rating.Unit
