package node

import (
	"context"
	"io"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

func (n *Node) askAuditLog(ctx context.Context, m membership.Member, query []byte) ([]byte, error) {
	return n.exchange.Client.AuditLog(ctx, m, query)
}

// AuditLog implements api.PeerAudit.
func (p peerBackend) AuditLog(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := p.Started(); err != nil {
		return err
	}
	return p.n.process.AnswerAudit(r.Body, w)
}
