package replica

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/antientropy"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

func (w *strictWorld) put(p ratelimit.Policy) {
	w.t.Helper()
	if _, _, _, err := w.nodes[0].PutPolicy(w.now, "default", p, nil); err != nil {
		w.t.Fatal(err)
	}
	w.settle()
}

// divide lets the nodes follow the members and the clock.
func (w *strictWorld) divide() {
	w.t.Helper()
	for range 6 {
		w.settle()
		for _, h := range w.nodes {
			h.seePeers()
			if _, err := h.TickRights(w.now); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

func (w *strictWorld) addMember() {
	n := &host{w: w.world, id: crdt.NodeID(len(w.nodes) + 1), disk: storage.NewMemory()}
	w.nodes = append(w.nodes, n)
	n.start()
	n.EnableGathers()
	w.divide()
}

func (w *strictWorld) forgetLast() {
	w.t.Helper()
	w.settle()
	if _, err := w.nodes[0].Forget(w.now, crdt.NodeID(len(w.nodes))); err != nil {
		w.t.Fatal(err)
	}
	w.nodes = w.nodes[:len(w.nodes)-1]
	w.divide()
}

func (w *strictWorld) spend(h *host, n int64) {
	w.t.Helper()
	if !w.tokens(h, "a", n) {
		w.t.Fatalf("node %d denies %d tokens", h.id, n)
	}
}

// wantRights checks how many tokens the nodes admit when none reaches another.
func (w *strictWorld) wantRights(least, most int) {
	w.t.Helper()
	admitted := 0
	for _, h := range w.nodes {
		for w.cut[h.id] = true; admitted < 2000 && w.tokens(h, "a", 1); {
			admitted++
		}
	}
	if clear(w.cut); admitted < least || admitted > most {
		w.t.Errorf("without contact, the nodes admit %d tokens, want %d to %d", admitted, least, most)
	}
}

func (w *strictWorld) openHold(h *host, q hold.Request) (id hold.ID, allowed bool) {
	w.t.Helper()
	q.Tenant, q.TTL = "default", time.Minute
	for range 20 {
		out, err := h.OpenHold(w.now, &q)
		if err != nil {
			w.t.Fatal(err)
		}
		w.dispatch(h)
		if h.flush(); !out.Again {
			return out.Hold.ID, out.Decision.Allowed
		}
	}
	w.t.Fatal("the hold is never decided")
	return id, false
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
		w.spend(w.nodes[1], 31)
		w.settle()
		w.put(strict)
		w.wantRights(59, 59)
	})
	t.Run("a node is first asked long after the change", func(t *testing.T) {
		w := newStrictWorld(t, 3, eventual)
		w.put(strict)
		w.spend(w.nodes[1], 15)
		w.settle()
		w.wantRights(75, 75)
	})
	t.Run("eventual for a while", func(t *testing.T) {
		w := newStrictWorld(t, 3, strict)
		w.spend(w.nodes[1], 40)
		w.settle()
		w.put(eventual)
		if w.tokens(w.nodes[2], "a", 51) {
			t.Error("the change to eventual forgets consumption")
		}
		w.spend(w.nodes[2], 25)
		w.settle()
		w.nodes[0].crash()
		w.nodes[2].crash()
		w.put(strict)
		w.wantRights(23, 25) // each node rounds down
	})
	t.Run("lowered", func(t *testing.T) {
		w := newStrictWorld(t, 3, strict)
		w.spend(w.nodes[1], 21)
		w.put(daily(21))
		w.wantRights(0, 0)
	})
}

func TestStrictDebtIsPaidByAllNodes(t *testing.T) {
	for _, p := range []ratelimit.Policy{daily(90), strictPerMinute(90)} {
		w := newStrictWorld(t, 3, p)
		h := w.nodes[0]
		id, _ := w.openHold(h, hold.Request{Request: Request{Agent: "a", Tokens: token}})
		if _, _, err := h.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: id, Used: 80 * token, Final: true}); err != nil {
			t.Fatal(err)
		}
		h.flush()
		w.dispatch(h)
		w.wantRights(10, 10)
	}
}

