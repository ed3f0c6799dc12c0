package bucket_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// twins are two replicas that get the same calls: one keeps everything in memory, and the other evicts all that it may
// after each flush.
type twins struct {
	now        crdt.Instant
	roomy      *replica.Replica
	cramped    *replica.Replica
	perSecond  int64
	everPutOut uint64
}

func newTwins(t *rapid.T, perSecond int64) *twins {
	w := &twins{now: crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}, perSecond: perSecond}
	w.roomy, w.cramped = w.open(t, 1000), w.open(t, 1)
	return w
}

func (w *twins) open(t *rapid.T, resident int) *replica.Replica {
	store, err := storage.New(storage.NewMemory())
	if err != nil {
		t.Fatal(err)
	}
	policy := ratelimit.Policy{Name: "p", Capacity: 50, RefillRate: ratelimit.Decimal(w.perSecond * ratelimit.Token), IntervalSeconds: ratelimit.Token}
	r, err := replica.Open(replica.Options{Cluster: "c", Node: 1, Name: "n", Run: 1, Store: store, Default: policy, ResidentCells: resident, Shards: 2, Seed: 1}, w.now)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// both makes a call on each replica and compares the results.
func (w *twins) both(t *rapid.T, what string, call func(r *replica.Replica) string) {
	if a, b := call(w.roomy), call(w.cramped); a != b {
		t.Fatalf("%s: %s in memory, %s from disk", what, a, b)
	}
}

// flush flushes both; what is done meanwhile waits for the next one.
func (w *twins) flush(t *rapid.T, meanwhile func()) {
	replicas := []*replica.Replica{w.roomy, w.cramped}
	var flushes []*replication.Flush
	for _, r := range replicas {
		flushes = append(flushes, r.Peers.BeginFlush(w.now))
	}
	meanwhile()
	for i, r := range replicas {
		if err := r.Node.Store.Commit(flushes[i].Batch, true); err != nil {
			t.Fatal(err)
		}
		r.Peers.EndFlush(flushes[i], w.now, nil)
	}
	w.everPutOut = w.cramped.Buckets.Stats(w.now).Evicted
}

func (w *twins) pass(ms int64) {
	w.now.Wall += ms
	w.now.Mono += ms * int64(time.Millisecond)
}

func (w *twins) consume(t *rapid.T, what string, q *ratelimit.Request) {
	w.both(t, what+": consume", func(r *replica.Replica) string {
		var out bucket.Outcome
		err := r.Buckets.Consume(w.now, q, &out)
		return fmt.Sprint(out.Decision, err)
	})
}

// Eviction and reloading change no response. The clock moves in whole milliseconds, and the rates are whole µtok per
// millisecond, because a record on disk has no finer time.
func TestEvictionIsInvisible(t *testing.T) {
	var putOut uint64
	rapid.Check(t, func(t *rapid.T) {
		w := newTwins(t, rapid.SampledFrom([]int64{1, 7, 1000}).Draw(t, "rate"))
		agent := rapid.SampledFrom([]string{"a", "b", "c", "d", "a-name-that-is-too-long-for-the-cell-itself-and-lives-beside-it"})
		for i := range rapid.IntRange(10, 120).Draw(t, "steps") {
			q := &ratelimit.Request{Tenant: "t", Agent: agent.Draw(t, "agent"), Tokens: Token * int64(rapid.IntRange(1, 50).Draw(t, "tokens"))}
			what := fmt.Sprintf("step %d, %s", i, q.Agent)
			switch rapid.IntRange(0, 9).Draw(t, "call") {
			case 0:
				w.both(t, what+": refund", func(r *replica.Replica) string {
					given, out, err := r.Buckets.Refund(w.now, q, nil)
					return fmt.Sprint(given, out.Decision, err)
				})
			case 1:
				w.both(t, what+": reset", func(r *replica.Replica) string {
					_, err := r.Buckets.Epochs.ResetOwn(w.now, q.Tenant, q.Agent)
					return fmt.Sprint(err)
				})
			case 2:
				w.both(t, what+": delete", func(r *replica.Replica) string {
					_, err := r.Buckets.Epochs.DeleteAgent(w.now, q.Tenant, q.Agent)
					return fmt.Sprint(err)
				})
			case 3:
				w.both(t, what+": explain", func(r *replica.Replica) string {
					v, err := r.Explain(w.now, q)
					return fmt.Sprint(v.Total, v.WouldAllow, v.RetryAfter, v.Buckets[0].Level, err)
				})
			case 4:
				w.flush(t, func() {})
			case 5:
				w.flush(t, func() { // a slow disk
					w.consume(t, what, q)
					w.pass(1500)
				})
			default:
				w.consume(t, what, q)
			}
			w.pass(rapid.SampledFrom([]int64{0, 1, 40, 1500, 30_000}).Draw(t, "ms"))
		}
		putOut += w.everPutOut
	})
	if putOut == 0 {
		t.Error("nothing was ever put out of memory: the test shows nothing")
	}
}

// While the disk accepts nothing, calls of new agents fill memory only up to a bound. Resident agents are still served,
// and all agents are once the disk recovers.
func TestBucketsThatWaitForTheDiskAreBounded(t *testing.T) {
	store, err := storage.New(storage.NewMemory())
	if err != nil {
		t.Fatal(err)
	}
	now := crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}
	const most = 100
	r, err := replica.Open(replica.Options{
		Cluster: "c", Node: 1, Name: "n", Run: 1, Store: store, ResidentCells: 10, WaitingCells: most, Shards: 2, Seed: 1,
		Default: ratelimit.Policy{Name: "p", Capacity: 50, RefillRate: ratelimit.Token, IntervalSeconds: ratelimit.Token},
	}, now)
	if err != nil {
		t.Fatal(err)
	}
	var out bucket.Outcome
	take := func(i int) error {
		return r.Buckets.Consume(now, &ratelimit.Request{Tenant: "default", Agent: fmt.Sprint("agent-", i), Tokens: Token}, &out)
	}
	refused := 0
	for i := range 10 * most {
		switch err := take(i); {
		case errors.Is(err, commit.ErrBacklog):
			refused++
		case err != nil:
			t.Fatal(err)
		}
	}
	if s := r.Stats(now); s.Buckets.Dirty > most || s.Buckets.Resident > most || refused != 10*most-s.Buckets.Dirty {
		t.Errorf("%d in memory, %d wait, %d refused; want at most %d", s.Buckets.Resident, s.Buckets.Dirty, refused, most)
	}
	if err := take(0); err != nil || !out.Decision.Allowed {
		t.Errorf("an agent in memory: %+v, %v", out.Decision, err)
	}
	f := r.Peers.BeginFlush(now)
	r.Peers.EndFlush(f, now, store.Commit(f.Batch, true))
	if err := take(10 * most); err != nil {
		t.Errorf("once the disk is back: %v", err)
	}
}

