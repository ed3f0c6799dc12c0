package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// within runs a call in a session, and returns its position. A busy machine may need several of the bounded waits.
func within(t *testing.T, n *Node, after string, call func(ctx context.Context) error) string {
	t.Helper()
	var session api.Session
	eventually(t, "the node reaches the position", func() bool {
		var err error
		session, err = n.service.Store.BeginSession(t.Context(), after)
		return err == nil
	})
	if err := call(session); err != nil {
		t.Fatal(err)
	}
	return session.Position()
}

func TestASessionReadsItsWritesOnEveryNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes, position := trio(t), ""
		for i := range 30 {
			n := nodes[i%3]
			position = within(t, n, position, func(ctx context.Context) error {
				ops := []api.Operation{
					{Op: wire.OpGet, Put: api.Put{Key: "k"}},
					{Op: wire.OpPut, Put: put("k", fmt.Sprint(i+1))},
					{Op: wire.OpIncrement, Put: api.Put{Key: "n"}, By: 1},
				}
				out := make([]api.Outcome, len(ops))
				err := n.service.Store.BatchKeys(ctx, api.DefaultTenant, ops, out)
				if got := string(out[0].Record.Value); i > 0 && got != fmt.Sprint(i) || out[2].Record.Number != int64(i+1) {
					t.Errorf("request %d reads %q and counts to %d", i, got, out[2].Record.Number)
				}
				return err
			})
		}
		eventually(t, "the position is empty", func() bool {
			return within(t, nodes[0], position, func(context.Context) error { return nil }) == "0.0"
		})
		if _, err := nodes[0].service.Store.BeginSession(t.Context(), "invented000.1"); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("an invented position: %v", err)
		}
		if _, err := nodes[0].service.Store.BeginSession(t.Context(), "nonsense"); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("no position: %v", err)
		}
	})
}

func TestAWriteWaitsForTheDisksOfOtherNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes, ctx := trio(t), t.Context()
		a := nodes[0].service
		write := func(key string, want api.Replicas, patience time.Duration) (int, error) {
			if _, err := a.Store.PutKey(ctx, put(key, "v")); err != nil {
				t.Fatal(err)
			}
			return a.Store.AwaitReplicas(ctx, want, patience)
		}
		if err := a.Store.CheckReplicas(4); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("more replicas than members: %v", err)
		}
		if have, err := write("all", api.ReplicasAll, time.Minute); have != 3 || err != nil {
			t.Fatalf("%d replicas, %v", have, err)
		}
		for _, n := range nodes {
			if stored, err := n.store.HasRegister("kdefault\x00all"); !stored || err != nil {
				t.Errorf("the disk of %s lacks the key (%v)", n.Name(), err)
			}
		}
		closeNode(t, nodes[2])
		if have, err := write("majority", api.ReplicasMajority, time.Minute); have != 2 || err != nil {
			t.Errorf("with one node down: %d replicas, %v", have, err)
		}
		if have, err := write("three", 3, 50*time.Millisecond); have > 2 || !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("with one node down: %d replicas, %v", have, err)
		}
	})
}

func TestADeletionByPrefixDeletesTheKeysOfOtherNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes, ctx := trio(t), t.Context()
		if _, err := nodes[0].service.Store.AddMembers(ctx, api.DefaultTenant, "p/set", []string{"x"}, time.Hour); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the set is deleted", func() bool {
			deleted, _, err := nodes[1].service.Store.DeleteKeys(ctx, api.DefaultTenant, "p/", 0)
			return err == nil && deleted == 1
		})
	})
}
