package node

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/datadir"
	"github.com/openclaw/clawd/internal/service/auditlog"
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

// restoreAuditLog continues the log of a restored backup. In a cluster that still runs, the other
// nodes have their own entries.
func (n *Node) restoreAuditLog() error {
	archive, err := os.Open(filepath.Join(datadir.Store(n.options.DataDir), auditlog.ArchiveName))
	if err != nil {
		return unlessMissing(err) // Backups up to release 0.6.0 have no log.
	}
	isOwn := func(e *wire.AuditEntry) bool { return n.founding != nil || e.Node == n.id.name }
	return errors.Join(n.auditor.File.Restore(archive, isOwn), archive.Close())
}
