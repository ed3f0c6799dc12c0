package node

import (
	"context"
	"io"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
)

// peerBackend is the backend of the peer listener: the exchange, and the work of a deciding node.
type peerBackend struct {
	peering.Backend
	n *Node
}

var _ api.PeerBackend = peerBackend{}

// Decide implements api.PeerBackend.
func (b peerBackend) Decide(ctx context.Context, r api.PeerRequest) ([]byte, error) {
	if b.n.started() != nil {
		return peering.AnswerJSON(ctx, r, new(conditional.Question), conditional.AnswerWhileLoading)
	}
	return peering.AnswerJSON(ctx, r, new(conditional.Question), b.n.service.Store.Conditions.Answer)
}

// Queue implements api.PeerBackend. A node that starts or stops leaves the queues to the next one.
func (b peerBackend) Queue(ctx context.Context, r api.PeerRequest) ([]byte, error) {
	if b.n.health.Phase() != health.Ready {
		return nil, api.ErrUnavailable
	}
	return peering.AnswerJSON(ctx, r, new(poolqueue.Question), b.n.service.Queues.Answer)
}

// keptQueues is for the metrics, which a node also exports while it loads.
func (n *Node) keptQueues() map[poolqueue.Pool]wire.PoolQueue {
	if n.started() != nil || n.service == nil {
		return nil
	}
	return n.service.Queues.Kept()
}

// stopDeciding leaves the decisions of this node to the others. The loops must still run.
func (n *Node) stopDeciding(ctx context.Context) {
	if n.started() != nil {
		return
	}
	if err := n.service.Store.Conditions.Stop(ctx); err != nil {
		n.log.Debug("the last conditional writes are left to the last flush", "error", err)
	}
}

// AuditLog implements api.PeerBackend.
func (b peerBackend) AuditLog(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := b.Started(); err != nil {
		return err
	}
	return b.n.process.AnswerAudit(r.Body, w)
}
