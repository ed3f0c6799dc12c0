package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

func (w *strictWorld) put(p ratelimit.Policy) {
	w.T.Helper()
	if _, _, _, err := w.Nodes[0].Config.PutPolicy(w.Now, "default", p, nil); err != nil {
		w.T.Fatal(err)
	}
	w.Settle()
}

// divide lets the nodes follow the members and the clock.
func (w *strictWorld) divide() {
	w.T.Helper()
	for range 6 {
		w.Settle()
		for _, h := range w.Nodes {
			h.SeePeers()
			if _, err := h.Rights.Tick(w.Now); err != nil {
				w.T.Fatal(err)
			}
		}
	}
}

func (w *strictWorld) addMember() {
	n := &Host{World: w.World, ID: crdt.NodeID(len(w.Nodes) + 1), Disk: storage.NewMemory()}
	w.Nodes = append(w.Nodes, n)
	n.Start()
	n.Buckets.Requests.Enable()
	w.divide()
}

func (w *strictWorld) forgetLast() {
	w.T.Helper()
	w.Settle()
	if _, err := w.Nodes[0].Peers.Forget(w.Now, crdt.NodeID(len(w.Nodes))); err != nil {
		w.T.Fatal(err)
	}
	w.Nodes = w.Nodes[:len(w.Nodes)-1]
	w.divide()
}

func (w *strictWorld) spend(h *Host, n int64) {
	w.T.Helper()
	if !w.tokens(h, "a", n) {
		w.T.Fatalf("node %d denies %d tokens", h.ID, n)
	}
}

// wantRights checks how many tokens the nodes admit when none reaches another.
func (w *strictWorld) wantRights(least, most int) {
	w.T.Helper()
	admitted := 0
	for _, h := range w.Nodes {
		for w.cut[h.ID] = true; admitted < 2000 && w.tokens(h, "a", 1); {
			admitted++
		}
	}
	clear(w.cut)
	if admitted < least || admitted > most {
		w.T.Errorf("without contact, the nodes admit %d tokens, want %d to %d", admitted, least, most)
	}
}

func (w *strictWorld) openHold(h *Host, q hold.Request) (id hold.ID, allowed bool) {
	w.T.Helper()
	q.Tenant, q.TTL = "default", time.Minute
	for range 20 {
		out, err := h.Holds.Open(w.Now, &q)
		if err != nil {
			w.T.Fatal(err)
		}
		w.dispatch(h)
		h.Flush()
		if !out.Again {
			return out.Hold.ID, out.Decision.Allowed
		}
	}
	w.T.Fatal("the hold is never decided")
	return id, false
}

// settleUnused ends a hold whose call has used nothing.
func (w *strictWorld) settleUnused(h *Host, id hold.ID) {
	w.T.Helper()
	if _, _, err := h.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: id, Final: true}); err != nil {
		w.T.Fatal(err)
	}
	w.Settle()
}

func TestStrictBudgetsKeepConsumptionOverChangesOfPolicies(t *testing.T) {
	strict := daily(90)
	strict.Durability = ratelimit.Sync
	eventual := strict
	eventual.Mode = ratelimit.ModeEventual
	t.Run("one more limit becomes strict", func(t *testing.T) {
		p := eventual
		p.Limits = []ratelimit.LimitSpec{{Name: "calls", Unit: ratelimit.Requests, Capacity: ratelimit.WholeQuantity(9), Terms: strict.Terms}}
		w := newStrictWorld(t, 3, p)
		w.spend(w.Nodes[1], 31)
		w.Settle()
		w.put(strict)
		w.wantRights(59, 59)
	})
	t.Run("a node is first asked long after the change", func(t *testing.T) {
		w := newStrictWorld(t, 3, eventual)
		w.put(strict)
		w.spend(w.Nodes[1], 15)
		w.Settle()
		w.wantRights(75, 75)
	})
	t.Run("eventual for a while", func(t *testing.T) {
		w := newStrictWorld(t, 3, strict)
		w.spend(w.Nodes[1], 40)
		w.Settle()
		w.put(eventual)
		if w.tokens(w.Nodes[2], "a", 51) {
			t.Error("the change to eventual forgets consumption")
		}
		w.spend(w.Nodes[2], 25)
		w.Settle()
		w.Nodes[0].Crash()
		w.Nodes[2].Crash()
		w.put(strict)
		w.wantRights(23, 25) // each node rounds down
	})
	t.Run("a refund at a node that has regained more than it spent", func(t *testing.T) {
		w := newStrictWorld(t, 3, strict)
		id, _ := w.openHold(w.Nodes[0], hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: 30 * Token}})
		w.Settle()
		w.put(eventual)
		w.settleUnused(w.Nodes[0], id)
		w.put(strict)
		w.spend(w.Nodes[0], 6)
		w.Settle()
		refunder := w.Nodes[1]
		if _, _, err := refunder.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 6 * Token}, nil); err != nil {
			t.Fatal(err)
		}
		refunder.Flush()
		w.passRefunds()
		w.wantRights(90, 90)
	})
	t.Run("strict again, and smaller than what was consumed at first", func(t *testing.T) {
		w := newStrictWorld(t, 3, eventual)
		var ids [2]hold.ID
		for i := range ids {
			ids[i], _ = w.openHold(w.Nodes[i], hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: 15 * Token}})
		}
		w.spend(w.Nodes[2], 30)
		w.Settle()
		w.put(strict)
		for i, id := range ids {
			w.settleUnused(w.Nodes[i], id)
		}
		w.put(eventual)
		w.spend(w.Nodes[0], 1)
		w.spend(w.Nodes[1], 1)
		w.Settle()
		smaller := strict
		smaller.Capacity = 40
		w.put(smaller)
		w.wantRights(7, 8) // each node rounds down
	})
	t.Run("lowered", func(t *testing.T) {
		w := newStrictWorld(t, 3, strict)
		w.spend(w.Nodes[1], 21)
		w.put(daily(21))
		w.wantRights(0, 0)
	})
}

