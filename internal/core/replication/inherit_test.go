package replication_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/feature/replica"
	. "github.com/openclaw/clawd/test/replicatest"
	"github.com/openclaw/clawd/test/sim/link"
)

// The leaving node is the last to have a failed node's first write, and also has a part of its later ones.
func TestAMemberInheritsOnlyWithTheCompletePartOfEachRun(t *testing.T) {
	w := NewWorld(t, 3, PerHour(100))
	failed, leaving, heir := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	failed.Configure(func(o *replica.Options) { o.PageRows = 1 })
	w.Settle()
	failed.Put("first", "1")
	failed.Flush()
	leaving.Pull(failed)
	for i := range 3 {
		failed.Put(fmt.Sprint("later", i), "1")
	}
	failed.Flush()
	if err := link.Pull(leaving.End(), failed.End(), 1); !errors.Is(err, link.ErrCut) {
		t.Fatal(err)
	}
	leaving.Node.RequestFull()
	leaving.Flush()
	leaving.Peers.SetPeers(w.Now, []replication.PeerStatus{
		{Node: failed.ID, Run: failed.Node.Run, State: replication.PeerFailed}, {Node: heir.ID, Run: heir.Node.Run, State: replication.PeerAlive},
	})
	version := leaving.Peers.Stored()
	canInherit := func() bool {
		heir.Node.RequestFull()
		heir.Flush()
		link.Acknowledge(heir.End(), leaving.End())
		history, err := repair.HistoryOf(heir.Replica, w.Now)
		if err != nil {
			t.Fatal(err)
		}
		return leaving.Peers.CanInherit(heir.ID, version, history)
	}
	if canInherit() {
		t.Error("a member can inherit although it lacks the first write")
	}
	heir.Pull(leaving)
	if !canInherit() || heir.Read("first") != "1" {
		t.Error("a member cannot inherit although it has all that the leaving node has")
	}
}
