package replica_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// bind gives tenant acme a quota on a node.
func bind(h *Host, q access.Quota) *access.Tenant {
	h.World.T.Helper()
	if h.Guard == nil {
		h.Guard = access.NewGuard(access.Options{})
	}
	if err := h.Guard.LearnTenant("acme", access.TenantRecord{Quota: q}.Encode(), false); err != nil {
		h.World.T.Fatal(err)
	}
	t, _ := h.Guard.Tenant("acme")
	return t
}

func consumeOf(h *Host, tenant, agent string) error {
	var out bucket.Outcome
	return h.Buckets.Consume(h.World.Now, &ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: Token}, &out)
}

// count recounts a tenant in batches of a few records, with flushes in between.
func count(h *Host, t *access.Tenant) {
	h.World.T.Helper()
	c := h.NewQuotaRecount(t)
	for range 10_000 {
		done, err := c.Step(h.World.Now, 3)
		if err != nil {
			h.World.T.Fatal(err)
		}
		if done {
			return
		}
		h.Flush()
	}
	h.World.T.Fatal("the count does not end")
}

func wantBound(t *testing.T, err error, q access.QuotaName) {
	t.Helper()
	var bound *access.BoundError
	if !errors.As(err, &bound) || bound.Quota != q {
		t.Errorf("got %v, want the quota of %v", err, q)
	}
}

// A tenant is limited to its number of agents, whichever node admitted them. Existing agents continue under each of
// their policies, and other tenants are not affected.
func TestQuotaOfAgents(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	tenant := bind(a, access.Quota{Agents: 4})
	other := bind(b, access.Quota{Agents: 4})
	for i := range 2 {
		if err := errors.Join(consumeOf(a, "acme", fmt.Sprint("a", i)), consumeOf(b, "acme", fmt.Sprint("b", i))); err != nil {
			t.Fatal(err)
		}
	}
	a.FlushTo(b)
	b.FlushTo(a)
	for _, n := range []*access.Tenant{tenant, other} {
		if n.Agents.Size() != 4 {
			t.Errorf("%d agents are counted", n.Agents.Size())
		}
	}
	cells := a.Stats(w.Now).Buckets.Resident
	for i := range 100 {
		wantBound(t, consumeOf(a, "acme", fmt.Sprint("new", i)), access.Agents)
	}
	if tenant.Refused(access.Agents) != 100 || a.Stats(w.Now).Buckets.Resident != cells {
		t.Errorf("%d refusals, %d cells more", tenant.Refused(access.Agents), a.Stats(w.Now).Buckets.Resident-cells)
	}
	inline := PerHour(5).Limit()
	var out bucket.Outcome
	if err := a.Buckets.Consume(w.Now, &ratelimit.Request{Tenant: "acme", Agent: "b1", Tokens: Token, Inline: inline}, &out); err != nil {
		t.Errorf("an agent that is known: %v", err)
	}
	if err := errors.Join(consumeOf(a, "acme", "b0"), consumeOf(a, "quiet", "new")); err != nil {
		t.Error(err)
	}
	if _, err := a.Explain(w.Now, &ratelimit.Request{Tenant: "acme", Agent: "new", Tokens: Token}); err != nil {
		t.Errorf("looking: %v", err)
	}
	if _, err := a.Buckets.Epochs.DeleteAgent(w.Now, "acme", "b1"); err != nil {
		t.Fatal(err)
	}
	if err := consumeOf(a, "acme", "new"); err != nil {
		t.Errorf("a place that became free: %v", err)
	}
	wantBound(t, consumeOf(a, "acme", "more"), access.Agents)
}

