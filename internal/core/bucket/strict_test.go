package bucket_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// strictWorld has nodes that divide strict limits. A cut node reaches no other one.
type strictWorld struct {
	*World
	cut   map[crdt.NodeID]bool
	asked int // questions to other nodes
	// afterAnswer may change or lose an answer. It may be nil.
	afterAnswer func(*escrow.Question)
}

func newStrictWorld(t *testing.T, n int, policies ...ratelimit.Policy) *strictWorld {
	w := &strictWorld{World: NewWorld(t, n, PerHour(1)), cut: make(map[crdt.NodeID]bool)}
	for _, h := range w.Nodes {
		h.Buckets.Requests.Enable()
	}
	w.agree()
	for _, p := range policies {
		if _, _, _, err := w.Nodes[0].Config.PutPolicy(w.Now, "default", p, nil); err != nil {
			t.Fatal(err)
		}
	}
	w.Settle()
	return w
}

// agree lets the nodes agree on a roster.
func (w *strictWorld) agree() {
	w.T.Helper()
	for range 5 {
		ready := true
		for _, h := range w.Nodes {
			ok, _, err := h.Rights.Prepare(w.Now)
			if err != nil {
				w.T.Fatal(err)
			}
			ready = ready && ok
		}
		if ready {
			w.Settle()
			return
		}
		w.Settle()
	}
	w.T.Fatal("the nodes do not agree on a roster")
}

// dispatch answers the questions of a node.
func (w *strictWorld) dispatch(h *Host) {
	w.T.Helper()
	var others []crdt.NodeID
	for _, p := range w.Nodes {
		if p != h && p.Replica != nil {
			others = append(others, p.ID)
		}
	}
	for _, g := range h.Buckets.Requests.Transfers() {
		results := g.Collect(others, func(list []escrow.Question) {
			w.asked += len(list)
			for i := range list {
				q := &list[i]
				p := w.Nodes[q.Node-1]
				if w.cut[h.ID] || w.cut[p.ID] || p.Replica == nil {
					continue
				}
				var wait commit.Wait
				var err error
				if q.Answer, wait, err = p.Buckets.GiveRights(w.Now, h.ID, &q.Ask); err != nil {
					w.T.Fatal(err)
				}
				if !wait.None() {
					p.Flush()
				}
				q.Answered = true
				if w.afterAnswer != nil {
					w.afterAnswer(q)
				}
			}
		})
		h.Buckets.EndTransfer(w.Now, g, results)
	}
}

func (w *strictWorld) consume(h *Host, q ratelimit.Request) ratelimit.Decision {
	w.T.Helper()
	q.Tenant = "default"
	for range 20 {
		var out bucket.Outcome
		if err := h.Buckets.Consume(w.Now, &q, &out); err != nil {
			w.T.Fatal(err)
		}
		w.dispatch(h)
		if out.Again || !out.Wait.None() { // An answer leaves only after its wait.
			h.Flush()
		}
		if !out.Again {
			return out.Decision
		}
	}
	w.T.Fatal("the request is never decided")
	return ratelimit.Decision{}
}