func TestStrictDebtIsPaidByAllNodes(t *testing.T) {
	for _, p := range []ratelimit.Policy{daily(90), strictPerMinute(90)} {
		w := newStrictWorld(t, 3, p)
		h := w.Nodes[0]
		id, _ := w.openHold(h, hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: Token}})
		if _, _, err := h.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: id, Used: 80 * Token, Final: true}); err != nil {
			t.Fatal(err)
		}
		h.Flush()
		w.dispatch(h)
		w.wantRights(10, 10)
	}
}

func TestStrictBucketsRefillByThePartOfEachTime(t *testing.T) {
	t.Run("smaller", func(t *testing.T) {
		w := newStrictWorld(t, 1, strictPerMinute(60))
		w.spend(w.Nodes[0], 60)
		w.addMember()
		w.Pass(30 * time.Second)
		w.wantRights(30, 30)
	})
	t.Run("larger, on disk", func(t *testing.T) {
		w := newStrictWorld(t, 2, strictPerMinute(60))
		w.spend(w.Nodes[0], 1)
		w.Settle()
		w.Nodes[0].Crash()
		w.Nodes[0].Crash() // the first start has loaded the bucket to charge its mark
		w.Pass(time.Hour)
		w.forgetLast() // it may have spent its part a moment ago
		w.wantRights(30, 30)
	})
}

func TestStrictRightsOfAnExpiredHoldReturnOnce(t *testing.T) {
	p := daily(90)
	p.Durability = ratelimit.Sync
	w := newStrictWorld(t, 3, p)
	h := w.Nodes[0]
	w.spend(h, 10)
	w.openHold(h, hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: 10 * Token}, OnExpiry: ratelimit.ExpiryCancel})
	for range 2 {
		w.Pass(2 * time.Minute)
		h.Tick(w.Now)
		h.Flush()
		w.Now.Wall -= 2 * time.Minute.Milliseconds()
		h.Crash()
	}
	w.wantRights(80, 80)
}

func TestStrictRequestWaitsForEachOfItsLimits(t *testing.T) {
	p := daily(90)
	p.Limits = []ratelimit.LimitSpec{{Name: "more", Capacity: ratelimit.WholeQuantity(90), Terms: p.Terms}}
	w := newStrictWorld(t, 3, p)
	q := ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 50 * Token}
	for range 2 { // the caller wakes when the last question has ended
		var out bucket.Outcome
		if err := w.Nodes[0].Buckets.Consume(w.Now, &q, &out); err != nil || !out.Again {
			t.Fatalf("the request is decided while a question is on its way: %+v, %v", out, err)
		}
	}
	if !w.consume(w.Nodes[0], q).Allowed {
		t.Error("the request is denied")
	}
}

func TestStrictExplanationCountsOnOtherNodes(t *testing.T) {
	for _, p := range []ratelimit.Policy{daily(90), strictPerMinute(90)} {
		w := newStrictWorld(t, 3, p)
		if v, err := w.Nodes[0].Explain(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 80 * Token}); err != nil || !v.WouldAllow {
			t.Errorf("a call for more than the part of one node would be denied (%v)", err)
		}
	}
}

