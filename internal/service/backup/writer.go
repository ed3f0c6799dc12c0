package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/storage"
)

// Writer writes the backups of one node: on request, and by the schedule.
type Writer struct {
	Settings         Settings
	DataDir, Cluster string

	Store func() *storage.Store
	// Flush stores everything that the node has answered or merged.
	Flush         func(context.Context) error
	WriteAuditLog func(context.Context, io.Writer) error
	OnDamage      func()
	Rank          func() int // see Schedule

	Now      func() time.Time
	Health   *health.Status
	Registry *telemetry.Registry
	Log      *slog.Logger

	schedule    *Schedule    // nil without scheduled backups
	checkpoints atomic.Int32 // archives that are being written
}

// checkpointDir has the checkpoints from which archives are being written. It is in the data directory, which may be the only
// writable one, and where tables need no space because they are hard links.
func checkpointDir(dataDir string) string { return filepath.Join(dataDir, "checkpoints") }

// maxCheckpoints limits the archives that a node writes at a time: each keeps replaced tables on the disk.
const maxCheckpoints = 4

// WriteArchive writes a backup as one stream.
func (b *Writer) WriteArchive(ctx context.Context, w io.Writer) (err error) {
	defer b.checkpoints.Add(-1)
	if b.checkpoints.Add(1) > maxCheckpoints {
		return fmt.Errorf("this node already writes %d backups: try again later", maxCheckpoints)
	}
	if b.Store().Full() {
		return errors.New("the disk is nearly full, so the store lacks recent changes: back up another node")
	}
	if err := os.MkdirAll(checkpointDir(b.DataDir), 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(checkpointDir(b.DataDir), "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if _, err := b.WriteDirectory(ctx, dir); err != nil {
		return err
	}
	return storage.WriteArchive(dir, writerFunc(func(p []byte) (int, error) {
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-b.Health.Draining(): // the last flush and push need the time
			return 0, errors.New("this node is stopping: back up another node")
		default:
			return w.Write(p)
		}
	}))
}

// WriteDirectory writes a backup to a directory, with everything that the node has answered or merged before. If the disk takes no flush, the
// backup has what is stored: the operator may need it most then.
func (b *Writer) WriteDirectory(ctx context.Context, dir string) (storage.BackupManifest, error) {
	if err := b.Flush(ctx); err != nil {
		if ctx.Err() != nil {
			return storage.BackupManifest{}, err
		}
		b.Log.Warn("the backup lacks the changes since the last flush", "error", report.OneLine(err))
	}
	manifest, err := b.Store().BackupAt(dir, b.Now())
	if errors.Is(err, storage.ErrCorrupt) {
		b.OnDamage()
		err = fmt.Errorf("%w; back up another node", err)
	}
	if err != nil {
		return manifest, err
	}
	return storage.AddToBackup(dir, auditlog.ArchiveName, func(w io.Writer) error { return b.WriteAuditLog(ctx, w) })
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// Open deletes the checkpoints of a process that was killed, and registers the metrics of scheduled backups. It
// must be called with the store open, whose lock keeps other processes out.
func (b *Writer) Open() error {
	if err := os.RemoveAll(checkpointDir(b.DataDir)); err != nil {
		return err
	}
	s := b.Settings
	if s.To == "" {
		return nil
	}
	if err := CheckTarget(b.DataDir, s); err != nil {
		return err
	}
	r := b.Registry
	r.Gauge("clawd_backup_interval_seconds", "Time between two scheduled backups.").Set(s.Interval.Seconds())
	newest := r.Gauge("clawd_backup_last_success_timestamp_seconds", "Time of the newest backup of the cluster; 0 if none is known.")
	size := r.Gauge("clawd_backup_size_bytes", "Size of the newest backup of the cluster.")
	failures := r.Counter("clawd_backup_failures_total", "Failed attempts to write, list or delete scheduled backups.")
	b.schedule = &Schedule{
		Settings: s, Cluster: b.Cluster, Write: b.WriteArchive, Rank: b.Rank, Now: b.Now, Log: b.Log,
		OnNewest: func(a Archive) {
			newest.Set(float64(max(a.Created.Unix(), 0)))
			size.Set(float64(a.Bytes))
		},
		OnResult: func(err error) {
			detail := ""
			if err != nil && b.Health.Phase() != health.Draining {
				failures.Inc()
				// Callers without a key can read the note, and the error may name the bucket and the account.
				detail = "scheduled backups fail: the log has the cause"
				b.Log.Warn("a scheduled backup failed; will retry", "error", report.OneLine(err))
			}
			b.Health.Note(health.ReasonBackup, detail)
		},
	}
	return nil
}

// Run writes the scheduled backups once the node has caught up with its peers.
func (b *Writer) Run(ctx context.Context) error {
	if b.schedule == nil {
		return nil
	}
	select {
	case <-b.Health.Ready():
		b.schedule.Run(ctx)
	case <-ctx.Done():
	}
	return nil
}
