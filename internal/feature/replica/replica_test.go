package replica_test

import (
	"errors"
	"fmt"
	"math/big"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestSingleNodeIsExact(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h, rng := w.Nodes[0], Seeded(1)
	level := new(big.Rat).SetInt64(1000)
	for range 5000 {
		d := time.Duration(rng.IntN(20)) * time.Second
		w.Pass(d)
		level.Add(level, big.NewRat(int64(d/time.Second)*1000, 3600))
		if full := big.NewRat(1000, 1); level.Cmp(full) > 0 {
			level = full
		}
		n := rng.Int64N(30) + 1
		want := floorMicro(level) >= n*Token
		if got := h.Take("a", n); got != want {
			t.Fatalf("take %d at level %s: allowed %v", n, level.FloatString(7), got)
		}
		if want {
			level.Sub(level, big.NewRat(n, 1))
		}
		if rng.IntN(10) == 0 {
			h.Flush()
		}
	}
}

func floorMicro(level *big.Rat) int64 {
	x := new(big.Rat).Mul(level, big.NewRat(Token, 1))
	return new(big.Int).Quo(x.Num(), x.Denom()).Int64()
}

func TestRestartKeepsTotalsAndLevel(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Take("a", 900)
	h.Flush()
	h.Take("a", 50) // lost by the crash
	h.Crash()
	if got := h.Consumed("a"); got != 900 {
		t.Errorf("consumed %d after the crash, want 900", got)
	}
	if got := h.Level("a"); got != 100*Token {
		t.Errorf("level %d after the crash, want 100 tokens", got)
	}
	w.Pass(36 * time.Second)
	if got := h.Level("a"); got != 110*Token {
		t.Errorf("level %d after 36 s, want 110 tokens", got)
	}
}

func TestConsumptionReachesPeersByPush(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	for _, h := range w.Nodes {
		h.FlushTo(w.Others(h)...)
	}
	a.Take("x", 300)
	b.Take("x", 200)
	w.Pass(100 * time.Millisecond)
	a.FlushTo(b, c)
	b.FlushTo(a, c)
	for _, h := range w.Nodes {
		if got := h.Consumed("x"); got != 500 {
			t.Errorf("node %s sees %d consumed, want 500", h.ID, got)
		}
		if got := h.Level("x") / Token; got != 500 {
			t.Errorf("node %s has level %d, want 500", h.ID, got)
		}
	}
	w.Settle()
	w.SameEverywhere("x")
}

func TestLostPushIsAGapThatAPullRepairs(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 1)
	a.FlushTo() // lost
	a.Take("y", 2)
	a.FlushTo(b)
	if got := b.Stats(w.Now).Peers.Gaps; got != 1 {
		t.Fatalf("%d gaps seen, want 1", got)
	}
	if got := b.Consumed("y"); got != 0 {
		t.Errorf("a page behind a gap was joined: consumed %d", got)
	}
	b.Pull(a)
	if x, y := b.Consumed("x"), b.Consumed("y"); x != 1 || y != 2 {
		t.Errorf("after the pull consumed %d and %d, want 1 and 2", x, y)
	}
	b.Flush()
	w.SameEverywhere("x", "y")
}

func TestReserveLosesNothingInACrash(t *testing.T) {
	def := PerHour(1000)
	def.Durability = ratelimit.Reserve
	w := NewWorld(t, 1, def)
	h, rng := w.Nodes[0], Seeded(3)
	var acknowledged uint64
	for range 200 {
		w.Pass(time.Minute)
		if n := rng.Int64N(20) + 1; h.Take("a", n) {
			acknowledged += uint64(n)
		}
		switch rng.IntN(4) {
		case 0:
			h.Flush()
		case 1:
			h.Crash()
			if got := h.Consumed("a"); got < acknowledged || got > acknowledged+10+1 {
				t.Fatalf("after a crash %d consumed, %d acknowledged", got, acknowledged)
			}
			acknowledged = h.Consumed("a")
		}
	}
}

func TestCrashDuringRecoveryChargesOnce(t *testing.T) {
	def := PerHour(1000)
	def.Durability = ratelimit.Reserve
	w := NewWorld(t, 1, def)
	h := w.Nodes[0]
	h.Take("a", 5)
	for range 5 {
		h.Crash()
	}
	if got := h.Consumed("a"); got < 5 || got > 15 {
		t.Errorf("consumed %d after five crashes, want 5 and at most one step of 10 more", got)
	}
}

