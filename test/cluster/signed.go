package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/service/owner"
)

var errForbidden = errors.New("the node refuses the caller")

// signedDigest asks for the digest as another node does, and returns its JSON. Only on Linux does a
// node know the user of a connection, who needs no signature.
func (n *Node) signedDigest(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, n.cluster.RequestTimeout)
	defer cancel()
	id, err := n.id(ctx)
	if err != nil {
		return nil, err
	}
	secrets := owner.Secrets(n.DataDir())
	if len(secrets) == 0 {
		return nil, fmt.Errorf("%s has no owner secret: %w", n.Name, errForbidden)
	}
	auth := peering.NewAuth([]byte(secrets[len(secrets)-1].Reveal()), time.Now)
	auth.Self = 1
	peer := peering.NewClient(network.System{}, &membership.ClusterID{}, auth)
	defer peer.Close()
	var member membership.Member
	member.Node, member.Peer = id, n.Peer
	encoded, err := peer.Digest(ctx, member)
	if err != nil {
		return nil, err
	}
	digest, err := antientropy.DecodeDigest(encoded)
	if err != nil {
		return nil, err
	}
	return digest.JSON()
}

func (n *Node) id(ctx context.Context) (crdt.NodeID, error) {
	c, err := n.Client.Cluster.Get(ctx)
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(c.Members, func(m wire.Member) bool { return m.PeerAddr == n.Peer && m.State == wire.StateReady })
	if i < 0 {
		return 0, fmt.Errorf("%s is not ready", n.Name)
	}
	return crdt.ParseNodeID(c.Members[i].Node)
}
