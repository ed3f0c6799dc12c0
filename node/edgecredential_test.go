package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/test/virtual"
)

func TestTheCertificateOfEdgeNodesOpensOnlyTheirRoute(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		o := peered(t, "a")
		o.PeerTLS = ca.node("a", pki.NewNodeID())
		full := openReady(t, o)

		files := ca.issue(pki.Request{Name: "edges", Purpose: pki.ForEdge})
		o = asEdge(t, "e", full)
		o.PeerTLS = files
		e := openReady(t, o)
		edgeCaller{t: t}.want(200, e, "POST /v1/agents/bot/consume")

		caller := peering.NewClient(testNetwork, new(membership.ClusterID), nil)
		defer caller.Close()
		caller.Certs = e.credentials.Peer
		if _, err := caller.Snapshot(t.Context(), full.asPeer()); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("the certificate of an edge node asks for the store: %v", err)
		}

		o = peered(t, "y", full)
		o.PeerTLS = files
		if _, err := Open(t.Context(), o); err == nil || !strings.Contains(err.Error(), "--role edge") {
			t.Errorf("a full node starts with the certificate of edge nodes: %v", err)
		}
	})
}

func TestAnEdgeNodeFollowsALoweredBudget(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		full, c := openReady(t, peered(t, "a")), edgeCaller{t: t}
		c.want(201, full, `PUT /v1/policies/bot {"limits":[{"name":"credit","unit":"tokens","capacity":100000,"prepaid":true}]}`)
		e := openReady(t, asEdge(t, "e", full))
		c.want(200, full, "POST /v1/agents/bot/consume?tokens=5000")
		synced(t, e)
		c.want(200, full, `PUT /v1/policies/bot {"limits":[{"name":"credit","unit":"tokens","capacity":4000,"prepaid":true}]}`)
		synced(t, e)
		synced(t, e)
		c.want(429, e, "POST /v1/agents/bot/consume?tokens=3000")
	})
}