func TestIdleRowsAreCollectedAndComeBackAsANewGeneration(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 7)
	a.FlushTo(b)
	b.Flush()
	for range 30 { // 30 hours without a partition
		w.Pass(time.Hour)
		a.FlushTo(b)
		b.FlushTo(a)
		a.Pull(b)
		b.Pull(a)
	}
	for _, h := range w.Nodes {
		for range 4 {
			if _, err := h.Collect(w.Now, 100); err != nil {
				t.Fatal(err)
			}
		}
		h.FlushTo(w.Others(h)...)
		if got := h.Stats(w.Now).Buckets.Collected; got != 1 {
			t.Errorf("node %s collected %d rows, want 1", h.ID, got)
		}
		if rows := h.View("x").Buckets[0].Rows; len(rows) != 0 {
			t.Errorf("node %s still has rows %v", h.ID, rows)
		}
		if got := h.Consumed("x"); got != 7 {
			t.Errorf("node %s forgot the total: %d", h.ID, got)
		}
	}
	a.Take("x", 3)
	a.FlushTo(b)
	for _, h := range w.Nodes {
		if got := h.Consumed("x"); got != 10 {
			t.Errorf("node %s: %d consumed after the return, want 10", h.ID, got)
		}
	}
	w.Settle()
	w.SameEverywhere("x")
}

func TestSealedRunsArePurged(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	for range 5 {
		a.Take("x", 1)
		a.FlushTo(b)
		b.Flush()
		a.Crash()
	}
	_, wait, err := a.Registers.Update(w.Now, keyvalue.Key("default", "k"), func(crdt.Register, bool) (crdt.Register, error) {
		return crdt.Register{Value: []byte("v")}, nil
	})
	if err != nil || wait.None() {
		t.Fatal(err)
	}
	a.FlushTo(b)
	a.Crash()
	w.Settle()
	for range 60 {
		w.Pass(time.Hour)
		w.Settle()
		for _, h := range w.Nodes {
			for range 3 {
				if _, err := h.Collect(w.Now, 100); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	w.Settle()
	for _, h := range w.Nodes {
		v, err := h.Node.Store.Vectors()
		if err != nil {
			t.Fatal(err)
		}
		if len(v) > 2 {
			t.Errorf("node %s still keeps %d vectors: %v", h.ID, len(v), v)
		}
		if got := h.Consumed("x"); got != 5 {
			t.Errorf("node %s: total %d, want 5", h.ID, got)
		}
		if e, err := h.KV.Get(w.Now, "default", "k"); err != nil || string(e.Value) != "v" {
			t.Errorf("node %s lost the register of a dead run: %v %v", h.ID, e, err)
		}
	}
	w.SameEverywhere("x")
}

func TestPoliciesTravelAndTakeEffect(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	p := PerHour(10)
	p.Name, p.Match = "small", "bot-*"
	if _, created, _, err := a.Config.PutPolicy(w.Now, "default", p, nil); err != nil || !created {
		t.Fatal(created, err)
	}
	a.Take("bot-1", 9)
	if a.Take("bot-1", 9) {
		t.Error("the policy had no effect where it was put")
	}
	a.FlushTo(b)
	if got := b.Level("bot-1") / Token; got != 1 {
		t.Errorf("level at the peer %d, want 1", got)
	}
	if _, err := a.Config.DeletePolicy(w.Now, "default", "small", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Config.DeletePolicy(w.Now, "default", "small", nil); !errors.Is(err, errkind.NotFound) {
		t.Errorf("second deletion: %v", err)
	}
	a.Crash() // the deletion was not flushed
	if _, _, err := a.Config.Policy("default", "small"); err != nil {
		t.Errorf("policy after a crash: %v", err)
	}
}

// A reset that knows nothing of a deletion, and is later by the clock, must not
// undo the deletion: that node has deleted the rows.
func TestAResetDoesNotUndoADeletion(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	b.Take("x", 400)
	w.Settle()
	if _, err := a.Buckets.Epochs.DeleteAgent(w.Now, "default", "x"); err != nil {
		t.Fatal(err)
	}
	w.Pass(time.Second)
	if _, err := b.Buckets.Epochs.ResetOwn(w.Now, "default", "x"); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	for _, h := range w.Nodes {
		if got := h.Consumed("x"); got != 0 {
			t.Errorf("node %s still counts %d", h.ID, got)
		}
	}
	b.Take("x", 7)
	w.Settle()
	w.SameEverywhere("x")
	a.Crash()
	w.SameEverywhere("x")
}

func TestResetAndDeleteReachPeers(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 600)
	a.FlushTo(b)
	if _, err := b.Buckets.Epochs.ResetOwn(w.Now, "default", "x"); err != nil {
		t.Fatal(err)
	}
	b.FlushTo(a)
	for _, h := range w.Nodes {
		if l, c := h.Level("x"), h.Consumed("x"); l != 1000*Token || c != 600 {
			t.Errorf("after the reset node %s has level %d, consumed %d", h.ID, l, c)
		}
	}
	a.Flush()
	a.Take("x", 10)
	a.Crash()
	if l := a.Level("x"); l != 1000*Token {
		t.Errorf("level %d after a crash, want full", l)
	}
	if _, err := a.Buckets.Epochs.DeleteAgent(w.Now, "default", "x"); err != nil {
		t.Fatal(err)
	}
	a.Take("x", 1)
	w.Settle()
	for _, h := range w.Nodes {
		if c := h.Consumed("x"); c != 1 {
			t.Errorf("after the deletion node %s has consumed %d, want 1", h.ID, c)
		}
	}
	w.SameEverywhere("x")
}

func TestRefundAtAnotherNode(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 600)
	a.FlushTo(b)
	given, _, err := b.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "x", Tokens: 700 * Token}, nil)
	if err != nil || given != 600*Token {
		t.Fatalf("refunded %d, %v; want 600 tokens", given, err)
	}
	b.FlushTo(a)
	w.Settle()
	w.SameEverywhere("x")
	if l := a.Level("x"); l != 1000*Token {
		t.Errorf("level %d after the refund, want full", l)
	}
}

