package node

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// admin is the caller of an admin key.
func (n *Node) admin(t *testing.T, key string) *access.Caller {
	t.Helper()
	by, verdict := n.guard.Identify([]byte(key), access.Local, time.Now().UnixMilli())
	if verdict != access.Admitted {
		t.Fatal("the administrator is not admitted")
	}
	return by
}

// Two administrators who revoke each other on two nodes at once leave one valid key.
func TestAdminsWhoRevokeEachOtherLeaveOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		keys := []wire.APIKey{firstKey(t, nodes[0])}
		second, err := nodes[0].service.Admin.CreateAPIKey(t.Context(), nodes[0].admin(t, keys[0].Key), wire.NewAPIKey{Role: "admin"})
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, second)
		for _, n := range nodes {
			eventually(t, "both keys work", func() bool { return n.admits(keys[0].Key) && n.admits(keys[1].Key) })
		}
		now := time.Now().UnixMilli()
		for i, n := range nodes[:2] { // neither has heard of the other
			ending := access.Ending{At: now, By: keys[1-i].ID}
			if _, _, err := n.replica.Config.PutSetting(n.now(), crdt.RegisterKey{Space: crdt.SpaceAPIKey, Name: keys[i].ID + access.RevokedSuffix}, ending.Encode(), nil); err != nil {
				t.Fatal(err)
			}
		}
		kept, gone := keys[0], keys[1]
		if kept.ID < gone.ID {
			kept, gone = gone, kept
		}
		for _, n := range nodes {
			eventually(t, "one key remains, the same everywhere", func() bool { return n.admits(kept.Key) && !n.admits(gone.Key) })
		}
	})
}

// A node that ran on its own does not make its administrators those of the
// cluster that it joins.
func TestAStandaloneNodeBringsNoAdministrator(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := open(t, peered(t, "a"))
		waitReady(t, cluster)
		legitimate := firstKey(t, cluster)
		<-time.After(time.Second) // The older of the two keeps its administrators.

		o := peered(t, "b")
		alone := open(t, o)
		waitReady(t, alone)
		stray := firstKey(t, alone)
		consumer, err := alone.service.Admin.CreateAPIKey(t.Context(), alone.admin(t, stray.Key), wire.NewAPIKey{Role: "consumer"})
		if err != nil {
			t.Fatal(err)
		}
		closeNode(t, alone)

		var log lockedBuffer
		o.Registry, o.Join, o.Logger = nil, []string{cluster.GossipAddr()}, slog.New(slog.NewTextHandler(&log, nil))
		joined := open(t, o)
		waitReady(t, joined)
		for _, n := range []*Node{cluster, joined} {
			eventually(t, "the administrator of the cluster is the only one", func() bool {
				return n.admits(legitimate.Key) && !n.admits(stray.Key) && n.admits(consumer.Key)
			})
		}
		if text := string(log.Bytes()); !strings.Contains(text, "cluster that has its own administrator") || !strings.Contains(text, stray.ID) {
			t.Errorf("the log does not say it:\n%s", text)
		}
	})
}
