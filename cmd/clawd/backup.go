package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/node"
)

// registerBackups declares the flags of serve about backups.
func registerBackups(f *pflag.FlagSet, b *node.Backups) {
	d := node.Backups{}.WithDefaults()
	f.StringVar(&b.To, "backup-to", "", "s3://BUCKET/PREFIX or directory for scheduled backups; one node writes each (default: none)")
	f.DurationVar(&b.Interval, "backup-interval", d.Interval, "time between two scheduled backups")
	f.DurationVar(&b.Retention, "backup-retention", d.Retention, "age at which scheduled backups are deleted; as many as fit into it stay, and at least three")
	f.StringVar(&b.RestoreFrom, "restore-from", "",
		"archive (s3:// URL or file) with which an empty node begins a new cluster if no peer has data")
	f.DurationVar(&b.RestoreMaxAge, "restore-max-age", d.RestoreMaxAge, "age above which restore-from is refused")
}

func (c *cli) backupCommand() *cobra.Command {
	var out string
	var list bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "backup [TARGET]",
		Short: "Write a copy of a running node's store",
		Long: `Write a consistent copy of the store of a node, which continues to serve, and
of the audit logs of all nodes. TARGET is one of:

  -                   an archive on standard output
  s3://BUCKET/PREFIX  an archive in S3, with the AWS credentials of this command
  DIRECTORY           an empty or missing directory on the machine of the node

--out writes an archive to a file on this machine instead. The command verifies an
archive as it arrives, and needs the role admin for it. For scheduled backups, see
--backup-to of 'clawd serve'.`,
		Example: `  clawd backup --out clawd.tar.gz
  clawd backup s3://example-backups/clawd
  clawd backup --list s3://example-backups/clawd
  clawd backup /var/lib/clawd-backups/2026-11-22`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			switch {
			case (out == "") == (len(args) == 0):
				return usagef("clawd backup takes one of TARGET and --out FILE")
			case out == "-" || out == "" && args[0] == "-" && !list:
				return c.backUpToStdout(ctx, cl)
			case out != "":
				return c.download(ctx, cl, func(write func(io.Writer) error) (string, error) { return out, backup.WriteFile(out, write) })
			case list:
				return c.listBackups(ctx, args[0])
			case strings.Contains(args[0], "://"):
				return c.backUpToS3(ctx, cl, args[0])
			}
			return c.backUpOnNode(ctx, cl, args[0])
		}),
	})
	cmd.Flags().StringVar(&out, "out", "", "write an archive to this `file`")
	cmd.Flags().BoolVar(&list, "list", false, "list the archives in TARGET, the newest first, and write nothing")
	cmd.MarkFlagsMutuallyExclusive("out", "list")
	return cmd
}

func (c *cli) backUpOnNode(ctx context.Context, cl *client.Client, directory string) error {
	dir, err := nodePath(cl.BaseURL(), directory)
	if err != nil {
		return err
	}
	var b client.BackupInfo
	err = progress.New(c.stderr).During("the node writes the backup", 200*time.Millisecond, func() (err error) {
		b, err = cl.Backup(ctx, dir)
		return err
	})
	if err != nil {
		return err
	}
	return c.showResult(b, "saved  %s  %d files, %s", b.Directory, b.Files, roundedSize(b.Bytes))
}

// errTerminalOutput keeps an archive off the screen.
var errTerminalOutput = usagef("standard output is a terminal: redirect it to a file, and do not pass -t to kubectl or docker")

func (c *cli) backUpToStdout(ctx context.Context, cl *client.Client) error {
	if isTerminal(c.stdout) {
		return errTerminalOutput
	}
	_, err := copyArchive(ctx, cl, c.stdout)
	return err
}

func (c *cli) backUpToS3(ctx context.Context, cl *client.Client, location string) error {
	if err := backup.CheckLocation(location); err != nil {
		return usageError{err}
	}
	name := path.Base(location)
	if backup.IsArchive(location) && strings.Count(location, "/") > 2 {
		location = strings.TrimSuffix(location, name)
	} else {
		cluster, err := cl.Cluster.Get(ctx)
		if err != nil {
			return err
		}
		name = backup.Name(cluster.Name, time.Now())
	}
	target, err := backup.OpenTarget(ctx, location)
	if err != nil {
		return err
	}
	return c.download(ctx, cl, func(write func(io.Writer) error) (string, error) { return target.Put(ctx, name, write) })
}

// download passes the archive of the node to store, which returns its location.
func (c *cli) download(ctx context.Context, cl *client.Client, store func(write func(io.Writer) error) (string, error)) error {
	var a backup.Archive
	err := progress.New(c.stderr).During("the node sends the backup", 200*time.Millisecond, func() error {
		location, err := store(func(w io.Writer) (err error) {
			a, err = copyArchive(ctx, cl, w)
			return err
		})
		a.Location = location
		return err
	})
	if err != nil {
		return err
	}
	return c.showResult(a, "saved  %s  %s", a.Location, roundedSize(a.Bytes))
}

func copyArchive(ctx context.Context, cl *client.Client, w io.Writer) (backup.Archive, error) {
	body, err := cl.BackupArchive(ctx)
	if err != nil {
		return backup.Archive{}, err
	}
	a, err := backup.Copy(w, body)
	return a, errors.Join(err, body.Close())
}

