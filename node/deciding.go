package node

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/deciding"
	"github.com/openclaw/clawd/internal/cluster/peering"
)

// peerBackend is the backend of the peer listener: the exchange, and the work of a deciding node.
type peerBackend struct {
	peering.Backend
	n *Node
}

var _ api.PeerDecider = peerBackend{}

// Decide implements api.PeerDecider.
func (b peerBackend) Decide(ctx context.Context, r api.PeerRequest) ([]byte, error) {
	if err := b.n.started(); err != nil {
		return nil, err
	}
	return peering.AnswerAsDecider(ctx, r, new(deciding.Question), b.n.service.Conditions.Answer)
}

// stopDeciding leaves the decisions of this node to the others. The loops must still run.
func (n *Node) stopDeciding(ctx context.Context) {
	if n.started() != nil {
		return
	}
	if err := n.service.Conditions.Stop(ctx); err != nil {
		n.log.Debug("the last conditional writes are left to the last flush", "error", err)
	}
}
