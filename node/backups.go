package node

import (
	"context"
	"fmt"
	"io"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/storage"
)

// Backups say where the backups of a cluster go, and from which one it starts.
type Backups = backup.Settings

// WriteBackup implements api.Cluster.
func (p *public) WriteBackup(ctx context.Context, w io.Writer) error {
	if err := p.n.started(); err != nil {
		return err
	}
	if err := p.n.backups.WriteArchive(ctx, w); err != nil {
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return nil
}

func (n *Node) newBackups() *backup.Writer {
	return &backup.Writer{
		Settings: n.options.Backups, DataDir: n.options.DataDir, Cluster: n.options.Cluster,
		Store: func() *storage.Store { return n.store },
		Flush: func(ctx context.Context) error {
			n.replica.Node.RequestFull()
			return n.wait(ctx, n.replica.Node.RequestFlush())
		},
		WriteAuditLog: n.process.WriteAuditArchive, OnDamage: func() { n.keeper.NoteDamage() }, Rank: n.backupRank,
		Now: n.clock.Date, Health: n.health, Registry: n.registry, Log: n.log,
	}
}

// backupRank is the number of ready members with a smaller ID. A node that is cut off lets all others go first, because
// its data are the least complete.
func (n *Node) backupRank() (rank int) {
	if alive, silent := n.peers.Count(); alive == 0 {
		return min(silent, 3)
	}
	for _, m := range n.membership.Alive() {
		if m.Node < n.id.node && m.Phase == health.Ready.String() {
			rank++
		}
	}
	return rank
}
