package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/test/virtual"
)

// Without confirmations, each write of a single client pulls at least once. With them, it pulls only while the machine stalls.
func TestPeersConfirmAWriteOnTheStream(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.PullInterval = 10 * time.Minute
		a := open(t, o)
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		const writes = 20
		written := 0
		eventually(t, "writes reach the disk of the peer with few pulls", func() bool {
			before := pullsOf(t, a)
			for range writes {
				key := fmt.Sprint("k", written)
				written++
				if _, err := a.service.Store.PutKey(t.Context(), put(key, "v")); err != nil {
					t.Fatal(err)
				}
				if have, err := a.service.Store.AwaitReplicas(t.Context(), api.ReplicasAll, time.Minute); have != 2 || err != nil {
					t.Fatalf("%d replicas, %v", have, err)
				}
				if stored, err := b.store.HasRegister("kdefault\x00" + key); !stored || err != nil {
					t.Fatalf("the disk of the peer lacks the key (%v)", err)
				}
			}
			return pullsOf(t, a)-before < writes/4
		})
	})
}

func pullsOf(t *testing.T, n *Node) float64 {
	t.Helper()
	families, err := n.options.Registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "clawd_pull_rounds_total" {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	t.Fatal("the node does not count its pulls")
	return 0
}
