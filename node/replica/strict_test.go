package replica

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// strictWorld has nodes that divide strict limits. A cut node reaches no other one.
type strictWorld struct {
	*world
	cut   map[crdt.NodeID]bool
	asked int // questions to other nodes
}

func newStrictWorld(t *testing.T, n int, policies ...ratelimit.Policy) *strictWorld {
	w := &strictWorld{world: newWorld(t, n, perHour(1)), cut: make(map[crdt.NodeID]bool)}
	for _, h := range w.nodes {
		h.EnableGathers()
	}
	w.agree()
	for _, p := range policies {
		if _, _, _, err := w.nodes[0].PutPolicy(w.now, "default", p, nil); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	return w
}

// agree lets the nodes agree on a roster.
func (w *strictWorld) agree() {
	w.t.Helper()
	for range 5 {
		ready := true
		for _, h := range w.nodes {
			ok, _, err := h.PrepareRights(w.now)
			if err != nil {
				w.t.Fatal(err)
			}
			ready = ready && ok
		}
		if ready {
			w.settle()
			return
		}
		w.settle()
	}
	w.t.Fatal("the nodes do not agree on a roster")
}

// dispatch answers the questions of a node.
func (w *strictWorld) dispatch(h *host) {
	w.t.Helper()
	var others []crdt.NodeID
	for _, p := range w.nodes {
		if p != h && p.Replica != nil {
			others = append(others, p.id)
		}
	}
	for _, g := range h.Gathers() {
		results := g.Collect(others, func(list []GatherQuestion) {
			w.asked += len(list)
			for i := range list {
				q := &list[i]
				p := w.nodes[q.Node-1]
				if w.cut[h.id] || w.cut[p.id] || p.Replica == nil {
					continue
				}
				var wait uint64
				var err error
				if q.Answer, wait, err = p.GiveRights(w.now, h.id, &q.Ask); err != nil {
					w.t.Fatal(err)
				}
				if wait > 0 {
					p.flush()
				}
				q.Answered = true
			}
		})
		h.EndGather(w.now, g, results)
	}
}

func (w *strictWorld) consume(h *host, q Request) ratelimit.Decision {
	w.t.Helper()
	q.Tenant = "default"
	for range 20 {
		var out Outcome
		if err := h.Consume(w.now, &q, &out); err != nil {
			w.t.Fatal(err)
		}
		w.dispatch(h)
		if !out.Again {
			return out.Decision
		}
		h.flush()
	}
	w.t.Fatal("the request is never decided")
	return ratelimit.Decision{}
}

func (w *strictWorld) tokens(h *host, agent string, n int64) bool {
	w.t.Helper()
	return w.consume(h, Request{Agent: agent, Tokens: n * token}).Allowed
}

func daily(capacity int64) ratelimit.Policy {
	return ratelimit.Policy{Name: "p", Match: "*", Capacity: capacity, Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict, Window: &ratelimit.Window{Unit: ratelimit.Daily}}}
}

func strictPerMinute(capacity int64) ratelimit.Policy {
	return ratelimit.Policy{
		Name: "p", Match: "*", Capacity: capacity, RefillRate: ratelimit.Whole(capacity), IntervalSeconds: ratelimit.Whole(60),
		Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict},
	}
}

func TestNodesWithoutContactAdmitExactlyTheBudget(t *testing.T) {
	w := newStrictWorld(t, 3, daily(100))
	for _, h := range w.nodes {
		w.cut[h.id] = true
	}
	admitted := 0
	for range 1000 {
		for _, h := range w.nodes {
			if w.tokens(h, "a", 1) {
				admitted++
			}
		}
	}
	if admitted != 100 {
		t.Errorf("three nodes without contact admit %d tokens of a budget of 100", admitted)
	}
}

func TestOneNodeCanUseTheWholeBudget(t *testing.T) {
	w := newStrictWorld(t, 3, daily(1000))
	admitted := 0
	for range 1100 {
		if w.tokens(w.nodes[1], "a", 1) {
			admitted++
		}
	}
	if admitted != 1000 {
		t.Errorf("one of three nodes admits %d tokens of a budget of 1000", admitted)
	}
}

