package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/storage"
)

// A restore never changes the store before the backup is complete and accepted. All steps stay in the data directory, which
// may be a mount point:
//
//	staging/store ── verified, accepted ──► store.next ── at once, or at the next start ──► store
func stagingDir(dataDir string) string { return filepath.Join(dataDir, "staging") }

// NextStore is the directory of an accepted backup that waits for the next start.
func NextStore(dataDir string) string { return datadir.Store(dataDir) + ".next" }

// ErrTooOld is wrapped by the error for a backup that is older than Options.MaxAge.
var ErrTooOld = errors.New("the backup is too old")

// Options say which backup Run restores, and how.
type Options struct {
	// Source is the directory of a backup, or an archive at a path or an s3:// URL. With Archive, it only names that in errors.
	Source string
	// Archive is the content of an archive. Default: Run opens Source.
	Archive io.Reader
	// DataDir is created if it does not exist.
	DataDir string
	// Replace accepts a data directory that has a store, also while its node runs. The next start of the node moves the
	// old store aside. Default false: the store must be missing or empty.
	Replace bool
	// NewCluster makes the node begin a new cluster with the data, without the members of the old one. Default false: the
	// node returns to the cluster that wrote the backup.
	NewCluster bool
	// MaxAge is the age above which the backup is refused. Default: no limit.
	MaxAge time.Duration
	// Progress is called with the copied fraction. Default none.
	Progress func(done float64)
	// Now is the clock. Default time.Now.
	Now func() time.Time

	confirm func(store string) error // is called last before the backup in that directory becomes the next store; may be nil
}

// Result describes the backup that Run has restored.
type Result struct {
	Created time.Time
	Pending bool // the data directory has another store until the node starts
}

