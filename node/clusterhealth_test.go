package node

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

// checkOf is one line of /readyz?verbose, which must answer 200.
func checkOf(t *testing.T, n *Node, name health.Reason) wire.HealthCheck {
	t.Helper()
	status, health := call[wire.Health](t, http.MethodGet, n.HTTPAddr(), "/readyz?verbose", nil)
	if status != http.StatusOK {
		t.Errorf("%s: /readyz answered %d: another node must not make it unready", n.Name(), status)
	}
	for _, c := range health.Checks {
		if c.Name == string(name) {
			return c
		}
	}
	t.Fatalf("%s does not report %s", n.Name(), name)
	return wire.HealthCheck{}
}

func stateOfMember(t *testing.T, n *Node, node string) string {
	t.Helper()
	_, c := call[wire.Cluster](t, http.MethodGet, n.HTTPAddr(), "/v1/cluster", nil)
	for _, m := range c.Members {
		if m.Node == node {
			return m.State
		}
	}
	return ""
}

// ended closes a node without leaving gossip.
func ended(t *testing.T, n *Node) {
	t.Helper()
	n.membership.Yield()
	closeNode(t, n)
}

func TestAFailedMemberIsReportedUntilItIsForgotten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		c, err := Open(t.Context(), peered(t, "c", a))
		if err != nil {
			t.Fatal(err)
		}
		nodes := []*Node{a, b, c}
		waitReady(t, nodes...)
		meet(t, nodes...)
		consume(t, c, "x", 1)
		agree(t, nodes...)
		for _, n := range nodes {
			eventually(t, n.Name()+" is well", func() bool { return checkOf(t, n, health.ReasonMembers).Status == wire.HealthOK })
		}
		c.membership.Yield()
		crash(t, c)
		for _, n := range []*Node{a, b} {
			eventually(t, n.Name()+" reports c", func() bool {
				got := checkOf(t, n, health.ReasonMembers)
				return got.Status == wire.HealthDegraded && strings.Contains(got.Detail, "c")
			})
			if got := stateOfMember(t, n, c.ID().String()); got != wire.StateFailed {
				t.Errorf("%s lists c as %q", n.Name(), got)
			}
		}
		// A new node has the name. The old one is still missing, on every node.
		successor := open(t, peered(t, "c", a))
		waitReady(t, successor)
		nodes = []*Node{a, b, successor}
		meet(t, nodes...)
		for _, n := range nodes {
			eventually(t, n.Name()+" reports the old c", func() bool {
				return strings.Contains(checkOf(t, n, health.ReasonMembers).Detail, c.ID().String())
			})
		}
		// The name means the one that has failed, also on its successor.
		status, forgotten := call[wire.ForgetResponse](t, http.MethodPost, successor.HTTPAddr(), "/v1/cluster/forget", wire.ForgetRequest{Member: "c"})
		if status != http.StatusOK || forgotten.Node != c.ID().String() {
			t.Errorf("forget answered %d and %+v, want %s", status, forgotten, c.ID())
		}
		for _, n := range nodes {
			eventually(t, n.Name()+" is well again", func() bool { return checkOf(t, n, health.ReasonMembers).Status == wire.HealthOK })
		}
		if status, _ := call[wire.Problem](t, http.MethodPost, a.HTTPAddr(), "/v1/cluster/forget", wire.ForgetRequest{Member: "c"}); status != http.StatusConflict {
			t.Errorf("to forget the live c answered %d, want 409", status)
		}
		if !consume(t, successor, "x", 1) || successor.group.Err() != nil {
			t.Error("the new c suffers")
		}
	})
}

func TestAnAmbiguousNameIsNotForgotten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		var ids []string
		for range 2 {
			c := open(t, peered(t, "c", a))
			waitReady(t, c)
			meet(t, a, b, c)
			ids = append(ids, c.ID().String())
			ended(t, c)
			eventually(t, "c is silent", func() bool { return stateOfMember(t, a, c.ID().String()) == wire.StateFailed })
			eventually(t, "gossip lost c", func() bool { alive, _ := a.peers.Count(); return alive == 1 })
		}
		status, p := call[wire.Problem](t, http.MethodPost, a.HTTPAddr(), "/v1/cluster/forget", wire.ForgetRequest{Member: "c"})
		if status != http.StatusConflict || !strings.Contains(p.Detail, ids[0]) || !strings.Contains(p.Detail, ids[1]) {
			t.Errorf("it answered %d: %s; want 409 and %v", status, p.Detail, ids)
		}
		for _, id := range ids {
			if status, got := call[wire.ForgetResponse](t, http.MethodPost, a.HTTPAddr(), "/v1/cluster/forget", wire.ForgetRequest{Member: id}); status != http.StatusOK || got.Node != id {
				t.Errorf("forget %s answered %d: %+v", id, status, got)
			}
		}
	})
}

func TestDifferentDefaultPoliciesAreReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		o := peered(t, "b", a)
		o.DefaultPolicy = ratelimit.Policy{Capacity: 5, RefillRate: ratelimit.Whole(5), IntervalSeconds: ratelimit.Whole(3600)}
		b := open(t, o)
		waitReady(t, a, b)
		for n, other := range map[*Node]string{a: "b", b: "a"} {
			eventually(t, n.Name()+" reports the other", func() bool {
				got := checkOf(t, n, health.ReasonDefaults)
				return got.Status == wire.HealthDegraded && strings.HasPrefix(got.Detail, other+" ")
			})
		}
	})
}

// heldDials is the network of the system, on which a test can stop new connections.
type heldDials struct {
	network.Network
	held atomic.Bool
}

func (h *heldDials) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if h.held.Load() {
		return nil, net.ErrClosed
	}
	return h.Network.Dial(ctx, addr)
}

func TestANodeOfAnotherClusterAtTheAddressOfAFailedMemberIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var said lockedBuffer
		o := peered(t, "a")
		var dials heldDials
		dials.Network = testNetwork
		o.Logger, o.Network = slog.New(slog.NewTextHandler(&said, nil)), &dials
		a := open(t, o)
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		at := b.GossipAddr()
		ended(t, b)
		eventually(t, "a lost b", func() bool { alive, silent := a.peers.Count(); return alive == 0 && silent == 1 })
		dials.held.Store(true) // a node that gossip finds while it starts looks like a new member
		o = peered(t, "staging")
		o.GossipAddr = at
		staging := open(t, o)
		waitReady(t, staging)
		dials.held.Store(false)
		eventually(t, "a warns", func() bool {
			return bytes.Contains(said.Bytes(), []byte("--cluster")) && bytes.Contains(said.Bytes(), []byte("member=staging"))
		})
	})
}
