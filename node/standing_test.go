package node

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/test/virtual"
)

// The lock recipe writes with replicas=all, and the next owner reads on any ready node.
func TestAllReplicasDuringARollingRestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes, ctx := trio(t), t.Context()
		a := nodes[0].service
		writeToAll := func(key string, copies int) {
			t.Helper()
			if err := a.Store.CheckReplicas(api.ReplicasAll); err != nil {
				t.Fatal(err)
			}
			if _, err := a.Store.PutKey(ctx, put(key, "v")); err != nil {
				t.Fatal(err)
			}
			if have, err := a.Store.AwaitReplicas(ctx, api.ReplicasAll, time.Minute); have != copies || err != nil {
				t.Fatalf("%s: %d replicas, %v", key, have, err)
			}
		}
		writeToAll("before", 3)
		o := peered(t, "c", nodes[0])
		o.DataDir = nodes[2].options.DataDir
		closeNode(t, nodes[2])
		writeToAll("during", 2)
		back := open(t, o)
		waitReady(t, back)
		if _, err := back.service.Store.GetKey(ctx, api.DefaultTenant, "during"); err != nil {
			t.Errorf("the node is ready without the confirmed write: %v", err)
		}
		writeToAll("after", 3)

		closeNode(t, back)
		closeNode(t, nodes[1])
		if err := a.Store.CheckReplicas(api.ReplicasMajority); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("a single copy is a majority: %v", err)
		}
	})
}