func TestAtomicBatchTakesAllOrNothing(t *testing.T) {
	w := NewWorld(t, 1, PerHour(10))
	h := w.Nodes[0]
	qs := []ratelimit.Request{
		{Tenant: "default", Agent: "a", Tokens: 6 * Token},
		{Tenant: "default", Agent: "b", Tokens: 1 * Token},
		{Tenant: "default", Agent: "a", Tokens: 6 * Token},
	}
	outs := make([]bucket.Outcome, len(qs))
	if _, err := h.Buckets.ConsumeBatch(w.Now, qs, true, nil, outs); !errors.Is(err, bucket.ErrLimit) || BadRequest(err) != 0 {
		t.Errorf("12 of 10 tokens: %v", err)
	}
	h.Take("a", 6)
	b, err := h.Buckets.ConsumeBatch(w.Now, qs[:2], true, nil, outs)
	if err != nil || b.Allowed || b.Binding != 0 {
		t.Errorf("batch %+v, %v; want denied by the first", b, err)
	}
	if got := h.Consumed("b"); got != 0 {
		t.Errorf("a denied batch consumed %d", got)
	}
	b, err = h.Buckets.ConsumeBatch(w.Now, []ratelimit.Request{qs[1], qs[1]}, true, nil, outs)
	if err != nil || !b.Allowed || h.Consumed("b") != 2 {
		t.Errorf("batch %+v, %v, consumed %d", b, err, h.Consumed("b"))
	}
}

func TestInlinePoliciesAreBucketsOfTheirOwn(t *testing.T) {
	for name, most := range map[string]int64{"export": 8, "": 256} {
		w := NewWorld(t, 1, PerHour(1000))
		h := w.Nodes[0]
		ask := func(capacity int64) error {
			l := PerHour(capacity).Limit()
			l.Name = name
			var out bucket.Outcome
			return h.Buckets.Consume(w.Now, &ratelimit.Request{Tenant: "default", Agent: "x", Tokens: Token, Inline: l}, &out)
		}
		for i := range most {
			if err := ask(10 + i); err != nil {
				t.Fatal(err)
			}
			if i == 3 {
				h.Flush()
			}
		}
		if err := ask(999); !errors.Is(err, bucket.ErrTooManyInline) {
			t.Errorf("name %q: one policy too many: %v", name, err)
		}
		h.Flush()
		h.Crash()
		if err := ask(999); !errors.Is(err, bucket.ErrTooManyInline) {
			t.Errorf("name %q: one policy too many after a restart: %v", name, err)
		}
		if v := h.View("x"); int64(len(v.Buckets)) != most+1 || int64(v.Total.Consumed.Lo) != most*Token {
			t.Errorf("name %q: %d buckets, total %v", name, len(v.Buckets), v.Total.Consumed)
		}
		plan := PerHour(1000)
		plan.Name = "x"
		h.Limit(plan)
		if err := ask(10); err != nil {
			t.Errorf("name %q: a known limit beside a new policy: %v", name, err)
		}
	}
}