// The incremental count of a quota may be wrong. A recount corrects it, also while agents arrive and after a restart.
func TestQuotaRecountOfAgents(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	for i := range 50 {
		if err := errors.Join(consumeOf(a, "acme", fmt.Sprint("bot", i)), consumeOf(a, "acm", "x"), consumeOf(a, "acmes", "y")); err != nil {
			t.Fatal(err)
		}
	}
	tenant := bind(a, access.Quota{Agents: 60})
	if got := tenant.Agents.Size(); got != 0 {
		t.Errorf("%d before anything was counted", got)
	}
	c := a.NewQuotaRecount(tenant)
	for i := range 10_000 {
		done, err := c.Step(w.Now, 3)
		if err != nil {
			t.Fatal(err)
		}
		if done {
			break
		}
		if i < 5 {
			if err := consumeOf(a, "acme", fmt.Sprint("late", i)); err != nil {
				t.Fatal(err)
			}
		}
		a.Flush()
	}
	if got := tenant.Agents.Size(); got != 55 {
		t.Errorf("%d agents, want 55", got)
	}
	a.Crash()
	tenant = bind(a, access.Quota{Agents: 55})
	count(a, tenant)
	wantBound(t, consumeOf(a, "acme", "one more"), access.Agents)
	if err := consumeOf(a, "acme", "bot7"); err != nil {
		t.Error(err)
	}
	a.Flush()
	w.Pass(60 * time.Hour) // the rows become idle and are collected
	for range 10 {
		a.Flush()
		if _, err := a.Collect(w.Now, 1000); err != nil {
			t.Fatal(err)
		}
		w.Pass(5 * time.Minute)
	}
	count(a, tenant)
	if got := tenant.Agents.Size(); got != 0 {
		t.Errorf("%d idle agents count", got)
	}
}

// Rows of others that are not on disk yet, since they need not be, are counted all
// the same.
func TestQuotaRecountIncludesDeferredRows(t *testing.T) {
	t.Parallel()
	_, a, b := Patient(t)
	for i := range 3 {
		if err := consumeOf(a, "acme", fmt.Sprint("bot", i)); err != nil {
			t.Fatal(err)
		}
	}
	a.FlushTo(b)
	b.Flush()
	tenant := bind(b, access.Quota{Agents: 3})
	count(b, tenant)
	if got := tenant.Agents.Size(); got != 3 {
		t.Errorf("%d agents, want 3", got)
	}
	wantBound(t, consumeOf(b, "acme", "one more"), access.Agents)
}

// A batch takes nothing when one of its agents is one too many.
func TestQuotaOfAgentsInABatch(t *testing.T) {
	for _, atomic := range []bool{false, true} {
		w := NewWorld(t, 1, PerHour(1000))
		a := w.Nodes[0]
		tenant := bind(a, access.Quota{Agents: 3})
		qs := make([]ratelimit.Request, 5)
		for i := range qs {
			qs[i] = ratelimit.Request{Tenant: "acme", Agent: fmt.Sprint("bot", i), Tokens: Token}
		}
		bad, err := func() (int, error) {
			_, err := a.Buckets.ConsumeBatch(w.Now, qs, atomic, nil, make([]bucket.Outcome, len(qs)))
			return BadRequest(err), err
		}()
		wantBound(t, err, access.Agents)
		if bad != 3 || tenant.Agents.Size() != 0 {
			t.Errorf("atomic %v: check %d, %d agents", atomic, bad, tenant.Agents.Size())
		}
		qs = append(qs[:3], qs[0], qs[1]) // five checks of three agents
		if _, err := a.Buckets.ConsumeBatch(w.Now, qs, atomic, nil, make([]bucket.Outcome, len(qs))); err != nil || tenant.Agents.Size() != 3 {
			t.Errorf("atomic %v: %v, %d agents", atomic, err, tenant.Agents.Size())
		}
	}
}

// The store of a tenant is bounded in bytes, of values and counters, on all nodes;
// what is deleted, replaced or expired counts no more.
func TestQuotaOfKVBytes(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	here, there := bind(a, access.Quota{KVBytes: 100}), bind(b, access.Quota{KVBytes: 100})
	put := func(h *Host, key string, n int, ttl time.Duration) error {
		_, _, _, err := h.KV.Put(w.Now, "acme", key, keyvalue.Write{Value: make([]byte, n), TTL: ttl})
		return err
	}
	if err := errors.Join(put(a, "a", 39, 0), put(a, "b", 39, time.Second)); err != nil {
		t.Fatal(err)
	}
	a.FlushTo(b)
	if here.KVBytes.Size() != 80 || there.KVBytes.Size() != 80 {
		t.Errorf("%d and %d bytes", here.KVBytes.Size(), there.KVBytes.Size())
	}
	wantBound(t, put(b, "c", 20, 0), access.KVBytes)
	_, _, err := b.KV.Increment(w.Now, "acme", "a long name of a counter", 1)
	wantBound(t, err, access.KVBytes)
	if err := errors.Join(put(b, "a", 30, 0), put(b, "c", 20, 0)); err != nil {
		t.Errorf("a smaller value makes room: %v", err)
	}
	if _, err := b.KV.Delete(w.Now, "acme", "c", nil); err != nil || there.KVBytes.Size() != 71 {
		t.Errorf("%v, %d bytes", err, there.KVBytes.Size())
	}
	if _, _, err := b.KV.Increment(w.Now, "acme", "n", 1); err != nil || there.KVBytes.Size() != 71+int64(len("acme\x00n"))+8 {
		t.Errorf("%v, %d bytes", err, there.KVBytes.Size())
	}
	if _, _, err := b.KV.Increment(w.Now, "acme", "n", 1); err != nil || there.KVBytes.Size() != 71+int64(len("acme\x00n"))+8 {
		t.Errorf("%v, %d bytes after the second", err, there.KVBytes.Size())
	}
	before := there.KVBytes.Size()
	b.Flush()
	count(b, there)
	if there.KVBytes.Size() != before {
		t.Errorf("counted %d bytes, was told of %d", there.KVBytes.Size(), before)
	}
	w.Pass(2 * time.Second)
	count(b, there)
	if got := before - there.KVBytes.Size(); got != 40 {
		t.Errorf("the expired value gives %d bytes back", got)
	}
}

