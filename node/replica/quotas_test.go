package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/node/hold"
)

// bind gives tenant acme a quota on a node.
func (h *host) bind(q access.Quota) *access.Tenant {
	h.w.t.Helper()
	if h.guard == nil {
		h.guard = access.NewGuard(access.Options{})
	}
	if err := h.guard.LearnTenant("acme", access.TenantRecord{Quota: q}.Encode(), false); err != nil {
		h.w.t.Fatal(err)
	}
	t, _ := h.guard.Tenant("acme")
	return t
}

func (h *host) consumeOf(tenant, agent string) error {
	var out Outcome
	return h.Consume(h.w.now, &Request{Tenant: tenant, Agent: agent, Tokens: token}, &out)
}

// count recounts a tenant in batches of a few records, with flushes in between.
func (h *host) count(t *access.Tenant) {
	h.w.t.Helper()
	c := h.NewQuotaRecount(t)
	for range 10_000 {
		done, err := c.Step(h.w.now, 3)
		if err != nil {
			h.w.t.Fatal(err)
		}
		if done {
			return
		}
		h.flush()
	}
	h.w.t.Fatal("the count does not end")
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
	w := newWorld(t, 2, perHour(1000))
	a, b := w.nodes[0], w.nodes[1]
	tenant := a.bind(access.Quota{Agents: 4})
	other := b.bind(access.Quota{Agents: 4})
	for i := range 2 {
		if err := errors.Join(a.consumeOf("acme", fmt.Sprint("a", i)), b.consumeOf("acme", fmt.Sprint("b", i))); err != nil {
			t.Fatal(err)
		}
	}
	a.flushTo(b)
	b.flushTo(a)
	for _, n := range []*access.Tenant{tenant, other} {
		if n.Agents.Size() != 4 {
			t.Errorf("%d agents are counted", n.Agents.Size())
		}
	}
	cells := a.Stats(w.now).Resident
	for i := range 100 {
		wantBound(t, a.consumeOf("acme", fmt.Sprint("new", i)), access.Agents)
	}
	if tenant.Refused(access.Agents) != 100 || a.Stats(w.now).Resident != cells {
		t.Errorf("%d refusals, %d cells more", tenant.Refused(access.Agents), a.Stats(w.now).Resident-cells)
	}
	inline := perHour(5).Limit()
	var out Outcome
	if err := a.Consume(w.now, &Request{Tenant: "acme", Agent: "b1", Tokens: token, Inline: inline}, &out); err != nil {
		t.Errorf("an agent that is known: %v", err)
	}
	if err := errors.Join(a.consumeOf("acme", "b0"), a.consumeOf("quiet", "new")); err != nil {
		t.Error(err)
	}
	if _, err := a.Explain(w.now, &Request{Tenant: "acme", Agent: "new", Tokens: token}); err != nil {
		t.Errorf("looking: %v", err)
	}
	if _, err := a.DeleteAgent(w.now, "acme", "b1"); err != nil {
		t.Fatal(err)
	}
	if err := a.consumeOf("acme", "new"); err != nil {
		t.Errorf("a place that became free: %v", err)
	}
	wantBound(t, a.consumeOf("acme", "more"), access.Agents)
}

// The incremental count of a quota may be wrong. A recount corrects it, also while agents arrive and after a restart.
func TestQuotaRecountOfAgents(t *testing.T) {
	w := newWorld(t, 1, perHour(1000))
	a := w.nodes[0]
	for i := range 50 {
		if err := errors.Join(a.consumeOf("acme", fmt.Sprint("bot", i)), a.consumeOf("acm", "x"), a.consumeOf("acmes", "y")); err != nil {
			t.Fatal(err)
		}
	}
	tenant := a.bind(access.Quota{Agents: 60})
	if got := tenant.Agents.Size(); got != 0 {
		t.Errorf("%d before anything was counted", got)
	}
	c := a.NewQuotaRecount(tenant)
	for i := range 10_000 {
		done, err := c.Step(w.now, 3)
		if err != nil {
			t.Fatal(err)
		}
		if done {
			break
		}
		if i < 5 {
			if err := a.consumeOf("acme", fmt.Sprint("late", i)); err != nil {
				t.Fatal(err)
			}
		}
		a.flush()
	}
	if got := tenant.Agents.Size(); got != 55 {
		t.Errorf("%d agents, want 55", got)
	}
	a.crash()
	tenant = a.bind(access.Quota{Agents: 55})
	a.count(tenant)
	wantBound(t, a.consumeOf("acme", "one more"), access.Agents)
	if err := a.consumeOf("acme", "bot7"); err != nil {
		t.Error(err)
	}
	a.flush()
	w.pass(60 * time.Hour) // the rows become idle and are collected
	for range 10 {
		a.flush()
		if _, err := a.Collect(w.now, 1000); err != nil {
			t.Fatal(err)
		}
		w.pass(5 * time.Minute)
	}
	a.count(tenant)
	if got := tenant.Agents.Size(); got != 0 {
		t.Errorf("%d idle agents count", got)
	}
}

