package node

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/test/virtual"
)

// clustered is peered for a node whose cluster gets an id at once.
func clustered(t *testing.T, name string, join ...*Node) Options {
	o := peered(t, name, join...)
	o.tuning.clusterAge = time.Nanosecond
	return o
}

// identified waits until the nodes have the same cluster id, and returns it.
func identified(t *testing.T, nodes ...*Node) crdt.NodeID {
	t.Helper()
	eventually(t, "the nodes have one cluster id", func() bool {
		id := nodes[0].clusterID.Get()
		for _, n := range nodes {
			if n.clusterID.Get() != id {
				return false
			}
		}
		return id != 0
	})
	return nodes[0].clusterID.Get()
}

// A node of one cluster gets the address of a failed node of another cluster with the
// same name, to which the other nodes connect again and again.
func TestClustersStaySeparateWhenAnAddressIsReused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var log lockedBuffer
		o := clustered(t, "a")
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		a := open(t, o)
		b := open(t, clustered(t, "b", a))
		c := open(t, clustered(t, "c"))
		moved := clustered(t, "d", c)
		d := open(t, moved)
		waitReady(t, a, b, c, d)
		if production, staging := identified(t, a, b), identified(t, c, d); production == staging {
			t.Fatalf("both clusters have the id %s", production)
		}
		consume(t, a, "x", 3)
		consume(t, c, "x", 5)
		address := b.GossipAddr()
		closeNode(t, d)
		ended(t, b)
		eventually(t, "a lost b", func() bool { alive, silent := a.peers.Count(); return alive == 0 && silent == 1 })

		moved.GossipAddr, moved.Registry = address, nil
		d = open(t, moved)
		waitReady(t, d)
		meet(t, c, d)
		eventually(t, "a rejects d", func() bool { return bytes.Contains(log.Bytes(), []byte("rejected a node of another cluster")) })
		if alive, _ := a.peers.Count(); alive != 0 {
			t.Errorf("a has %d peers", alive)
		}
		for _, n := range []struct {
			node *Node
			want uint64
		}{{a, 3}, {c, 5}} {
			if got := consumed(t, n.node, "x"); got != n.want {
				t.Errorf("%s counts %d tokens, want %d", n.node.Name(), got, n.want)
			}
		}

		joined, err := c.public().Join(t.Context(), []string{a.GossipAddr()})
		if joined != 0 || !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "empty data directory") {
			t.Errorf("%d nodes joined, %v", joined, err)
		}
		err = push(t, c, a, nil)
		if !errors.Is(err, api.ErrForbidden) || !strings.Contains(err.Error(), "--cluster") {
			t.Errorf("a push to the other cluster: %v", err)
		}
	})
}

// A node without a cluster id joins: one that was alone with data of its own, and one
// whose id was lost.
func TestANodeWithoutAClusterIDJoins(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, clustered(t, "a"))
		b := open(t, clustered(t, "b", a))
		waitReady(t, a, b)
		id := identified(t, a, b)

		o := clustered(t, "c")
		c := open(t, o)
		waitReady(t, c)
		consume(t, c, "x", 3)
		if own := c.clusterID.Get(); own != 0 {
			t.Errorf("a node that is alone has the cluster id %s", own)
		}
		closeNode(t, c)
		for _, step := range []string{"with its data", "again", "after its id was lost"} {
			o.Join, o.Registry = []string{a.GossipAddr()}, nil
			c = open(t, o)
			waitReady(t, c)
			meet(t, a, b, c)
			if got := identified(t, a, b, c); got != id {
				t.Errorf("%s: the id is %s, was %s", step, got, id)
			}
			agree(t, a, b, c)
			closeNode(t, c)
			if step == "again" {
				if err := os.Remove(clusterIDFile(o.DataDir)); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got := consumed(t, b, "x"); got != 3 {
			t.Errorf("the cluster counts %d tokens of the node that joined, want 3", got)
		}
	})
}

// Gossip lists the members before they have authenticated themselves. An id that a node created meanwhile would separate it from them.
func TestANodeCreatesNoClusterIDWhileAMemberIsNoPeer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		options := make(map[*Node]Options)
		start := func(o Options, secret string) *Node {
			o.PeerSecret = bytes.Repeat([]byte(secret), 32)
			n := open(t, o)
			options[n] = o
			return n
		}
		first := start(clustered(t, "a"), "s")
		other := start(clustered(t, "b", first), "s")
		waitReady(t, first, other)
		if identified(t, first, other) != first.replica.Node.ID {
			first, other = other, first
		}
		consume(t, other, "x", 1)
		agree(t, first, other)
		closeNode(t, first)

		o := options[first]
		if err := os.Remove(clusterIDFile(o.DataDir)); err != nil {
			t.Fatal(err)
		}
		o.Join = []string{other.GossipAddr()}
		o.SyncWait = time.Millisecond
		o.tuning.tickInterval = time.Hour // the test calls Follow
		n := start(o, "wrong")
		waitReady(t, n)
		eventually(t, "gossip lists the other member", func() bool { return n.replica.Peers.Members(n.now())[1].State == replication.PeerAlive })
		n.clusterID.Follow(n.now())
		n.clusterID.Follow(n.now())
		if id := n.clusterID.Get(); id != 0 {
			t.Errorf("the node has created the cluster id %s", id)
		}
	})
}