func TestStrictBucketsRefillByThePartOfEachTime(t *testing.T) {
	t.Run("smaller", func(t *testing.T) {
		w := newStrictWorld(t, 1, strictPerMinute(60))
		w.spend(w.nodes[0], 60)
		w.addMember()
		w.pass(30 * time.Second)
		w.wantRights(30, 30)
	})
	t.Run("larger, on disk", func(t *testing.T) {
		w := newStrictWorld(t, 2, strictPerMinute(60))
		w.spend(w.nodes[0], 1)
		w.settle()
		w.nodes[0].crash()
		w.nodes[0].crash() // the first start has loaded the bucket to charge its mark
		w.pass(time.Hour)
		w.forgetLast() // it may have spent its part a moment ago
		w.wantRights(30, 30)
	})
}

func TestStrictRightsOfAnExpiredHoldReturnOnce(t *testing.T) {
	p := daily(90)
	p.Durability = ratelimit.Sync
	w := newStrictWorld(t, 3, p)
	h := w.nodes[0]
	w.spend(h, 10)
	w.openHold(h, hold.Request{Request: Request{Agent: "a", Tokens: 10 * token}, OnExpiry: ratelimit.ExpiryCancel})
	for range 2 {
		w.pass(2 * time.Minute)
		h.Tick(w.now)
		h.flush()
		w.now.Wall -= 2 * time.Minute.Milliseconds()
		h.crash()
	}
	w.wantRights(80, 80)
}

func TestStrictRequestWaitsForEachOfItsLimits(t *testing.T) {
	p := daily(90)
	p.Limits = []ratelimit.LimitSpec{{Name: "more", Capacity: ratelimit.WholeQuantity(90), Terms: p.Terms}}
	w := newStrictWorld(t, 3, p)
	q := Request{Tenant: "default", Agent: "a", Tokens: 50 * token}
	for range 2 { // the caller wakes when the last question has ended
		var out Outcome
		if err := w.nodes[0].Consume(w.now, &q, &out); err != nil || !out.Again {
			t.Fatalf("the request is decided while a question is on its way: %+v, %v", out, err)
		}
	}
	if !w.consume(w.nodes[0], q).Allowed {
		t.Error("the request is denied")
	}
}

func TestStrictExplanationCountsOnOtherNodes(t *testing.T) {
	for _, p := range []ratelimit.Policy{daily(90), strictPerMinute(90)} {
		w := newStrictWorld(t, 3, p)
		if v, err := w.nodes[0].Explain(w.now, &Request{Tenant: "default", Agent: "a", Tokens: 80 * token}); err != nil || !v.WouldAllow {
			t.Errorf("a call for more than the part of one node would be denied (%v)", err)
		}
	}
}

func TestStrictParentIsNotReplacedByALimitInTheRequest(t *testing.T) {
	parent, child, yes := daily(9), perHour(100), true
	child.Name, child.Parent, child.AllowInline = "a", parent.Name, &yes
	w := newStrictWorld(t, 1, parent, child)
	w.spend(w.nodes[0], 9)
	q := Request{Agent: "a", Tokens: token}
	q.Inline = child.Limit()
	if w.consume(w.nodes[0], q).Allowed {
		t.Error("a limit in the request replaces a strict one")
	}
}

