package node

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// TestAConsistencyCheckRepairsLostRows loses a row that the version vector covers,
// as bit rot would: no pull requests it again.
func TestAConsistencyCheckRepairsLostRows(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		disk := storage.NewMemory()
		o := peered(t, "b", a)
		o.tuning.openStore = onto(disk)
		b := open(t, o)
		waitReady(t, a, b)
		meet(t, a, b)
		consume(t, a, "kept", 1)
		consume(t, a, "lost", 9)
		agree(t, a, b)
		if err := b.consistency.Check(t.Context(), peerNamed(t, b, "a")); err != nil {
			t.Fatal(err)
		}
		if n := testutil.ToFloat64(b.metrics.AuditRepaired); n != 0 {
			t.Fatalf("a check of equal nodes repaired %v rows", n)
		}
		closeNode(t, b)

		disk = disk.Clone()
		store, err := storage.New(disk)
		if err != nil {
			t.Fatal(err)
		}
		batch := storage.NewBatch()
		batch.DeleteCell(crdt.KindBucket, crdt.BucketKey{Tenant: "default", Agent: "lost"}.Encode())
		if err := store.Commit(batch, true); err != nil {
			t.Fatal(err)
		}

		o.tuning.openStore = onto(disk)
		b = open(t, o)
		waitReady(t, b)
		meet(t, a, b)
		eventually(t, "the audit repairs the row", func() bool {
			if err := b.consistency.Check(t.Context(), peerNamed(t, b, "a")); err != nil {
				t.Fatal(err)
			}
			return testutil.ToFloat64(b.metrics.AuditRepaired) > 0
		})
		agree(t, a, b)
		if lost, kept := consumed(t, b, "lost"), consumed(t, b, "kept"); lost != 9 || kept != 1 {
			t.Errorf("after the audit %d and %d are counted, want 9 and 1", lost, kept)
		}
	})
}

// peerNamed is a live peer of n.
func peerNamed(t *testing.T, n *Node, name string) membership.Member {
	t.Helper()
	for _, m := range n.peers.Alive() {
		if m.Name == name {
			return m
		}
	}
	t.Fatalf("%s does not see %s", n.Name(), name)
	return membership.Member{}
}
