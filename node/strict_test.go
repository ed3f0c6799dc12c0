package node

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/rightskeeper"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

func putStrict(t *testing.T, n *Node, budget int64, nodes ...*Node) {
	t.Helper()
	p := ratelimit.Policy{
		Name: "strict", Match: "*", Capacity: budget,
		Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict, Window: &ratelimit.Window{Unit: ratelimit.Monthly}},
	}
	status, answer := call[wire.Problem](t, http.MethodPut, n.HTTPAddr(), "/v1/policies/strict", p)
	if status != http.StatusCreated && status != http.StatusOK {
		t.Fatalf("the policy is refused with %d: %s", status, answer.Detail)
	}
	for _, o := range nodes {
		eventually(t, o.Name()+" knows the policy", func() bool {
			status, got := call[ratelimit.Policy](t, http.MethodGet, o.HTTPAddr(), "/v1/policies/strict", nil)
			return status == http.StatusOK && got.Mode == ratelimit.ModeStrict
		})
	}
}

// Requests that reach one node use the parts of all nodes, and it asks before it denies.
func TestANodeAsksForRightsBeforeItDenies(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		const budget = 90
		putStrict(t, nodes[1], budget, nodes...)
		admitted := 0
		eventually(t, "one node admits the whole budget", func() bool { // a busy machine may answer another node too late
			if consume(t, nodes[2], "a", 1) {
				admitted++
			}
			return admitted == budget
		})
		for range 10 {
			if consume(t, nodes[2], "a", 1) {
				t.Fatalf("more than the budget of %d is admitted", budget)
			}
		}
	})
}

// The members have five seconds to agree. A node's own disk has as long as for any other write.
func TestAStrictLimitWaitsForASlowDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		disk := useFaultyDisk(&o)
		o.tuning.flushTimeout = patience
		n := open(t, o)
		waitReady(t, n)
		disk.Stall()
		time.AfterFunc(6*time.Second, disk.Resume)
		putStrict(t, n, 10, n)
	})
}

func TestADenialNamesTheNodesWithRights(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b, err := Open(t.Context(), peered(t, "b", a))
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, a, b)
		meet(t, a, b)
		putStrict(t, a, 10, a, b)
		id := b.id.node.String()
		crash := errors.New("a node that fails hands nothing over")
		b.group.Fail(crash)
		if err := b.Close(t.Context()); !errors.Is(err, crash) {
			t.Fatalf("the node ends with %v", err)
		}
		for range 5 {
			if !consume(t, a, "x", 1) {
				t.Fatal("a node cannot use its own part")
			}
		}
		status, d := call[wire.Denial](t, http.MethodPost, a.HTTPAddr(), "/v1/agents/x/consume", map[string]int64{"tokens": 1})
		if status != http.StatusTooManyRequests || len(d.Limits) != 1 {
			t.Fatalf("answered %d with %+v", status, d)
		}
		l := d.Limits[0]
		if l.Reason != wire.ReasonRightsElsewhere || !slices.ContainsFunc(l.Elsewhere, func(h wire.RightsHolder) bool { return h.Node == id }) {
			t.Errorf("the denial says %q and %+v, want the node that does not answer", l.Reason, l.Elsewhere)
		}
		if s := a.replica.Rights.Stats(a.now()); a.replica.Buckets.Stats(a.now()).DeniedElsewhere != 1 || s.Part != 0.5 {
			t.Errorf("the figures are %+v, want one denial and half of each limit", s)
		}
	})
}

func TestANodeThatStopsHandsOverItsBudgets(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b, err := Open(t.Context(), peered(t, "b", a))
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, a, b)
		meet(t, a, b)
		putStrict(t, a, 10, a, b)
		eventually(t, "the node uses its part", func() bool { return consume(t, b, "x", 2) })
		closeNode(t, b)
		eventually(t, "the other node admits the rest", func() bool { return consume(t, a, "x", 8) })
		if consume(t, a, "x", 1) {
			t.Error("more than the budget is admitted")
		}
	})
}

