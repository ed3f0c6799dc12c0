package peering

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/test/replicatest"
)

// refusingNetwork counts and refuses all connections. It calls duringFirst before the first refusal.
type refusingNetwork struct {
	network.Network
	dials       atomic.Int64
	duringFirst func()
}

func (n *refusingNetwork) Dial(context.Context, string) (net.Conn, error) {
	if n.dials.Add(1) == 1 && n.duringFirst != nil {
		n.duringFirst()
	}
	return nil, errors.New("connection refused")
}

// otherRun is a live peer that has nothing to relay.
const otherRun crdt.Origin = 1

// lackingRelayedRows returns a node that lacks the last change of a silent node, and the pull of a peer that has the change.
func lackingRelayedRows(t *testing.T, links network.Network) (*Exchange, *antientropy.Pull) {
	t.Helper()
	w := replicatest.NewWorld(t, 3, replicatest.PerHour(1000))
	self, relay, silent := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	silent.Take("bot", 1)
	w.Settle()
	silent.Take("bot", 1)
	silent.FlushTo(relay)
	w.Pass(antientropy.RelayAfter)
	relay.Node.RequestFull()
	relay.Flush()
	pull := relay.Peers.PullRequest(w.Now)

	peers := &Peers{Live: make(map[crdt.Origin]*peer)}
	for _, run := range []crdt.Run{pull.Run, {Origin: otherRun, Node: 99}} {
		p := &peer{}
		p.member.Store(&membership.Member{Node: run.Node, Run: run.Origin, Peer: "127.0.0.1:1"})
		peers.Live[run.Origin] = p
	}
	unread := prometheus.NewCounter(prometheus.CounterOpts{Name: "unread_total"})
	return &Exchange{
		Client: NewClient(links, new(membership.ClusterID), nil), Peers: peers, Gaps: NewGaps(100), Replica: self.Replica,
		Metrics: &Metrics{pulls: unread, pullErrors: unread}, Log: slog.New(slog.DiscardHandler),
		Now: func() crdt.Instant { return w.Now },
	}, pull
}

func TestRelayedRowsAreNotFetchedBesideAPullFromTheSamePeer(t *testing.T) {
	t.Parallel()
	links := &refusingNetwork{}
	x, pull := lackingRelayedRows(t, links)
	links.duringFirst = func() { x.fetchRelayed(t.Context(), pull) }
	x.Gaps.add(pageOfRun(pull.Run.Origin), 0)
	x.pullGaps(t.Context())
	if dials := links.dials.Load(); dials != 1 {
		t.Fatalf("%d pulls ran at once, want 1", dials)
	}
	x.fetchRelayed(t.Context(), pull)
	if links.dials.Load() != 2 {
		t.Error("the relayed rows are not fetched after the pull for the gap")
	}
}

func TestRelayedRowsAreFetchedBesideAPullFromAnotherPeer(t *testing.T) {
	t.Parallel()
	links := &refusingNetwork{}
	x, pull := lackingRelayedRows(t, links)
	links.duringFirst = func() { x.fetchRelayed(t.Context(), pull) }
	x.Gaps.add(pageOfRun(otherRun), 0)
	x.pullGaps(t.Context())
	if dials := links.dials.Load(); dials != 2 {
		t.Errorf("%d pulls ran at once, want 2", dials)
	}
}

func TestRelayedRowsAreNotFetchedWhileTheNodeCatchesUp(t *testing.T) {
	t.Parallel()
	links := &refusingNetwork{}
	x, pull := lackingRelayedRows(t, links)
	x.catchingUp.Store(true)
	x.fetchRelayed(t.Context(), pull)
	if dials := links.dials.Load(); dials != 0 {
		t.Errorf("%d further pulls ran, want 0", dials)
	}
}