func TestStrictRollover(t *testing.T) {
	p := daily(90)
	p.Rollover = ratelimit.WholeQuantity(30)
	for spent, want := range map[int64]int{1: 120, 55: 120, 80: 100, 90: 90} {
		w := newStrictWorld(t, 3, p)
		w.spend(w.nodes[0], spent)
		w.pass(24 * time.Hour)
		w.divide()
		admitted := 0
		for range 130 {
			if w.tokens(w.nodes[1], "a", 1) {
				admitted++
			}
			for _, h := range w.nodes {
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
		opens := func(when string, want, tries int, nodes ...*host) {
			t.Helper()
			w.pass(time.Second)
			opened := 0
			for i := range tries * len(nodes) {
				if _, ok := w.openHold(nodes[i/tries], hold.Request{Request: Request{Agent: "a", Tokens: token}}); ok {
					opened++
				}
			}
			if opened != want {
				t.Errorf("%s, %s: %d holds are opened, want %d", scope, when, opened, want)
			}
		}
		opens("on one node", 6, 9, w.nodes[0])
		w.nodes[0].crash()
		w.nodes[0].EnableGathers()
		opens("after a crash", 0, 9, w.nodes...)
		w.pass(time.Minute)
		opens("after the expiry", 4, 4, w.nodes[1])
		w.addMember()
		opens("while a node has more than its new part", 0, 9, w.nodes...)
		w.pass(time.Minute)
		w.divide()
		opens("on the new member", 2, 2, w.nodes[2])
		w.forgetLast()
		w.cut[1] = true
		opens("while each node counts the holds of a former member", 2, 9, w.nodes...)
		w.pass(time.Minute)
		opens("without contact", 6, 9, w.nodes...)
	}
}

func TestStrictRolloverIsOnDiskBeforeItIsSpent(t *testing.T) {
	p := daily(1000)
	p.Rollover = ratelimit.WholeQuantity(30)
	w := newStrictWorld(t, 1, p)
	w.pass(24 * time.Hour)
	w.divide()
	h := w.nodes[0]
	w.spend(h, 1000)
	w.spend(h, 5) // the reserve mark covers it
	w.now.Wall -= 24 * time.Hour.Milliseconds()
	h.crash()
	w.wantRights(970, 970)
}

func TestStrictBackupFromBeforeTheFirstRoster(t *testing.T) {
	w := &strictWorld{world: newWorld(t, 2, perHour(1)), cut: make(map[crdt.NodeID]bool)}
	w.settle()
	first, h := w.nodes[0], w.nodes[1]
	backup := h.disk.Clone()
	if _, _, err := first.PrepareRights(w.now); err != nil {
		t.Fatal(err)
	}
	w.divide()
	w.put(daily(90))
	w.spend(h, 45)
	h.disk = backup
	w.pass(time.Minute)
	h.start()
	rolledBack := false
	h.opts.RolledBack = func() { rolledBack = true }
	err := first.AnswerPull(w.now, h.PullRequest(w.now), func(p *antientropy.Page) error {
		if p.Run.Node == h.id {
			return nil // the page with its own statement is lost
		}
		return h.MergePulled(w.now, p)
	})
	for i := 0; i < 3 && err == nil; i++ {
		_, err = h.TickRights(w.now)
		h.flush()
	}
	if err != nil {
		t.Fatal(err)
	}
	w.wantRights(45, 45)
	if w.divide(); !rolledBack || !h.RightsSuspended() {
		t.Error("the node does not learn that its disk went back in time")
	}
}

// Later versions read these marks.
func TestStrictRecordFormat(t *testing.T) {
	const last = ^crdt.NodeID(0)
	var budget, places strictCell
	budget.thawStock([]storage.Mark{
		{Node: last - 4, Mark: 1}, {Node: last - 5, Mark: 2}, {Node: last - 6, Mark: 3}, {Node: last - 7, Mark: 4}, {Node: 9, Mark: 10}, {Node: 9, Mark: 30},
	})
	if budget.kind != periodic || budget.budgetRights != (budgetRights{before: 2, paused: true, pausedAt: 3}) || budget.stock.Carried != 4 || budget.left(0) != 23 {
		t.Errorf("a budget is read as %+v", budget)
	}
	if places.thawStock([]storage.Mark{{Node: last - 8, Mark: 7}}); places.kind != concurrent || places.roster != 7 {
		t.Errorf("a limit of concurrency is read as %+v", places)
	}
}