// Open holds are bounded by tenant, wherever they were opened.
func TestQuotaOfHolds(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	bind(a, access.Quota{Holds: 2})
	open := func(tenant, agent string) (replica.HoldOutcome, error) {
		return a.Holds.Open(w.Now, &hold.Request{Request: ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: Token}, TTL: time.Minute})
	}
	first, err := open("acme", "x")
	if _, other := open("acme", "y"); err != nil || other != nil {
		t.Fatal(err, other)
	}
	_, err = open("acme", "z")
	wantBound(t, err, access.Holds)
	if _, err := open("quiet", "z"); err != nil {
		t.Error(err)
	}
	if _, _, err := a.Holds.Settle(w.Now, &hold.Settlement{Tenant: "acme", ID: first.Hold.ID, Used: Token, Final: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := open("acme", "z"); err != nil || a.Holds.CountOfTenant("acme") != 2 {
		t.Errorf("%v, %d open", err, a.Holds.CountOfTenant("acme"))
	}
	w.Pass(time.Hour)
	if _, err := open("acme", "z"); err != nil || a.Holds.CountOfTenant("acme") != 1 {
		t.Errorf("expired holds: %v, %d open", err, a.Holds.CountOfTenant("acme"))
	}
}

// The merge load of a tenant is limited in changed buckets and keys per second, not in calls. A bucket that is used a
// thousand times changes once per flush.
func TestMergeShare(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	tenant := bind(a, access.Quota{MergeShare: 10})
	for range 500 {
		if err := consumeOf(a, "acme", "busy"); err != nil {
			t.Fatal(err)
		}
	}
	changed := 1
	for i := 0; consumeOf(a, "acme", fmt.Sprint("bot", i)) == nil; i++ {
		changed++
	}
	if changed < 10 || changed > 11 {
		t.Errorf("%d buckets changed at once with a share of 10 a second", changed)
	}
	_, _, _, err := a.KV.Put(w.Now, "acme", "k", keyvalue.Write{Value: []byte("v")})
	wantBound(t, err, access.MergeShare)
	_, _, err = a.KV.Increment(w.Now, "acme", "n", 1)
	wantBound(t, err, access.MergeShare)
	_, err = a.Buckets.Epochs.DeleteAgent(w.Now, "acme", "bot1")
	wantBound(t, err, access.MergeShare)
	if err := errors.Join(consumeOf(a, "acme", "busy"), consumeOf(a, "quiet", "bot")); err != nil {
		t.Errorf("what is dirty anyway, and another tenant: %v", err)
	}
	if given, _, err := a.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "acme", Agent: "bot0", Tokens: Token}, nil); err != nil || given != Token {
		t.Errorf("tokens were not given back: %v", err)
	}
	a.Flush()
	w.Pass(time.Second)
	if wait := tenant.MayChange(w.Now.Mono); wait != 0 {
		t.Errorf("wait %v after a second", wait)
	}
	// A peer's rows are its own tenant's share there; they are never refused here.
	bind(b, access.Quota{MergeShare: 1})
	for i := range 20 {
		if err := consumeOf(a, "acme", fmt.Sprint("peer", i)); err != nil {
			break
		}
	}
	a.FlushTo(b)
	if err := consumeOf(b, "acme", "one"); err != nil {
		t.Errorf("a merge used up the share: %v", err)
	}
}