func TestACrashLosesNoRights(t *testing.T) {
	w := newStrictWorld(t, 3, daily(1000))
	admitted := 0
	for i := range 1200 {
		h := w.nodes[i%2]
		if i%100 == 99 {
			h.crash()
			h.EnableGathers()
		}
		if w.tokens(h, "a", 1) {
			admitted++
		}
	}
	// A crash charges the unused part of the reserve mark: at most one percent each.
	if admitted > 1000 || admitted < 1000-12*11 {
		t.Errorf("the nodes admit %d tokens of a budget of 1000", admitted)
	}
}

func TestARefillingLimitIsUsableOnOneNode(t *testing.T) {
	for _, spread := range []int{1, 3} {
		w := newStrictWorld(t, 3, strictPerMinute(600))
		admitted := 0
		const seconds = 300
		for i := range seconds * 20 {
			w.pass(time.Second / 20)
			if w.tokens(w.nodes[i%spread], "a", 1) {
				admitted++
			}
		}
		t.Logf("load on %d of three nodes: %.1f questions to other nodes in the time in which the bucket fills", spread, float64(w.asked)/(seconds/60))
		most := 600 + 10*seconds
		if admitted > most || admitted < most*97/100 {
			t.Errorf("%d of three nodes admit %d tokens, want %d to %d", spread, admitted, most*97/100, most)
		}
	}
}

func TestARequestForTheWholeCapacity(t *testing.T) {
	w := newStrictWorld(t, 3, strictPerMinute(600))
	if !w.tokens(w.nodes[2], "a", 600) {
		t.Error("a request for the whole capacity is denied although it is full")
	}
	if w.tokens(w.nodes[0], "a", 1) {
		t.Error("more than the capacity is allowed")
	}
	w.pass(time.Minute)
	if !w.tokens(w.nodes[0], "a", 597) {
		t.Error("the capacity does not refill on all nodes")
	}
}

func TestADenialNamesTheNodesWithRights(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	w.cut[2] = true
	for range 60 {
		if !w.tokens(w.nodes[0], "a", 1) {
			t.Fatal("two nodes cannot use their parts")
		}
	}
	d := w.consume(w.nodes[0], Request{Agent: "a", Tokens: token})
	if d.Allowed || len(d.Limits) != 1 || !slices.ContainsFunc(d.Limits[0].Elsewhere, func(h ratelimit.Holder) bool { return h.Node == 2 }) {
		t.Errorf("the decision is %+v, want a denial because of node 2", d)
	}
	if d.RetryAfter <= 0 || d.RetryAfter > 2*time.Second {
		t.Errorf("retry after %v", d.RetryAfter)
	}
}

func TestStrictLimitsOfGroupsSessionsAndMoney(t *testing.T) {
	p := ratelimit.Policy{Name: "p", Match: "*", Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict}, Limits: []ratelimit.LimitSpec{
		{Name: "all", Unit: ratelimit.Requests, Scope: ratelimit.ScopeGroup, Capacity: ratelimit.WholeQuantity(50), Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}}},
		{Name: "session", Unit: ratelimit.Tokens, Scope: ratelimit.ScopeSession, Capacity: ratelimit.WholeQuantity(9), RefillRate: ratelimit.WholeQuantity(1), IntervalSeconds: ratelimit.Whole(3600)},
		{Name: "cost", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(1), Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}}},
	}}
	w := newStrictWorld(t, 3, p)
	count := func(n int, request func(i int) Request) (admitted int) {
		for i := range n {
			q := request(i)
			q.Calls = token
			if w.consume(w.nodes[i%3], q).Allowed {
				admitted++
			}
		}
		return admitted
	}
	if n := count(30, func(int) Request { return Request{Agent: "a", Session: "s", Tokens: token} }); n != 9 {
		t.Errorf("a session gets %d tokens of 9", n)
	}
	if n := count(30, func(i int) Request {
		return Request{Agent: "b", Session: fmt.Sprint(i), Money: int64(ratelimit.WholeQuantity(1)) / 8}
	}); n != 8 {
		t.Errorf("an agent makes %d calls for an eighth of its budget each", n)
	}
	if n := count(90, func(i int) Request { return Request{Agent: fmt.Sprint(i), Session: "s"} }); n != 50-9-8 {
		t.Errorf("the group makes %d more calls, want %d", n, 50-9-8)
	}
}

