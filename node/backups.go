package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/report"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/storage"
)

// Backups say where the backups of a cluster go, and from which one it starts.
type Backups = backup.Settings

// checkpointDir has the checkpoints from which archives are being written. It is in the data directory, which may be the only
// writable one, and where tables need no space because they are hard links.
func checkpointDir(dataDir string) string { return filepath.Join(dataDir, "checkpoints") }

// maxCheckpoints limits the archives that a node writes at a time: each keeps replaced tables on the disk.
const maxCheckpoints = 4

// WriteBackup implements api.Cluster.
func (p *public) WriteBackup(ctx context.Context, w io.Writer) error {
	if err := p.n.started(); err != nil {
		return err
	}
	if err := p.n.writeArchive(ctx, w); err != nil {
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return nil
}

func (n *Node) writeArchive(ctx context.Context, w io.Writer) (err error) {
	defer n.checkpoints.Add(-1)
	if n.checkpoints.Add(1) > maxCheckpoints {
		return fmt.Errorf("this node already writes %d backups: try again later", maxCheckpoints)
	}
	if n.store.Full() {
		return errors.New("the disk is nearly full, so the store lacks recent changes: back up another node")
	}
	if err := os.MkdirAll(checkpointDir(n.options.DataDir), 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(checkpointDir(n.options.DataDir), "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if _, err := n.backUp(ctx, dir); err != nil {
		return err
	}
	return storage.WriteArchive(dir, writerFunc(func(p []byte) (int, error) {
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-n.health.Draining(): // the last flush and push need the time
			return 0, errors.New("this node is stopping: back up another node")
		default:
			return w.Write(p)
		}
	}))
}

// backUp writes a backup to a directory, with everything that the node has answered or merged before. If the disk takes no flush, the
// backup has what is stored: the operator may need it most then.
func (n *Node) backUp(ctx context.Context, dir string) (storage.BackupManifest, error) {
	n.replica.Node.RequestFull()
	if err := n.wait(ctx, n.replica.Node.RequestFlush()); err != nil {
		if ctx.Err() != nil {
			return storage.BackupManifest{}, err
		}
		n.log.Warn("the backup lacks the changes since the last flush", "error", report.OneLine(err))
	}
	manifest, err := n.store.BackupAt(dir, n.clock.Date())
	if errors.Is(err, storage.ErrCorrupt) {
		n.keeper.NoteDamage()
		err = fmt.Errorf("%w; back up another node", err)
	}
	if err != nil {
		return manifest, err
	}
	return storage.AddToBackup(dir, auditlog.ArchiveName, func(w io.Writer) error { return n.process.WriteAuditArchive(ctx, w) })
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// openBackups deletes the checkpoints of a process that was killed, and registers the metrics of scheduled backups. It
// must be called with the store open, whose lock keeps other processes out.
func (n *Node) openBackups() error {
	if err := os.RemoveAll(checkpointDir(n.options.DataDir)); err != nil {
		return err
	}
	s := n.options.Backups
	if s.To == "" {
		return nil
	}
	if err := n.checkBackupTarget(); err != nil {
		return err
	}
	r := n.registry
	r.Gauge("clawd_backup_interval_seconds", "Time between two scheduled backups.").Set(s.Interval.Seconds())
	newest := r.Gauge("clawd_backup_last_success_timestamp_seconds", "Time of the newest backup of the cluster; 0 if none is known.")
	size := r.Gauge("clawd_backup_size_bytes", "Size of the newest backup of the cluster.")
	failures := r.Counter("clawd_backup_failures_total", "Failed attempts to write, list or delete scheduled backups.")
	n.backups = &backup.Schedule{
		Settings: s, Cluster: n.options.Cluster, Write: n.writeArchive, Rank: n.backupRank, Now: n.clock.Date, Log: n.log,
		OnNewest: func(a backup.Archive) {
			newest.Set(float64(max(a.Created.Unix(), 0)))
			size.Set(float64(a.Bytes))
		},
		OnResult: func(err error) {
			detail := ""
			if err != nil && n.health.Phase() != health.Draining {
				failures.Inc()
				// Callers without a key can read the note, and the error may name the bucket and the account.
				detail = "scheduled backups fail: the log has the cause"
				n.log.Warn("a scheduled backup failed; will retry", "error", report.OneLine(err))
			}
			n.health.Note(health.ReasonBackup, detail)
		},
	}
	return nil
}

func (n *Node) checkBackupTarget() error {
	if to := n.options.Backups.To; to != "" && !backup.IsS3(to) && n.checkBackupDir(to) != nil {
		return fmt.Errorf("backup-to is in the data directory %s: choose a directory on another disk", n.options.DataDir)
	}
	return nil
}

// backupLoop writes the scheduled backups once the node has caught up with its peers.
func (n *Node) backupLoop(ctx context.Context) error {
	if n.backups == nil {
		return nil
	}
	select {
	case <-n.health.Ready():
		n.backups.Run(ctx)
	case <-ctx.Done():
	}
	return nil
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