// Run verifies a backup and copies it to a data directory. After an error, the data directory is as it was.
func Run(ctx context.Context, o Options) (Result, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	files, err := os.ReadDir(datadir.Store(o.DataDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Result{}, fmt.Errorf("the data directory cannot be used: %w", err)
	}
	r := Result{Pending: len(files) > 0}
	if r.Pending && !o.Replace {
		return Result{}, fmt.Errorf("%s: %w", datadir.Store(o.DataDir), storage.ErrNotEmpty)
	}
	_, err = os.Stat(o.DataDir)
	created := errors.Is(err, fs.ErrNotExist)
	if r.Created, err = stage(ctx, &o); err != nil {
		if created {
			_ = os.Remove(o.DataDir) // it is empty, and the cause matters more
		}
		return Result{}, err
	}
	if r.Pending {
		return r, nil
	}
	_, err = activateNextStore(o.DataDir, o.Now())
	return r, err
}

// stage copies and checks a backup, makes it the next store, and returns its time.
func stage(ctx context.Context, o *Options) (created time.Time, err error) {
	staging := stagingDir(o.DataDir)
	if err := os.RemoveAll(staging); err != nil { // of a restore that was killed
		return created, err
	}
	if err := os.MkdirAll(staging, 0o750); err != nil {
		return created, fmt.Errorf("the data directory cannot be used: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(staging)) }()
	dir := datadir.Store(staging)
	m, err := copyBackup(ctx, o, dir)
	if err != nil {
		return created, err
	}
	if created, err = acceptBackup(o, dir, &m); err != nil {
		return created, fmt.Errorf("%s: %w", o.Source, err)
	}
	if o.confirm != nil {
		if err := o.confirm(dir); err != nil {
			return created, err
		}
	}
	if err := os.RemoveAll(NextStore(o.DataDir)); err != nil {
		return created, err
	}
	if err := os.Rename(dir, NextStore(o.DataDir)); err != nil {
		return created, err
	}
	return created, storage.SyncDir(o.DataDir)
}

func copyBackup(ctx context.Context, o *Options, to string) (m storage.BackupManifest, err error) {
	archive := o.Archive
	if archive == nil {
		if info, err := os.Stat(o.Source); err == nil && info.IsDir() {
			return copyDirectory(o, to)
		}
		content, err := backup.Open(ctx, o.Source)
		if err != nil {
			return m, fmt.Errorf("read %s: %w", o.Source, err)
		}
		defer func() { _ = content.Close() }() // it was only read
		archive = content
	}
	if m, err = storage.RestoreArchive(archive, to, o.Progress); err != nil {
		return m, fmt.Errorf("%s: %w", o.Source, err)
	}
	return m, nil
}

// copyDirectory also takes a closed store or its data directory, such as that of a last node which
// an earlier release has removed from its cluster.
func copyDirectory(o *Options, to string) (m storage.BackupManifest, err error) {
	for _, dir := range []string{o.Source, datadir.Store(o.Source)} {
		if !storage.IsStore(dir) {
			continue
		}
		if !o.NewCluster {
			return m, fmt.Errorf("%s is a store and no backup: pass --new-cluster to begin a new cluster with its data", dir)
		}
		return storage.CopyClosed(dir, to)
	}
	return storage.Restore(o.Source, to, o.Progress)
}

// acceptBackup checks that the store in dir opens and is recent enough, and prepares it for a new cluster if that is wanted.
func acceptBackup(o *Options, dir string, m *storage.BackupManifest) (created time.Time, err error) {
	store, err := storage.OpenPebble(dir, storage.Options{ReadOnly: !o.NewCluster, CacheBytes: 1 << 20})
	if err != nil {
		return created, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	active, err := lastActivity(store)
	if err != nil {
		return created, err
	}
	created = cmp.Or(m.Created, active)
	if age := o.Now().Sub(created); o.MaxAge > 0 && age > o.MaxAge {
		return created, fmt.Errorf("%w: it is of %s, %v ago, and the limit is %v",
			ErrTooOld, created.Format(time.RFC3339), age.Round(time.Second), o.MaxAge)
	}
	if o.NewCluster {
		err = detach(store, dir, m)
	}
	return created, err
}

// lastActivity is the latest time at which a store is known to have been in use. It stands for the time of a backup whose
// manifest has none; the times of files would make a copy look new.
func lastActivity(store *storage.Store) (time.Time, error) {
	run, _, err := store.CurrentRun()
	if err != nil {
		return time.Time{}, err
	}
	vectors, err := store.Vectors()
	last := run.Started.WallMS()
	for _, v := range vectors {
		last = max(last, v.Stable)
	}
	return time.UnixMilli(last).UTC(), err
}

// activateNextStore makes the next store the store of a data directory that no node has open. It returns where the earlier
// store is now, if there was one. After a crash, a second call completes the work.
func activateNextStore(dataDir string, now time.Time) (aside string, err error) {
	if os.Remove(datadir.Store(dataDir)) != nil { // it is missing, or not empty
		if aside, err = datadir.SetAside(dataDir, now); errors.Is(err, fs.ErrNotExist) {
			aside = ""
		} else if err != nil {
			return "", err
		}
	}
	if err := datadir.Forgotten.Remove(dataDir); err != nil { // it concerns the earlier store
		return aside, err
	}
	if err := backup.WriteFile(datadir.Restored.Path(dataDir), func(io.Writer) error { return nil }); err != nil {
		return aside, err
	}
	if err := os.Rename(NextStore(dataDir), datadir.Store(dataDir)); err != nil {
		return aside, err
	}
	return aside, storage.SyncDir(dataDir)
}

// ReplaceStore activates the next store at the start of a node, if there is one.
func ReplaceStore(dataDir string, now time.Time, log *slog.Logger) error {
	if _, err := os.Stat(NextStore(dataDir)); err != nil {
		return nil //nolint:nilerr // opening the store reports a data directory that cannot be used
	}
	if err := storage.CheckUnlocked(datadir.Store(dataDir)); err != nil {
		return err
	}
	aside, err := activateNextStore(dataDir, now)
	if err != nil {
		return fmt.Errorf("cannot replace the store by the restored one: %w", err)
	}
	log.Warn("a restored backup replaces the store; when you no longer need the old data, run 'clawd data prune'", "old_data", aside)
	return nil
}
