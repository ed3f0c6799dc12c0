package replica_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// subscribers is a replica whose customers have a monthly limit and credit.
type subscribers struct {
	*replica.Replica
	b     testing.TB
	now   crdt.Instant
	names []string
}

// newSubscribers returns customers who have made a call in each of 36 past months.
func newSubscribers(b testing.TB, count int, isAllowance bool) *subscribers {
	s := &subscribers{b: b, names: AgentNamesFor("customer:", count), now: crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}}
	store, err := storage.OpenPebble(b.TempDir(), storage.Options{})
	s.must(err)
	b.Cleanup(func() { s.must(store.Close()) })
	s.start(store, 1)
	plenty := ratelimit.WholeQuantity(1_000_000)
	monthly := ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}}
	_, _, _, err = s.Config.PutPolicy(s.now, "default", ratelimit.Policy{Name: "plan", Match: "customer:*", Limits: []ratelimit.LimitSpec{
		{Name: "month", Unit: ratelimit.Money, Capacity: plenty, Terms: monthly, Allowance: isAllowance},
		{Name: "credit", Unit: ratelimit.Money, Capacity: plenty, Prepaid: true},
	}}, nil)
	s.must(err)
	for range 36 {
		s.callEach()
		s.pass(31 * 24 * time.Hour)
		s.collect()
	}
	s.callEach()
	return s
}

func (s *subscribers) start(store *storage.Store, run crdt.Origin) {
	var err error
	s.Replica, err = replica.Open(replica.Options{Cluster: "bench", Node: 1, Name: "n", Run: run, Store: store, Default: PerHour(1), Seed: 1}, s.now)
	s.must(err)
}

func (s *subscribers) must(err error) {
	if err != nil {
		s.b.Fatal(err)
	}
}

// pass moves the clock, and flushes without the fsync.
func (s *subscribers) pass(d time.Duration) {
	s.now.Wall += d.Milliseconds()
	s.now.Mono += int64(d)
	f := s.Peers.BeginFlush(s.now)
	err := s.Node.Store.Commit(f.Batch, false)
	s.Peers.EndFlush(f, s.now, err)
	s.must(err)
}

// collect walks once over the store, as a running node does again and again.
func (s *subscribers) collect() {
	_, err := s.Collect(s.now, math.MaxInt)
	s.must(err)
	s.pass(time.Second)
}

// callEach reserves, settles and bills one call of each customer, and returns the CPU time.
func (s *subscribers) callEach() time.Duration {
	began := CPUTime(s.b)
	ids := make([]hold.ID, len(s.names))
	for i, name := range s.names {
		call := ratelimit.Request{Tenant: "default", Agent: name, Tokens: 100 * Token, Money: 9_000_000}
		out, err := s.Holds.Open(s.now, &hold.Request{Request: call, TTL: time.Minute})
		if err != nil || !out.Decision.Allowed {
			s.b.Fatal(out.Decision, err)
		}
		ids[i] = out.Hold.ID
	}
	s.pass(100 * time.Millisecond)
	for _, id := range ids {
		_, _, err := s.Holds.Settle(s.now, &hold.Settlement{
			Tenant: "default", ID: id, Used: 60 * Token, Money: 3_000_000, MoneyGiven: true, Final: true,
			Usage: &rating.Event{Model: "m", Usage: rating.Usage{InputTokens: 60}},
		})
		s.must(err)
	}
	s.pass(100 * time.Millisecond)
	return CPUTime(s.b) - began
}

func TestTheClosedMonthsOfAWalletLeaveTheMemory(t *testing.T) {
	s := newSubscribers(t, 1, true)
	keys, err := s.Buckets.Cells.Keys(crdt.KindBucket, crdt.AgentPrefix("default", s.names[0]))
	s.must(err)
	var stored, resident int
	for _, key := range keys {
		if crdt.MayBeAllowance(key) {
			stored++
			if s.Buckets.Collector.IsResident(crdt.KindBucket, key) {
				resident++
			}
		}
	}
	if stored < 37 || resident > 8 {
		t.Errorf("of the sums of 37 months, %d are stored, and %d are in memory", stored, resident)
	}
}

// BenchmarkWallet compares a metered call under an allowance and credit with one under a monthly
// budget and credit. It leaves out the sockets and the fsync, which both have in common. One node has
// run through all the months, and is then restarted.
func BenchmarkWallet(b *testing.B) {
	budget, wallet := newSubscribers(b, 1000, false), newSubscribers(b, 1000, true)
	compare := func(b *testing.B) {
		var ratios []float64
		for b.Loop() {
			first, second := budget.callEach(), wallet.callEach()+wallet.callEach()
			ratios = append(ratios, float64(second)/float64(first+budget.callEach()))
		}
		slices.Sort(ratios)
		b.ReportMetric(ratios[len(ratios)/2], "wallet/budget")
	}
	b.Run("running", compare)
	for _, s := range []*subscribers{budget, wallet} {
		s.start(s.Node.Store, 2)
		s.callEach()
	}
	b.Run("restarted", compare)
}