// Rows of others that are not on disk yet, since they need not be, are counted all
// the same.
func TestQuotaRecountIncludesDeferredRows(t *testing.T) {
	t.Parallel()
	_, a, b := patient(t)
	for i := range 3 {
		if err := a.consumeOf("acme", fmt.Sprint("bot", i)); err != nil {
			t.Fatal(err)
		}
	}
	a.flushTo(b)
	b.flush()
	tenant := b.bind(access.Quota{Agents: 3})
	b.count(tenant)
	if got := tenant.Agents.Size(); got != 3 {
		t.Errorf("%d agents, want 3", got)
	}
	wantBound(t, b.consumeOf("acme", "one more"), access.Agents)
}

// A batch takes nothing when one of its agents is one too many.
func TestQuotaOfAgentsInABatch(t *testing.T) {
	for _, atomic := range []bool{false, true} {
		w := newWorld(t, 1, perHour(1000))
		a := w.nodes[0]
		tenant := a.bind(access.Quota{Agents: 3})
		qs := make([]Request, 5)
		for i := range qs {
			qs[i] = Request{Tenant: "acme", Agent: fmt.Sprint("bot", i), Tokens: token}
		}
		bad, err := func() (int, error) {
			_, bad, err := a.ConsumeBatch(w.now, qs, atomic, make([]Outcome, len(qs)))
			return bad, err
		}()
		if wantBound(t, err, access.Agents); bad != 3 || tenant.Agents.Size() != 0 {
			t.Errorf("atomic %v: check %d, %d agents", atomic, bad, tenant.Agents.Size())
		}
		qs = append(qs[:3], qs[0], qs[1]) // five checks of three agents
		if _, _, err := a.ConsumeBatch(w.now, qs, atomic, make([]Outcome, len(qs))); err != nil || tenant.Agents.Size() != 3 {
			t.Errorf("atomic %v: %v, %d agents", atomic, err, tenant.Agents.Size())
		}
	}
}

// The store of a tenant is bounded in bytes, of values and counters, on all nodes;
// what is deleted, replaced or expired counts no more.
func TestQuotaOfKVBytes(t *testing.T) {
	w := newWorld(t, 2, perHour(1000))
	a, b := w.nodes[0], w.nodes[1]
	here, there := a.bind(access.Quota{KVBytes: 100}), b.bind(access.Quota{KVBytes: 100})
	put := func(h *host, key string, n int, ttl time.Duration) error {
		_, _, _, err := h.KVPut(w.now, "acme", key, KVWrite{Value: make([]byte, n), TTL: ttl})
		return err
	}
	if err := errors.Join(put(a, "a", 39, 0), put(a, "b", 39, time.Second)); err != nil {
		t.Fatal(err)
	}
	a.flushTo(b)
	if here.KVBytes.Size() != 80 || there.KVBytes.Size() != 80 {
		t.Errorf("%d and %d bytes", here.KVBytes.Size(), there.KVBytes.Size())
	}
	wantBound(t, put(b, "c", 20, 0), access.KVBytes)
	_, _, err := b.KVIncrement(w.now, "acme", "a long name of a counter", 1)
	wantBound(t, err, access.KVBytes)
	if err := errors.Join(put(b, "a", 30, 0), put(b, "c", 20, 0)); err != nil {
		t.Errorf("a smaller value makes room: %v", err)
	}
	if _, err := b.KVDelete(w.now, "acme", "c", nil); err != nil || there.KVBytes.Size() != 71 {
		t.Errorf("%v, %d bytes", err, there.KVBytes.Size())
	}
	if _, _, err := b.KVIncrement(w.now, "acme", "n", 1); err != nil || there.KVBytes.Size() != 71+int64(len("acme\x00n"))+8 {
		t.Errorf("%v, %d bytes", err, there.KVBytes.Size())
	}
	if _, _, err := b.KVIncrement(w.now, "acme", "n", 1); err != nil || there.KVBytes.Size() != 71+int64(len("acme\x00n"))+8 {
		t.Errorf("%v, %d bytes after the second", err, there.KVBytes.Size())
	}
	before := there.KVBytes.Size()
	b.flush()
	b.count(there)
	if there.KVBytes.Size() != before {
		t.Errorf("counted %d bytes, was told of %d", there.KVBytes.Size(), before)
	}
	w.pass(2 * time.Second)
	b.count(there)
	if got := before - there.KVBytes.Size(); got != 40 {
		t.Errorf("the expired value gives %d bytes back", got)
	}
}