func TestStrictParentIsNotReplacedByALimitInTheRequest(t *testing.T) {
	parent, child, yes := daily(9), PerHour(100), true
	child.Name, child.Parent, child.AllowInline = "a", parent.Name, &yes
	w := newStrictWorld(t, 1, parent, child)
	w.spend(w.Nodes[0], 9)
	q := ratelimit.Request{Agent: "a", Tokens: Token}
	q.Inline = child.Limit()
	if w.consume(w.Nodes[0], q).Allowed {
		t.Error("a limit in the request replaces a strict one")
	}
}

func TestStrictRollover(t *testing.T) {
	p := daily(90)
	p.Rollover = ratelimit.WholeQuantity(30)
	for spent, want := range map[int64]int{1: 120, 55: 120, 80: 100, 90: 90} {
		w := newStrictWorld(t, 3, p)
		w.spend(w.Nodes[0], spent)
		w.Pass(24 * time.Hour)
		w.divide()
		admitted := 0
		for range 130 {
			if w.tokens(w.Nodes[1], "a", 1) {
				admitted++
			}
			for _, h := range w.Nodes {
				w.dispatch(h)
			}
		}
		if admitted != want {
			t.Errorf("after a day with %d of 90 tokens, %d are admitted, want %d", spent, admitted, want)
		}
	}
}

func TestStrictConcurrency(t *testing.T) {
	for _, scope := range []string{ratelimit.ScopeAgent, ratelimit.ScopeGroup} {
		w := newStrictWorld(t, 2, ratelimit.Policy{Name: "p", Match: "*", Limits: []ratelimit.LimitSpec{
			{Name: "open", Unit: ratelimit.Concurrency, Scope: scope, Capacity: ratelimit.WholeQuantity(6), Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict}},
		}})
		opens := func(when string, want, tries int, nodes ...*Host) {
			t.Helper()
			w.Pass(time.Second)
			opened := 0
			for i := range tries * len(nodes) {
				if _, ok := w.openHold(nodes[i/tries], hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: Token}}); ok {
					opened++
				}
			}
			if opened != want {
				t.Errorf("%s, %s: %d holds are opened, want %d", scope, when, opened, want)
			}
		}
		opens("on one node", 6, 9, w.Nodes[0])
		w.Nodes[0].Crash()
		w.Nodes[0].Buckets.Requests.Enable()
		opens("after a crash", 0, 9, w.Nodes...)
		w.Pass(time.Minute)
		opens("after the expiry", 4, 4, w.Nodes[1])
		w.addMember()
		opens("while a node has more than its new part", 2, 9, w.Nodes...)
		w.Pass(time.Minute)
		w.divide()
		opens("on the new member", 2, 2, w.Nodes[2])
		w.forgetLast()
		w.cut[1] = true
		opens("while each node counts the holds of a former member", 2, 9, w.Nodes...)
		w.Pass(time.Minute)
		opens("without contact", 6, 9, w.Nodes...)
	}
}

func TestStrictRolloverIsOnDiskBeforeItIsSpent(t *testing.T) {
	p := daily(1000)
	p.Rollover = ratelimit.WholeQuantity(30)
	w := newStrictWorld(t, 1, p)
	w.Pass(24 * time.Hour)
	w.divide()
	h := w.Nodes[0]
	w.spend(h, 1000)
	w.spend(h, 5) // the reserve mark covers it
	w.Now.Wall -= 24 * time.Hour.Milliseconds()
	h.Crash()
	w.wantRights(970, 970)
}

func TestStrictBackupFromBeforeTheFirstRoster(t *testing.T) {
	w := &strictWorld{World: NewWorld(t, 2, PerHour(1)), cut: make(map[crdt.NodeID]bool)}
	w.Settle()
	first, h := w.Nodes[0], w.Nodes[1]
	backup := h.Disk.Clone()
	if _, _, err := first.Rights.Prepare(w.Now); err != nil {
		t.Fatal(err)
	}
	w.divide()
	w.put(daily(90))
	w.spend(h, 45)
	h.Disk = backup
	w.Pass(time.Minute)
	rolledBack := false
	h.Configure(func(o *replica.Options) { o.RolledBack = func() { rolledBack = true } })
	err := first.Peers.AnswerPull(w.Now, h.Peers.PullRequest(w.Now), func(p *antientropy.Page) error {
		if p.Run.Node == h.ID {
			return nil // the page with its own statement is lost
		}
		return h.Peers.MergePulled(w.Now, p)
	})
	for i := 0; i < 3 && err == nil; i++ {
		_, err = h.Rights.Tick(w.Now)
		h.Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
	w.wantRights(45, 45)
	w.divide()
	if !rolledBack || !h.Rights.Suspended() {
		t.Error("the node does not learn that its disk went back in time")
	}
}