// More agents than fit into memory can call within the time for which a used cell normally stays.
func TestAFloodOfAgentsStaysNearTheBound(t *testing.T) {
	store, err := storage.New(storage.NewMemory())
	if err != nil {
		t.Fatal(err)
	}
	now := crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}
	const resident, perFlush = 1000, 400
	r, err := replica.Open(replica.Options{
		Cluster: "c", Node: 1, Name: "n", Run: 1, Store: store, ResidentCells: resident, Shards: 2, Seed: 1,
		Default: ratelimit.Policy{Name: "p", Capacity: 50, RefillRate: ratelimit.Token, IntervalSeconds: ratelimit.Token},
	}, now)
	if err != nil {
		t.Fatal(err)
	}
	var out bucket.Outcome
	for round := range 20 {
		for i := range perFlush {
			q := &ratelimit.Request{Tenant: "default", Agent: fmt.Sprint("agent-", round, "-", i), Tokens: Token}
			if err := r.Buckets.Consume(now, q, &out); err != nil {
				t.Fatal(err)
			}
		}
		flush := r.Peers.BeginFlush(now)
		if err := store.Commit(flush.Batch, true); err != nil {
			t.Fatal(err)
		}
		r.Peers.EndFlush(flush, now, nil)
		if got := r.Stats(now).Buckets.Resident; got > 2*resident {
			t.Fatalf("%d agents are in memory after flush %d; the bound is %d", got, round, resident)
		}
		now.Wall += 100
		now.Mono += int64(100 * time.Millisecond)
	}
}

// All sessions of an agent are in one shard, whose memory no other shard can use later.
func TestAgentsWithManySessionsKeepToThePartsOfTheirShards(t *testing.T) {
	const resident, shards, perFlush = 3200, 64, 100
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Configure(func(o *replica.Options) {
		o.ResidentCells = resident
		o.Shards = shards
	})
	for agent := range 3 {
		for session := range resident {
			e := w.Event(fmt.Sprint(agent, "-", session))
			e.Agent = fmt.Sprint("agent-", agent)
			e.Session = fmt.Sprint(session)
			h.Bill(e)
			if session%perFlush == perFlush-1 {
				w.Pass(300 * time.Millisecond)
				h.Flush()
			}
		}
		if got := h.Buckets.Cells.InMemory(); got > resident/2 {
			t.Errorf("%d of %d shards have %d cells; all together may have %d", agent+1, shards, got, resident)
		}
	}
}

func TestAnEvictedDebtorKeepsItsDebt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const key = "t\x00debtor\x00\x00"
		w := newTwins(t, 1)
		q := &ratelimit.Request{Tenant: "t", Agent: "debtor", Tokens: Token}
		w.consume(t, "first call", q)
		w.consume(t, "another agent", &ratelimit.Request{Tenant: "t", Agent: "other", Tokens: Token})
		debt := rapid.Int64Range(60, 500).Draw(t, "debt") * Token
		w.both(t, "book", func(r *replica.Replica) string { return fmt.Sprint(r.Buckets.Book(w.now, key, debt)) })
		for range 20 {
			w.flush(t, func() { w.pass(rapid.Int64Range(1100, 5000).Draw(t, "ms")) })
			if w.cramped.Buckets.Resident(key) {
				t.Fatal("the debtor stays in memory")
			}
			w.consume(t, "later call", q)
		}
	})
}

func TestADebtorWithTheShareOfASilentPeerStaysInMemory(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Configure(func(o *replica.Options) { o.ResidentCells = 1 })
	w.Settle()
	const key = "default\x00debtor\x00\x00"
	for range 10 {
		w.Pass(100 * time.Millisecond)
		a.Take("debtor", 1)
		b.Take("debtor", 10)
		b.FlushTo(a)
	}
	if err := a.Buckets.Book(w.Now, key, 1000*Token); err != nil {
		t.Fatal(err)
	}
	a.Take("other", 1)
	w.Pass(2 * time.Second)
	a.Flush()
	if !a.Buckets.Resident(key) || a.Buckets.Cells.InMemory() != 1 {
		t.Errorf("%d cells are in memory, want only the debtor", a.Buckets.Cells.InMemory())
	}
}