// Open holds are bounded by tenant, wherever they were opened.
func TestQuotaOfHolds(t *testing.T) {
	w := newWorld(t, 1, perHour(1000))
	a := w.nodes[0]
	a.bind(access.Quota{Holds: 2})
	open := func(tenant, agent string) (HoldOutcome, error) {
		return a.OpenHold(w.now, &hold.Request{Request: Request{Tenant: tenant, Agent: agent, Tokens: token}, TTL: time.Minute})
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
	if _, _, err := a.SettleHold(w.now, &hold.Settlement{Tenant: "acme", ID: first.Hold.ID, Used: token, Final: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := open("acme", "z"); err != nil || a.TenantHolds("acme") != 2 {
		t.Errorf("%v, %d open", err, a.TenantHolds("acme"))
	}
	w.pass(time.Hour)
	if _, err := open("acme", "z"); err != nil || a.TenantHolds("acme") != 1 {
		t.Errorf("expired holds: %v, %d open", err, a.TenantHolds("acme"))
	}
}

// The merge load of a tenant is limited in changed buckets and keys per second, not in calls. A bucket that is used a
// thousand times changes once per flush.
func TestMergeShare(t *testing.T) {
	w := newWorld(t, 2, perHour(1000))
	a, b := w.nodes[0], w.nodes[1]
	tenant := a.bind(access.Quota{MergeShare: 10})
	for range 500 {
		if err := a.consumeOf("acme", "busy"); err != nil {
			t.Fatal(err)
		}
	}
	changed := 1
	for i := 0; a.consumeOf("acme", fmt.Sprint("bot", i)) == nil; i++ {
		changed++
	}
	if changed < 10 || changed > 11 {
		t.Errorf("%d buckets changed at once with a share of 10 a second", changed)
	}
	_, _, _, err := a.KVPut(w.now, "acme", "k", KVWrite{Value: []byte("v")})
	wantBound(t, err, access.MergeShare)
	_, _, err = a.KVIncrement(w.now, "acme", "n", 1)
	wantBound(t, err, access.MergeShare)
	_, err = a.DeleteAgent(w.now, "acme", "bot1")
	wantBound(t, err, access.MergeShare)
	if err := errors.Join(a.consumeOf("acme", "busy"), a.consumeOf("quiet", "bot")); err != nil {
		t.Errorf("what is dirty anyway, and another tenant: %v", err)
	}
	if given, _, err := a.Refund(w.now, &Request{Tenant: "acme", Agent: "bot0", Tokens: token}); err != nil || given != token {
		t.Errorf("tokens were not given back: %v", err)
	}
	a.flush()
	w.pass(time.Second)
	if wait := tenant.MayChange(w.now.Mono); wait != 0 {
		t.Errorf("wait %v after a second", wait)
	}
	// A peer's rows are its own tenant's share there; they are never refused here.
	b.bind(access.Quota{MergeShare: 1})
	for i := range 20 {
		if err := a.consumeOf("acme", fmt.Sprint("peer", i)); err != nil {
			break
		}
	}
	a.flushTo(b)
	if err := b.consumeOf("acme", "one"); err != nil {
		t.Errorf("a merge used up the share: %v", err)
	}
}
