package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service/backup"
)

// First fills the empty store of a node that begins a cluster from a backup.
type First struct {
	*Start
	Source string
	MaxAge time.Duration
	Name   string // of the node
	Health *health.Status
	// Bootstrap loads the state of a peer, if one has data. It is nil if the node has no peers to join.
	Bootstrap     func(context.Context) (loaded bool, err error)
	RetryInterval time.Duration
}

// ErrPeerHasData reports that Bootstrap has loaded the state, so that the backup is not needed.
var ErrPeerHasData = errors.New("a peer has data")

// Stage makes the backup the next store, and returns its time. The download takes time, in which a peer may become ready, so Stage
// runs Bootstrap again before it uses the backup.
func (r *First) Stage(ctx context.Context) (created time.Time, err error) {
	r.Health.WaitFor("restoring " + r.Source)
	created, err = stage(ctx, &Options{
		Source: r.Source, DataDir: r.DataDir, NewCluster: true, MaxAge: r.MaxAge, Now: r.Now,
		confirm: func(store string) error { return r.confirm(ctx, store) },
	})
	if errors.Is(err, ErrTooOld) {
		err = fmt.Errorf("%w; to begin a new cluster with it, raise restore-max-age; "+
			"if the cluster runs, check why this node reaches no peer", err)
	}
	return created, err
}

// Activate replaces the empty store, which must be closed, by the staged one.
func (r *First) Activate() error {
	if err := os.RemoveAll(datadir.Store(r.DataDir)); err != nil {
		return err
	}
	_, err := activateNextStore(r.DataDir, r.Now())
	return err
}

// A backup with strict limits may begin one cluster only. An empty node that is cut off from that cluster would otherwise restore it
// again, and admit the rest of each budget a second time. The first node therefore leaves a mark beside the backup.
func markOf(source string) string { return strings.TrimRight(source, "/") + ".restored" }

// AllowReuse removes the mark of a backup, so that the backup can begin another cluster.
func AllowReuse(ctx context.Context, source string) error { return backup.Unmark(ctx, markOf(source)) }

// confirm returns nil if this node may begin a cluster with the backup that is staged in a directory. If the backup has a mark,
// it waits for a peer with data.
func (r *First) confirm(ctx context.Context, store string) error {
	f, err := readFounding(store)
	if err != nil {
		return err
	}
	mark := markOf(r.Source)
	used := fmt.Errorf("this backup has begun a cluster before, which may still run and spend its strict budgets: "+
		"check why this node reaches no peer; if that cluster is lost, too, run 'clawd data reuse-backup %s'", shell.Quote(r.Source))
	for warned := false; ; warned = true {
		var loaded bool
		if r.Bootstrap != nil {
			loaded, err = r.Bootstrap(ctx)
		}
		switch {
		case loaded:
			return ErrPeerHasData
		case err != nil || ctx.Err() != nil || !f.Strict:
			return errors.Join(err, ctx.Err())
		}
		first, err := backup.Mark(ctx, mark, r.Now().UTC().Format(time.RFC3339)+" "+r.Name+"\n")
		switch {
		case err != nil:
			return fmt.Errorf("a backup with strict limits must be marked as restored: %w; allow this node to read and write that file, "+
				"or use clawd restore --new-cluster", err)
		case first:
			return nil
		case r.Bootstrap == nil:
			return used
		case !warned:
			r.Log.Warn("waiting for a peer with data", "reason", used)
		}
		r.Health.WaitFor(used.Error())
		task.Sleep(ctx, r.RetryInterval)
	}
}