func (w *strictWorld) tokens(h *Host, agent string, n int64) bool {
	w.T.Helper()
	return w.consume(h, ratelimit.Request{Agent: agent, Tokens: n * Token}).Allowed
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
	for _, h := range w.Nodes {
		w.cut[h.ID] = true
	}
	admitted := 0
	for range 1000 {
		for _, h := range w.Nodes {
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
		if w.tokens(w.Nodes[1], "a", 1) {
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
		h := w.Nodes[i%2]
		if i%100 == 99 {
			h.Crash()
			h.Buckets.Requests.Enable()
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
			w.Pass(time.Second / 20)
			if w.tokens(w.Nodes[i%spread], "a", 1) {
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
	if !w.tokens(w.Nodes[2], "a", 600) {
		t.Error("a request for the whole capacity is denied although it is full")
	}
	if w.tokens(w.Nodes[0], "a", 1) {
		t.Error("more than the capacity is allowed")
	}
	w.Pass(time.Minute)
	if !w.tokens(w.Nodes[0], "a", 597) {
		t.Error("the capacity does not refill on all nodes")
	}
}

func TestADenialNamesTheNodesWithRights(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	w.cut[2] = true
	for range 60 {
		if !w.tokens(w.Nodes[0], "a", 1) {
			t.Fatal("two nodes cannot use their parts")
		}
	}
	d := w.consume(w.Nodes[0], ratelimit.Request{Agent: "a", Tokens: Token})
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
	count := func(n int, request func(i int) ratelimit.Request) (admitted int) {
		for i := range n {
			q := request(i)
			q.Calls = Token
			if w.consume(w.Nodes[i%3], q).Allowed {
				admitted++
			}
		}
		return admitted
	}
	if n := count(30, func(int) ratelimit.Request { return ratelimit.Request{Agent: "a", Session: "s", Tokens: Token} }); n != 9 {
		t.Errorf("a session gets %d tokens of 9", n)
	}
	if n := count(30, func(i int) ratelimit.Request {
		return ratelimit.Request{Agent: "b", Session: fmt.Sprint(i), Money: int64(ratelimit.WholeQuantity(1)) / 8}
	}); n != 8 {
		t.Errorf("an agent makes %d calls for an eighth of its budget each", n)
	}
	if n := count(90, func(i int) ratelimit.Request { return ratelimit.Request{Agent: fmt.Sprint(i), Session: "s"} }); n != 50-9-8 {
		t.Errorf("the group makes %d more calls, want %d", n, 50-9-8)
	}
}

func TestAnAtomicBatchOfStrictLimits(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	batch := func() bool {
		qs := []ratelimit.Request{{Tenant: "default", Agent: "a", Tokens: 30 * Token}, {Tenant: "default", Agent: "b", Tokens: 10 * Token}}
		for range 20 {
			outs := make([]bucket.Outcome, len(qs))
			b, err := w.Nodes[0].Buckets.ConsumeBatch(w.Now, qs, true, nil, outs)
			if err != nil {
				t.Fatal(err)
			}
			if !b.Again {
				return b.Allowed
			}
			w.dispatch(w.Nodes[0])
			w.Nodes[0].Flush()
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
	if !w.tokens(w.Nodes[1], "b", 60) || w.tokens(w.Nodes[1], "b", 1) {
		t.Error("a denied batch has taken something")
	}
}

// Two nodes settle a hold without knowing of each other. Its rest returns once.
func TestTheUnusedPartOfAHoldReturnsOnce(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	opener := w.Nodes[0]
	q := hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 30 * Token}, TTL: time.Minute}
	out, err := opener.Holds.Open(w.Now, &q)
	for ; err == nil && out.Again; out, err = opener.Holds.Open(w.Now, &q) {
		opener.Flush()
	}
	if err != nil || !out.Decision.Allowed {
		t.Fatal(err, out.Decision)
	}
	w.Settle()
	for _, h := range w.Nodes[1:] {
		s := hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 10 * Token, Final: true}
		if _, _, err := h.Holds.Settle(w.Now, &s); err != nil {
			t.Fatal(err)
		}
	}
	w.Settle()
	admitted := 0
	for i := range 300 {
		if w.tokens(w.Nodes[i%3], "a", 1) {
			admitted++
		}
	}
	if admitted != 80 {
		t.Errorf("after a hold that used 10 of 90 tokens, %d are admitted", admitted)
	}
}

func TestACopiedDiskHasNoRights(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	h := w.Nodes[0]
	w.tokens(h, "a", 10)
	h.Flush()
	h.Configure(func(o *replica.Options) { o.Copied = true })
	w.cut[h.ID] = true
	if w.tokens(h, "a", 1) || w.tokens(h, "b", 1) {
		t.Error("a copied disk admits requests")
	}
}

func TestANewMemberGetsAPart(t *testing.T) {
	w := newStrictWorld(t, 2, strictPerMinute(600))
	n := &Host{World: w.World, ID: 3, Disk: storage.NewMemory()}
	w.Nodes = append(w.Nodes, n)
	n.Start()
	n.Buckets.Requests.Enable()
	for _, h := range w.Nodes {
		h.SeePeers()
	}
	for range 5 {
		w.Settle()
		for _, h := range w.Nodes {
			if _, err := h.Rights.Tick(w.Now); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.Pass(time.Minute)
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
	donor := w.Nodes[0]
	admitted := 0
	for range 50 { // more than its part, so that it has received rights
		if w.tokens(donor, "a", 1) {
			admitted++
		}
	}
	if !w.tokens(donor, "minute", 1) {
		t.Fatal("a full bucket denies")
	}
	donor.Flush()
	var snapshot bytes.Buffer
	if err := donor.Peers.WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	n := &Host{World: w.World, ID: 3, Disk: storage.NewMemory()}
	store, err := storage.New(n.Disk)
	if err != nil {
		t.Fatal(err)
	}
	if err := storage.Import(store, donor.ID, &snapshot, nil); err != nil {
		t.Fatal(err)
	}
	w.Nodes = append(w.Nodes, n)
	n.Start()
	n.Buckets.Requests.Enable()
	w.cut[3] = true
	if w.tokens(n, "a", 1) || w.tokens(n, "minute", 1) {
		t.Error("a new member admits requests with the rights of another node")
	}
	for _, h := range w.Nodes {
		h.SeePeers()
	}
	w.cut[3] = false
	for i := range 300 {
		if w.tokens(w.Nodes[i%3], "a", 1) {
			admitted++
		}
	}
	if admitted != 90 {
		t.Errorf("three nodes admit %d tokens of a budget of 90", admitted)
	}
}

func TestANodeThatLeavesHasNoRights(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	if _, err := w.Nodes[0].Peers.Leave(w.Now); err != nil {
		t.Fatal(err)
	}
	w.cut[1] = true
	if w.tokens(w.Nodes[0], "a", 1) {
		t.Error("a node that leaves the cluster still admits requests, although the others are about to take its part")
	}
}

func TestAModeCanChange(t *testing.T) {
	w := newStrictWorld(t, 3)
	p := strictPerMinute(600)
	p.Mode = ""
	put := func() {
		if _, _, _, err := w.Nodes[0].Config.PutPolicy(w.Now, "default", p, nil); err != nil {
			t.Fatal(err)
		}
		w.Settle()
	}
	put()
	if !w.tokens(w.Nodes[0], "a", 300) {
		t.Fatal("half of the capacity is denied")
	}
	w.Settle()
	p.Mode = ratelimit.ModeStrict
	put()
	admitted := 0
	for i := range 600 {
		if w.tokens(w.Nodes[i%3], "a", 1) {
			admitted++
		}
	}
	if admitted > 300 || admitted < 297 {
		t.Errorf("after the change to strict, %d tokens are admitted, want 300", admitted)
	}
	p.Mode = ""
	put()
	if w.tokens(w.Nodes[0], "a", 30) {
		t.Error("the change to eventual fills the bucket")
	}
}

func TestABudgetThatBecomesStrictCountsWhatWasConsumed(t *testing.T) {
	w := newStrictWorld(t, 3)
	p := daily(900)
	p.Mode = ""
	for _, p.Mode = range []string{"", ratelimit.ModeStrict} {
		if _, _, _, err := w.Nodes[0].Config.PutPolicy(w.Now, "default", p, nil); err != nil {
			t.Fatal(err)
		}
		w.Settle()
		if p.Mode == "" && !w.tokens(w.Nodes[0], "a", 300) {
			t.Fatal("a third of the budget is denied")
		}
		w.Settle()
		w.Pass(time.Second)
	}
	admitted := 0
	for i := range 900 {
		if w.tokens(w.Nodes[i%3], "a", 1) {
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
	n := &Host{World: w.World, ID: 3, Disk: storage.NewMemory()}
	w.Nodes = append(w.Nodes, n)
	n.Start()
	for _, h := range w.Nodes {
		h.SeePeers()
	}
	for range 3 * 3600 / 60 {
		w.Settle()
		for _, h := range w.Nodes {
			if _, err := h.Rights.Tick(w.Now); err != nil {
				t.Fatal(err)
			}
		}
		w.Pass(time.Minute)
	}
	n.Crash()
	if !w.tokens(n, "a", 200) {
		t.Error("after a restart, the bucket of an agent that nobody has served is not full")
	}
}
