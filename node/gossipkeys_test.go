package node

import (
	"bytes"
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service"
	"github.com/openclaw/clawd/test/virtual"
)

func gossipKey(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

func (n *Node) rotate(t *testing.T, key []byte, withoutAbsent bool) (wire.GossipKeys, error) {
	t.Helper()
	return n.public().RotateGossipKey(t.Context(), wire.RotateGossipKey{Key: base64.StdEncoding.EncodeToString(key), WithoutAbsent: withoutAbsent})
}

// rotated rotates until all members have answered in time, as the refusal says.
func (n *Node) rotated(t *testing.T, key []byte, withoutAbsent bool) (keys wire.GossipKeys) {
	t.Helper()
	eventually(t, n.Name()+" rotates the key", func() (done bool) {
		var err error
		keys, err = n.rotate(t, key, withoutAbsent)
		if err != nil && !errors.Is(err, api.ErrUnavailable) {
			t.Fatal(err)
		}
		return err == nil
	})
	return keys
}

// onlyKey waits until all members say that they have one key and no other: their
// answers are single packets, and may be late.
func (n *Node) onlyKey(t *testing.T, key []byte, members int) {
	t.Helper()
	want := wire.GossipKey{ID: service.GossipKeyID(base64.StdEncoding.EncodeToString(key)), Nodes: members, InUse: members}
	eventually(t, n.Name()+" sees one key alone", func() bool {
		keys, err := n.public().GossipKeys(t.Context())
		if err != nil && !errors.Is(err, api.ErrUnavailable) {
			t.Fatal(err)
		}
		return len(keys.Keys) == 1 && keys.Keys[0] == want
	})
}

// The key is replaced while nodes run. A restart keeps the new key although the node is configured with the old one. A
// stranger with the old key cannot join, and a member that was down returns with the new one.
func TestGossipKeyRotation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var nodes []*Node
		for _, name := range []string{"a", "b", "c"} {
			o := peered(t, name, nodes...)
			o.GossipKey = gossipKey(1)
			nodes = append(nodes, open(t, o))
		}
		a, b, c := nodes[0], nodes[1], nodes[2]
		waitReady(t, nodes...)
		meet(t, nodes...)
		a.onlyKey(t, gossipKey(1), 3)
		a.rotated(t, gossipKey(2), false)
		for _, n := range nodes {
			n.onlyKey(t, gossipKey(2), 3)
		}
		b.rotated(t, gossipKey(2), false) // the same again

		closeNode(t, c)
		c = open(t, reopened(c.options, a))
		waitReady(t, c)
		meet(t, a, b, c)

		stop := func(n *Node) Options { closeNode(t, n); return reopened(n.options, a) }
		away := stop(c)
		eventually(t, "c is missed", func() bool {
			_, err := a.rotate(t, gossipKey(3), false)
			return errors.Is(err, api.ErrConflict) && strings.Contains(err.Error(), "not reached: c")
		})
		if keys := a.rotated(t, gossipKey(3), true); len(keys.Absent) != 1 || keys.Absent[0] != "c" {
			t.Fatalf("%+v", keys)
		}
		b.onlyKey(t, gossipKey(3), 2)
		away.GossipKey = gossipKey(3) // what the message told the operator to do
		c = open(t, away)
		waitReady(t, c)
		meet(t, a, b, c)
		a.onlyKey(t, gossipKey(3), 3)

		stranger := peered(t, "stranger", a)
		stranger.GossipKey = gossipKey(1)
		stranger.SyncWait = stranger.FlushInterval
		s := open(t, stranger)
		waitReady(t, s)
		if alive, _ := s.peers.Count(); alive != 0 {
			t.Error("the old key still opens the door")
		}
	})
}

// reopened are the options of a node that is started again.
func reopened(o Options, join *Node) Options {
	o.Registry, o.Join = nil, []string{join.GossipAddr()}
	return o
}

func TestGossipWithoutAKeyHasNoneToRotate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := open(t, peered(t, "a"))
		waitReady(t, n)
		if _, err := n.rotate(t, gossipKey(1), false); !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "gossip key file") {
			t.Errorf("%v", err)
		}
		if _, err := n.public().GossipKeys(t.Context()); !errors.Is(err, api.ErrConflict) {
			t.Errorf("%v", err)
		}
	})
}
