package rebuild

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/net/network"
)

type steadyClock struct{}

func (steadyClock) Instant() crdt.Instant { return crdt.Instant{} }

func (steadyClock) LastJump() int64 { return 0 }

// startMember starts a ready member with an empty history, which calls onRequest before each answer.
func startMember(t *testing.T, node crdt.NodeID, onRequest func()) (m *membership.Membership, gossipAddr string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		onRequest()
		history := repair.History{From: node, WithReceipts: true}
		_, _ = w.Write(history.Append(nil))
	}))
	t.Cleanup(server.Close)
	transport, err := membership.Listen(t.Context(), network.System{}, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := server.Listener.Addr().String()
	m, err = membership.Open(membership.Config{
		Name: node.String(), Cluster: "main", ClusterID: new(membership.ClusterID), Dir: t.TempDir(), Transport: transport,
		Tags: membership.Tags{
			Revision: membership.Revision,
			Cluster:  membership.ClusterHash("main"), Node: node, Run: crdt.Origin(node), Phase: health.Ready.String(), HTTP: addr, Peer: addr,
		},
		ProbeInterval: time.Minute, ForgetAfter: time.Hour, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m, transport.Addr()
}

func TestAPlanIncludesAMemberThatBecomesKnownDuringTheSurvey(t *testing.T) {
	self, _ := startMember(t, 1, func() {})
	join := func(addr string) {
		if _, err := self.Join([]string{addr}); err != nil {
			t.Error(err)
		}
	}
	_, late := startMember(t, 3, func() {})
	_, early := startMember(t, 2, sync.OnceFunc(func() { join(late) }))
	join(early)

	client := peering.NewClient(network.System{}, new(membership.ClusterID), nil)
	defer client.Close()
	k := Keeper{
		Dir: Directory{Path: t.TempDir()}, Self: 1, Planner: repair.NewPlanner(steadyClock{}),
		Exchange: &peering.Exchange{Client: client, Membership: self}, SyncWait: time.Minute,
		Health: health.New(slog.New(slog.DiscardHandler)),
	}
	if err := datadir.AcceptLoss.Write(k.Dir.Path, nil); err != nil {
		t.Fatal(err)
	}
	var donors []crdt.NodeID
	for _, donor := range k.Plan(t.Context(), &repair.History{From: 1, WithReceipts: true}).donors {
		donors = append(donors, donor.Node)
	}
	slices.Sort(donors)
	if want := []crdt.NodeID{2, 3}; !slices.Equal(donors, want) {
		t.Errorf("the donors are %v, want %v", donors, want)
	}
}