func (c *cli) listBackups(ctx context.Context, location string) error {
	if _, err := os.Stat(location); err != nil && !backup.IsS3(location) {
		return plainPath(err)
	}
	target, err := backup.OpenTarget(ctx, location)
	if err != nil {
		return err
	}
	list, err := target.List(ctx)
	if err != nil {
		return err
	}
	t := newTable("backup", "age", "size")
	for _, a := range list {
		t.add(text(a.Location), num(durationText(time.Since(a.Created).Milliseconds())), num(roundedSize(a.Bytes)))
	}
	return c.showPage(map[string]any{"backups": append([]backup.Archive{}, list...)}, t, "")
}

// nodePath makes a path absolute if the node runs on this machine. On another machine, a
// relative path has no meaning.
func nodePath(base, dir string) (string, error) {
	if filepath.IsAbs(dir) {
		return dir, nil
	}
	u, err := url.Parse(base)
	if err != nil {
		return "", err
	}
	if isLocalHost(u.Hostname()) {
		return filepath.Abs(dir)
	}
	return "", usagef("the directory is on the node's machine, %s: pass an absolute path", u.Hostname())
}

func (c *cli) restoreCommand() *cobra.Command {
	var o node.RestoreOptions
	cmd := c.withOutput(&cobra.Command{
		Use:   "restore BACKUP",
		Short: "Restore the data directory of a node from a backup",
		Long: `Verify a backup and copy it to a data directory. BACKUP is a directory, an archive
(a file, an s3:// URL, or - for standard input), or s3://BUCKET/PREFIX for the
newest archive there. An incomplete, damaged or old backup changes nothing.

Then start the node. It returns to its cluster and fetches newer data from its
peers. If the cluster has strict limits, the node joins as a new member. While
peers run, it is simpler to start the node with an empty data directory.

If all nodes are lost, pass --new-cluster, and start the other nodes with empty
data directories. BACKUP may then also be the store of a stopped node.`,
		Example: `  clawd restore /var/lib/clawd-backups/2026-11-22 --data-dir ./clawd-data
  clawd restore s3://example-backups/clawd --data-dir /var/lib/clawd --new-cluster`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.MaxAge < 0 {
				return usagef("--max-age must not be negative: pass 0 for no limit")
			}
			// In a new cluster, no peer has data that the backup could contradict. Released versions restore a directory of any age.
			if info, err := os.Stat(args[0]); !cmd.Flags().Changed("max-age") && (o.NewCluster || err == nil && info.IsDir()) {
				o.MaxAge = 0
			}
			o.Source, c.dataDir = args[0], o.DataDir
			return c.restore(cmd.Context(), o)
		},
	})
	f := cmd.Flags()
	f.StringVar(&o.DataDir, "data-dir", node.DefaultDataDir, "data directory to restore")
	f.BoolVar(&o.Replace, "replace", false,
		"accept a data directory with a store, also while its node runs; the next start moves that store aside")
	f.BoolVar(&o.NewCluster, "new-cluster", false, "begin a new cluster with the data, and forget the members of the old one")
	f.DurationVar(&o.MaxAge, "max-age", backup.DefaultMaxAge,
		"refuse an older backup; 0 means no limit, the default for a directory or --new-cluster")
	return cmd
}

func (c *cli) restore(ctx context.Context, o node.RestoreOptions) (err error) {
	switch {
	case o.Source == "-":
		o.Source, o.Archive = "standard input", c.stdin
	case !backup.IsS3(o.Source):
		if _, err := os.Stat(o.Source); err != nil {
			return fmt.Errorf("backup: %w", plainPath(err))
		}
	case !backup.IsArchive(o.Source):
		if o.Source, err = backup.Newest(ctx, o.Source); err != nil {
			return err
		}
	}
	line := progress.New(c.stderr)
	o.Progress = line.Show
	r, err := node.RestoreWith(ctx, o)
	line.Clear()
	switch {
	case errors.Is(err, node.ErrBackupTooOld) && !o.NewCluster:
		return withHint(err, "peers send only the consumption of the last day. If another node runs, start with an empty data directory; "+
			"if none does, pass --new-cluster; to restore it anyway, pass --max-age 0")
	case errors.Is(err, node.ErrStoreExists):
		return withHint(err, "pass --replace to move the store aside at the next start of the node")
	case err != nil:
		return err
	}
	result := map[string]any{"backup": o.Source, "data_dir": o.DataDir, "created": r.Created, "pending": r.Pending}
	next := ""
	if r.Pending {
		next = "; it replaces the store at the next start of the node"
	}
	if !o.NewCluster && time.Since(r.Created) > backup.DefaultMaxAge {
		next += "; peers send only the consumption of the last day, so start with an empty data directory instead if another node runs"
	}
	if o.NewCluster {
		fmt.Fprintln(c.stderr, "warning: "+backup.LostRevocations)
	}
	age := durationText(time.Since(r.Created).Milliseconds())
	return c.showResult(result, "restored  %s  from %s, %s old%s", o.DataDir, o.Source, age, next)
}
