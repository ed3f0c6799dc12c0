package replication_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/test/replicatest"
)

func census(h *replicatest.Host) replication.Census {
	tx := h.Node.Read()
	defer tx.End()
	return h.Peers.Census(tx)
}

func TestAConfirmedWriteHasTwoCopiesInEveryCluster(t *testing.T) {
	for _, c := range []struct{ members, serving, majority, all int }{
		{1, 1, 1, 1}, {2, 1, 2, 2}, {3, 1, 2, 2}, {3, 2, 2, 2}, {3, 3, 2, 3}, {6, 3, 2, 3}, {5, 5, 3, 5},
	} {
		got := make(replication.Census, c.members)
		for i := c.serving; i < c.members; i++ {
			got[i].Participation = replication.Stopped
		}
		if got.Majority() != c.majority || got.All() != c.all {
			t.Errorf("%+v: majority %d, all %d", c, got.Majority(), got.All())
		}
	}
}

func stoppedOneOfThree(t *testing.T) (w *replicatest.World, stopped, other *replicatest.Host) {
	t.Helper()
	w = replicatest.NewWorld(t, 3, replicatest.PerHour(10))
	w.Settle()
	stopped, other = w.Nodes[0], w.Nodes[1]
	if stated, err := stopped.Peers.Stop(w.Now); err != nil || !stated {
		t.Fatalf("the stop is not stated: %v", err)
	}
	w.Settle()
	w.Pass(time.Second)
	stopped.Crash()
	stopped.Take("a", 1)
	other.SeePeers()
	w.Settle()
	if c := census(other); c.Members() != 3 || c.Serving() != 2 {
		t.Fatalf("before the member has caught up: %+v", c)
	}
	return w, stopped, other
}

func TestAStoppedMemberCountsAgainWhenItResumes(t *testing.T) {
	w, stopped, other := stoppedOneOfThree(t)
	if wait, err := stopped.Peers.Resume(w.Now); err != nil || wait.None() {
		t.Fatalf("the member does not resume: %v", err)
	}
	w.Settle()
	other.Crash()
	if c := census(other); c.Serving() != 3 {
		t.Errorf("after the return: %+v", c)
	}
}

func TestADowngradedMemberCountsAgainWithoutResuming(t *testing.T) {
	w, _, other := stoppedOneOfThree(t)
	w.Pass(2 * time.Minute)
	other.Tick(w.Now)
	if c := census(other); c.Serving() != 3 {
		t.Errorf("two minutes after the start: %+v", c)
	}
}

func TestAWriteIsLostOnlyIfItsNodeIsForgottenAndNoMemberHasIt(t *testing.T) {
	w := replicatest.NewWorld(t, 3, replicatest.PerHour(10))
	writer, asked, third := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	writer.Put("k", "1")
	w.Settle()
	writer.Put("k", "2")
	writer.Flush()
	seq := writer.Peers.Stored()[writer.Node.Run]
	w.Pass(time.Second)
	lost := func() bool {
		tx := asked.Node.Read()
		defer tx.End()
		return asked.Peers.Lost(tx, writer.Node.Run, seq, w.Now.Mono)
	}
	if lost() {
		t.Error("the write of a crashed member is lost")
	}
	if _, err := asked.Peers.Forget(w.Now, writer.Node.ID); err != nil {
		t.Fatal(err)
	}
	if lost() {
		t.Error("the write is lost before the third member was asked")
	}
	asked.Pull(third)
	if !lost() {
		t.Error("the write of a forgotten member may still arrive")
	}
}