func TestAnExplanationShowsTheRightsOfAllNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		putStrict(t, nodes[0], 90, nodes...)
		eventually(t, "a node uses its part", func() bool { return consume(t, nodes[1], "x", 7) })
		eventually(t, "the explanation has the answers of all nodes", func() bool {
			_, x := call[wire.Explanation](t, http.MethodGet, nodes[0].HTTPAddr(), "/v1/agents/x/explain?tokens=80", nil)
			why := strings.Join(x.Why, " ")
			return *x.State.WouldAllow && len(x.State.Limits[0].Rights) == 3 &&
				strings.Contains(why, "rights: a (30 left)") && strings.Contains(why, "b (23 left)") && strings.Contains(why, "c (30 left)")
		})
	})
}

func TestStrictConcurrencyOverHTTP(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		putStrict(t, nodes[0], 1000, nodes...)
		p := ratelimit.Policy{Parent: "strict", Limits: []ratelimit.LimitSpec{
			{Name: "open", Unit: ratelimit.Concurrency, Capacity: ratelimit.WholeQuantity(1), Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict}},
		}}
		for _, n := range nodes {
			if status, answer := call[wire.Problem](t, http.MethodPut, n.HTTPAddr(), "/v1/policies/x", p); status >= http.StatusBadRequest {
				t.Fatal(answer.Detail)
			}
		}
		tokens := map[string]int{"tokens": 1}
		reserve := func(n *Node) string {
			_, h := call[struct{ ID string }](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/x/reservations", tokens)
			return h.ID
		}
		for _, n := range nodes {
			var id string
			eventually(t, n.Name()+" gets the only place", func() bool { id = reserve(n); return id != "" })
			if slices.ContainsFunc(nodes, func(o *Node) bool { return reserve(o) != "" }) {
				t.Fatal("a second hold is open")
			}
			call[struct{}](t, http.MethodPost, n.HTTPAddr(), "/v1/reservations/"+id+"/settle", tokens)
		}
	})
}

func TestARestoredDiskHasNoRightsUntilAnOperatorConfirms(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		n, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, n)
		putStrict(t, n, 10, n)
		if !consume(t, n, "x", 4) {
			t.Fatal("a single node cannot use the budget")
		}
		closeNode(t, n)

		again, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, again)
		if !consume(t, again, "x", 1) {
			t.Error("a restart loses the rights")
		}
		closeNode(t, again)

		restored := o
		restored.DataDir = t.TempDir()
		if err := os.CopyFS(restored.DataDir, os.DirFS(o.DataDir)); err != nil {
			t.Fatal(err)
		}
		copied, err := Open(t.Context(), restored)
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, copied)
		if consume(t, copied, "x", 1) || consume(t, copied, "y", 1) {
			t.Error("a process on a copied disk uses the rights of the original")
		}
		_, d := call[wire.Denial](t, http.MethodPost, copied.HTTPAddr(), "/v1/agents/x/consume", map[string]int64{"tokens": 1})
		if len(d.Limits) != 1 || d.Limits[0].Reason != wire.ReasonNoRights {
			t.Errorf("the denial has the limits %+v, want the reason no_rights", d.Limits)
		}
		eventually(t, "the node reports that it has no rights", func() bool {
			return strings.Contains(strings.Join(copied.health.Details(), "\n"), "no rights to strict limits")
		})
		closeNode(t, copied)

		if err := os.WriteFile(filepath.Join(restored.DataDir, "origin.confirmed"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		confirmed := open(t, restored)
		waitReady(t, confirmed)
		if !consume(t, confirmed, "x", 5) || consume(t, confirmed, "x", 1) {
			t.Error("after the confirmation, the node must use the rest of the budget")
		}
		rightskeeper.DropOrigin(confirmed.options.DataDir, confirmed.log)
		if isCopy, err := rightskeeper.IsCopy(confirmed.options.DataDir, confirmed.store, confirmed.ID(), confirmed.log); err != nil || !isCopy {
			t.Errorf("a restart would return the rights to a disk that went back in time (%v)", err)
		}
	})
}
