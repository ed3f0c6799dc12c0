package node

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

func putOnAll(t *testing.T, p ratelimit.Policy, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		eventually(t, n.Name()+" stores the policy", func() bool {
			status, _ := call[wire.Problem](t, http.MethodPut, n.HTTPAddr(), "/v1/policies/strict", p)
			return status < http.StatusBadRequest
		})
	}
	for _, n := range nodes {
		eventually(t, n.Name()+" has its part", func() bool { return !n.replica.Rights.Joining() })
	}
	agree(t, nodes...)
}

func TestAStrictRefillingLimitSurvivesAScaleIn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		putOnAll(t, ratelimit.Policy{
			Match: "*", Capacity: 90, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600),
			Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict},
		}, nodes...)
		eventually(t, "a node uses its part", func() bool { return consume(t, nodes[2], "x", 10) })
		for _, n := range nodes[1:] {
			n.rights.LeaveRoster(t.Context(), true)
			eventually(t, n.Name()+" has left the roster", func() bool { return !n.replica.Rights.Leaving() }) // a stop waits less long
			closeNode(t, n)
		}
		eventually(t, "the last node admits the rest", func() bool { return consume(t, nodes[0], "x", 79) })
		if !consume(t, nodes[0], "y", 90) {
			t.Error("a bucket that nobody has used is not full")
		}
		if consume(t, nodes[0], "x", 2) {
			t.Error("more than the capacity is admitted")
		}
	})
}

func TestHoldsUnderStrictConcurrencyAreExtendedOnAnyNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		other := open(t, peered(t, "a"))
		opener, err := Open(t.Context(), peered(t, "b", other))
		if err != nil {
			t.Fatal(err)
		}
		nodes := []*Node{opener, other}
		waitReady(t, nodes...)
		meet(t, nodes...)
		putOnAll(t, ratelimit.Policy{Match: "*", Limits: []ratelimit.LimitSpec{
			{Name: "open", Unit: ratelimit.Concurrency, Capacity: ratelimit.WholeQuantity(1), Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict}},
		}}, nodes...)
		var opened wire.Hold
		eventually(t, "a hold is open", func() bool {
			_, opened = call[wire.Hold](t, http.MethodPost, nodes[0].HTTPAddr(), "/v1/agents/x/reservations", map[string]int{"tokens": 1})
			return opened.ID != ""
		})
		extension := func(seconds int) any { return map[string]any{"tokens": 0, "final": false, "ttl_seconds": seconds} }
		path := "/v1/reservations/" + opened.ID
		eventually(t, "another node extends the hold", func() bool {
			status, _ := call[struct{}](t, http.MethodPost, nodes[1].HTTPAddr(), path+"/settle", extension(7200))
			return status == http.StatusOK
		})
		if _, h := call[wire.Hold](t, http.MethodGet, nodes[0].HTTPAddr(), path, nil); h.ExpiresAt-opened.ExpiresAt < 3600_000 {
			t.Errorf("after the response, the opener lets the hold expire at %v, as before", h.ExpiresAt)
		}
		crash(t, nodes[0])
		status, _ := call[struct{}](t, http.MethodPost, nodes[1].HTTPAddr(), path+"/settle", extension(9000))
		if status != http.StatusServiceUnavailable {
			t.Errorf("an extension that the opener does not know of is answered with %d", status)
		}
	})
}

// crash ends a node, which then hands nothing over.
func crash(t *testing.T, n *Node) {
	t.Helper()
	n.group.Fail(errTestCrash)
	if err := n.Close(t.Context()); !errors.Is(err, errTestCrash) {
		t.Fatalf("the node ends with %v", err)
	}
}

var errTestCrash = errors.New("the test ends this node")

func TestForgettingALostNodeReportsAndRecoversItsBudgets(t *testing.T) {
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
		agree(t, a, b)
		crash(t, b)
		forget := func(acceptRisk bool) (r wire.ForgetResponse) {
			eventually(t, "the member is forgotten", func() (ok bool) {
				_, r = call[wire.ForgetResponse](t, http.MethodPost, a.HTTPAddr(), "/v1/cluster/forget", wire.ForgetRequest{Member: "b", AcceptRisk: acceptRisk})
				return r.Strict != nil
			})
			return r
		}
		if r := forget(false).Strict; r.Refill != 0.5 || r.LostBudgets != 0.5 || r.RecoveredBudgets != 0 {
			t.Errorf("the first call reports %+v", r)
		}
		if _, c := call[wire.Cluster](t, http.MethodGet, a.HTTPAddr(), "/v1/cluster", nil); c.Strict.LostBudgets != 0.5 {
			t.Errorf("the cluster reports %+v", c.Strict)
		}
		if _, log := call[wire.AuditPage](t, http.MethodGet, a.HTTPAddr(), "/v1/audit?cursor=newest", nil); strings.Join(log.Lost, ",") != "b" {
			t.Errorf("the audit log reports gaps for %v", log.Lost)
		}
		if r := forget(true).Strict; !r.Pending && (r.LostBudgets != 0 || r.RecoveredBudgets != 0.5) {
			t.Errorf("the second call reports %+v", r)
		}
		eventually(t, "the rest is usable", func() bool { return consume(t, a, "x", 8) })
		if consume(t, a, "x", 1) {
			t.Error("more than the budget is admitted")
		}
	})
}

func TestABackupWithStrictLimitsBeginsOneCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		old := open(t, peered(t, "a"))
		waitReady(t, old)
		putStrict(t, old, 10, old)
		settle(t, old)
		archive := archiveOf(t, old)
		first, second := peered(t, "b"), peered(t, "c")
		first.Backups.RestoreFrom, second.Backups.RestoreFrom = archive, archive
		waitReady(t, open(t, first))
		cutOff, err := Open(t.Context(), second)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-cutOff.Ready():
		case <-cutOff.Done():
		}
		if err := cutOff.Close(t.Context()); err == nil || !strings.Contains(err.Error(), "has begun a cluster before") {
			t.Errorf("a second node restores the backup: %v", err)
		}
	})
}