func TestFailedCommitLosesNothing(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 5)
	f := a.Peers.BeginFlush(w.Now)
	for _, p := range f.Pages {
		a.Push(b, p)
	}
	a.Peers.EndFlush(f, w.Now, storage.ErrFull)
	a.Take("x", 2)
	a.Take("y", 1)
	a.FlushTo(b)
	w.Settle()
	w.SameEverywhere("x", "y")
	if x, y := b.Consumed("x"), b.Consumed("y"); x != 7 || y != 1 {
		t.Errorf("peer has %d and %d, want 7 and 1", x, y)
	}
	a.Crash()
	if x := a.Consumed("x"); x != 7 {
		t.Errorf("%d after a crash, want 7", x)
	}
}

// Pages that had to wait for the fsync are not sent when the commit fails.
// Their rows must reach the peers with the next flush, without a gap.
func TestRowsOfAFailedCommitArePushedLater(t *testing.T) {
	def := PerHour(1000)
	def.Durability = ratelimit.Reserve
	w := NewWorld(t, 2, def)
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 1)
	a.Flush()
	b.Pull(a)
	a.Take("x", 3)
	a.Put("k", "v")
	f := a.Peers.BeginFlush(w.Now)
	if f.PushEarly {
		t.Fatal("rows under a reserve mark may leave before the fsync")
	}
	if !a.Push(b, a.Peers.IdlePage(w.Now)) {
		t.Error("an idle page claimed what was not sent")
	}
	a.Peers.EndFlush(f, w.Now, storage.ErrFull)
	a.FlushTo(b)
	if got := b.Stats(w.Now).Peers.Gaps; got != 0 {
		t.Errorf("%d gaps", got)
	}
	if got := b.Consumed("x"); got != 4 {
		t.Errorf("peer has %d, want 4", got)
	}
	if got := b.Read("k"); got != "v" {
		t.Errorf("peer reads %q", got)
	}
	w.Settle()
	w.SameEverywhere("x")
}

func TestConcurrentConsumeIsCountedOnce(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1_000_000))
	h := w.Nodes[0]
	const workers, each, agents = 8, 2000, 50
	var wg sync.WaitGroup
	for n := range workers {
		wg.Go(func() {
			for i := range each {
				var out bucket.Outcome
				q := ratelimit.Request{Tenant: "default", Agent: fmt.Sprint("a", (i*7+n)%agents), Tokens: Token}
				if err := h.Buckets.Consume(w.Now, &q, &out); err != nil || !out.Decision.Allowed {
					t.Errorf("consume: %v %+v", err, out)
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	for busy := true; busy; {
		select {
		case <-done:
			busy = false
		default:
			h.Flush()
		}
	}
	h.Flush()
	h.Crash()
	var sum uint64
	for i := range agents {
		sum += h.Consumed(fmt.Sprint("a", i))
	}
	if sum != workers*each {
		t.Errorf("%d counted, %d admitted", sum, workers*each)
	}
}

// Evicted cells are restored from disk unchanged.
func TestEvictedCellsAreRestored(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Configure(func(o *replica.Options) { o.ResidentCells = 100 })
	for i := range 1000 {
		h.Take(fmt.Sprint("a", i), int64(i%7)+1)
	}
	w.Pass(2 * time.Second)
	for range 30 {
		h.Flush()
	}
	if resident := h.Stats(w.Now).Buckets.Resident; resident > 100+64 { // one more for each shard
		t.Errorf("%d cells in memory, bound 100", resident)
	}
	for i := range 1000 {
		if got, want := h.Consumed(fmt.Sprint("a", i)), uint64(i%7)+1; got != want {
			t.Fatalf("agent %d: %d consumed, want %d", i, got, want)
		}
	}
	names, err := h.Directory.Agents(w.Now, "default", "a", "a998", 10)
	if err != nil || len(names) != 1 || names[0].Agent != "a999" {
		t.Errorf("listing after a998: %v %v", names, err)
	}
}