func TestAnAtomicBatchOfStrictLimits(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	batch := func() bool {
		qs := []Request{{Tenant: "default", Agent: "a", Tokens: 30 * token}, {Tenant: "default", Agent: "b", Tokens: 10 * token}}
		for range 20 {
			outs := make([]Outcome, len(qs))
			b, _, err := w.nodes[0].ConsumeBatch(w.now, qs, true, outs)
			if err != nil {
				t.Fatal(err)
			}
			if !b.Again {
				return b.Allowed
			}
			w.dispatch(w.nodes[0])
			w.nodes[0].flush()
		}
		t.Fatal("the batch is never decided")
		return false
	}
	for range 3 {
		if !batch() {
			t.Fatal("a batch within the budgets is denied")
		}
	}
	if batch() {
		t.Error("a batch exceeds the budget of one agent")
	}
	if !w.tokens(w.nodes[1], "b", 60) || w.tokens(w.nodes[1], "b", 1) {
		t.Error("a denied batch has taken something")
	}
}

// Two nodes settle a hold without knowing of each other. Its rest returns once.
func TestTheUnusedPartOfAHoldReturnsOnce(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	opener := w.nodes[0]
	q := hold.Request{Request: Request{Tenant: "default", Agent: "a", Tokens: 30 * token}, TTL: time.Minute}
	out, err := opener.OpenHold(w.now, &q)
	for ; err == nil && out.Again; out, err = opener.OpenHold(w.now, &q) {
		opener.flush()
	}
	if err != nil || !out.Decision.Allowed {
		t.Fatal(err, out.Decision)
	}
	w.settle()
	for _, h := range w.nodes[1:] {
		s := hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 10 * token, Final: true}
		if _, _, err := h.SettleHold(w.now, &s); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	admitted := 0
	for i := range 300 {
		if w.tokens(w.nodes[i%3], "a", 1) {
			admitted++
		}
	}
	if admitted != 80 {
		t.Errorf("after a hold that used 10 of 90 tokens, %d are admitted", admitted)
	}
}

func TestACopiedDiskHasNoRights(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	h := w.nodes[0]
	w.tokens(h, "a", 10)
	h.flush()
	h.rosters.Suspend() // as Open does with Options.Copied
	h.refreshShares(w.now.Mono)
	w.cut[h.id] = true
	if w.tokens(h, "a", 1) || w.tokens(h, "b", 1) {
		t.Error("a copied disk admits requests")
	}
}

func TestANewMemberGetsAPart(t *testing.T) {
	w := newStrictWorld(t, 2, strictPerMinute(600))
	n := &host{w: w.world, id: 3, disk: storage.NewMemory()}
	w.nodes = append(w.nodes, n)
	n.start()
	n.EnableGathers()
	for _, h := range w.nodes {
		h.seePeers()
	}
	for range 5 {
		w.settle()
		for _, h := range w.nodes {
			if _, err := h.TickRights(w.now); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.pass(time.Minute)
	w.cut[3] = true
	admitted := 0
	for range 600 {
		if w.tokens(n, "a", 1) {
			admitted++
		}
	}
	if admitted != 200 {
		t.Errorf("a new third member admits %d of 600 tokens alone, want a third", admitted)
	}
}

// A new member begins with the records of another node, which contain what that node may spend.
func TestANewMemberInheritsNoRights(t *testing.T) {
	minute := strictPerMinute(90)
	minute.Name, minute.Match = "q", "minute"
	w := newStrictWorld(t, 2, daily(90), minute)
	donor := w.nodes[0]
	admitted := 0
	for range 50 { // more than its part, so that it has received rights
		if w.tokens(donor, "a", 1) {
			admitted++
		}
	}
	if !w.tokens(donor, "minute", 1) {
		t.Fatal("a full bucket denies")
	}
	donor.flush()
	var snapshot bytes.Buffer
	if err := donor.WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	n := &host{w: w.world, id: 3, disk: storage.NewMemory()}
	store, err := storage.New(n.disk)
	if err != nil {
		t.Fatal(err)
	}
	if err := storage.Import(store, donor.id, &snapshot, nil); err != nil {
		t.Fatal(err)
	}
	w.nodes = append(w.nodes, n)
	n.start()
	n.EnableGathers()
	w.cut[3] = true
	if w.tokens(n, "a", 1) || w.tokens(n, "minute", 1) {
		t.Error("a new member admits requests with the rights of another node")
	}
	for _, h := range w.nodes {
		h.seePeers()
	}
	w.cut[3] = false
	for i := range 300 {
		if w.tokens(w.nodes[i%3], "a", 1) {
			admitted++
		}
	}
	if admitted != 90 {
		t.Errorf("three nodes admit %d tokens of a budget of 90", admitted)
	}
}

func TestANodeThatLeavesHasNoRights(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	if _, err := w.nodes[0].Leave(w.now); err != nil {
		t.Fatal(err)
	}
	w.cut[1] = true
	if w.tokens(w.nodes[0], "a", 1) {
		t.Error("a node that leaves the cluster still admits requests, although the others are about to take its part")
	}
}

func TestAModeCanChange(t *testing.T) {
	w := newStrictWorld(t, 3)
	p := strictPerMinute(600)
	p.Mode = ""
	put := func() {
		if _, _, _, err := w.nodes[0].PutPolicy(w.now, "default", p, nil); err != nil {
			t.Fatal(err)
		}
		w.settle()
	}
	put()
	if !w.tokens(w.nodes[0], "a", 300) {
		t.Fatal("half of the capacity is denied")
	}
	w.settle()
	p.Mode = ratelimit.ModeStrict
	put()
	admitted := 0
	for i := range 600 {
		if w.tokens(w.nodes[i%3], "a", 1) {
			admitted++
		}
	}
	if admitted > 300 || admitted < 297 {
		t.Errorf("after the change to strict, %d tokens are admitted, want 300", admitted)
	}
	p.Mode = ""
	put()
	if w.tokens(w.nodes[0], "a", 30) {
		t.Error("the change to eventual fills the bucket")
	}
}

func TestABudgetThatBecomesStrictCountsWhatWasConsumed(t *testing.T) {
	w := newStrictWorld(t, 3)
	p := daily(900)
	p.Mode = ""
	for _, p.Mode = range []string{"", ratelimit.ModeStrict} {
		if _, _, _, err := w.nodes[0].PutPolicy(w.now, "default", p, nil); err != nil {
			t.Fatal(err)
		}
		w.settle()
		if p.Mode == "" && !w.tokens(w.nodes[0], "a", 300) {
			t.Fatal("a third of the budget is denied")
		}
		w.settle()
		w.pass(time.Second)
	}
	admitted := 0
	for i := range 900 {
		if w.tokens(w.nodes[i%3], "a", 1) {
			admitted++
		}
	}
	if admitted != 600 {
		t.Errorf("after the change to strict, %d tokens are admitted, want 600", admitted)
	}
}

// Agents that a new member has never served have full buckets once the member had its part for long
// enough, also after a restart.
func TestThePartOfANewMemberFills(t *testing.T) {
	w := newStrictWorld(t, 2, strictPerMinute(600))
	n := &host{w: w.world, id: 3, disk: storage.NewMemory()}
	w.nodes = append(w.nodes, n)
	n.start()
	for _, h := range w.nodes {
		h.seePeers()
	}
	for range 3 * 3600 / 60 {
		w.settle()
		for _, h := range w.nodes {
			if _, err := h.TickRights(w.now); err != nil {
				t.Fatal(err)
			}
		}
		w.pass(time.Minute)
	}
	n.crash()
	if !w.tokens(n, "a", 200) {
		t.Error("after a restart, the bucket of an agent that nobody has served is not full")
	}
}
