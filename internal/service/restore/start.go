// Package restore puts a backup into a data directory, and guides the first start of a node on it: its identity, its audit log, and
// the founding of a new cluster.
//
// A [Start] belongs to the start of one node, and is not safe for concurrent use. Each step leaves a mark on the disk until its
// result is durable, so a start after a crash repeats the step.
package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/flush"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/storage"
)

// ErrOldMember reports that a node of a new cluster has the certificate of a member of the old one.
var ErrOldMember = errors.New("issue new certificates for the nodes of a new cluster (clawd ca issue)")

// Start is what a starting node knows about the origin of its store.
type Start struct {
	DataDir, Cluster string
	NameOf           func(crdt.NodeID) string // the name that this node would have with an ID
	NewID            func() crdt.NodeID
	NewIdentity      bool // take another identity, because the old one is in use or has no usable rights
	Now              func() time.Time
	Log              *slog.Logger

	restored bool
	founding *founding
}

// IsRestored reports whether the store comes from a backup, and no node has started on it before.
func (s *Start) IsRestored() bool { return s.restored }

// Founds reports whether this node begins a new cluster from a backup.
func (s *Start) Founds() bool { return s.founding != nil }

// Adopt gives a restored store the identity of this node. certified is that identity if it is fixed already.
func (s *Start) Adopt(store *storage.Store, certified crdt.NodeID) (err error) {
	if s.founding, err = readFounding(datadir.Store(s.DataDir)); err != nil {
		return err
	}
	if s.restored, err = isRestored(s.DataDir); err != nil || !s.restored {
		return err
	}
	if s.founding == nil {
		return s.takeOver(store, certified, s.NewIdentity)
	}
	if slices.Contains(s.founding.Members, certified) {
		return fmt.Errorf("node %s was a member of the cluster that wrote the backup; %w", certified, ErrOldMember)
	}
	self, _, err := store.Self()
	if err != nil {
		return err
	}
	self.Cluster = s.Cluster
	if err := store.InitSelf(self); err != nil {
		return err
	}
	return s.takeOver(store, certified, true)
}

// CheckFounding refuses to begin a new cluster beside a member that has data. The member might be one of the old cluster,
// and would be forgotten. Otherwise, it would receive only the recent part of the restored consumption.
func (s *Start) CheckFounding(alive []membership.Member) error {
	if s.founding == nil || !s.restored {
		return nil
	}
	for _, m := range alive {
		if m.Phase != health.Joining.String() || slices.Contains(s.founding.Members, m.Node) {
			return fmt.Errorf("this node is to begin a new cluster from a backup, but its peer %s runs with data: "+
				"stop all other nodes, start this one, and then start them with empty data directories", m.Name)
		}
	}
	return nil
}

// Opened is a node whose replica has just been opened, before its first flush.
type Opened struct {
	Replica      *replica.Replica
	Now          crdt.Instant
	AuditLog     *auditlog.Log
	AdoptCluster func(id crdt.NodeID)
	Waiters      *flush.Waiters
	Group        *task.Group
}

// Finish ends the restore.
func (s *Start) Finish(node Opened) error {
	if s.restored {
		if err := s.restoreAuditLog(node.AuditLog, s.NameOf(node.Replica.Node.ID)); err != nil {
			return err
		}
		if err := os.Remove(datadir.Restored.Path(s.DataDir)); err != nil {
			return err
		}
	}
	if s.founding == nil {
		return nil
	}
	node.AdoptCluster(s.founding.ClusterID)
	var durable commit.Wait // all of this is in the first flush
	for _, m := range node.Replica.Peers.Members(node.Now) {
		if m.Self || m.Gone != "" || !slices.Contains(s.founding.Members, m.Node) {
			continue
		}
		var err error
		if durable, err = node.Replica.Peers.Forget(node.Now, m.Node); err != nil {
			return err
		}
	}
	if s.founding.Strict {
		if _, _, err := node.Replica.Rights.Prepare(node.Now); err != nil {
			return err
		}
	}
	s.Log.Info("beginning a new cluster with the data of a backup", "forgotten_members", len(s.founding.Members))
	s.Log.Warn("the backup lacks later revocations", "detail", backup.LostRevocations)
	node.Group.Go("new cluster", func(ctx context.Context) error {
		if node.Waiters.Wait(ctx, durable.Flush) != nil {
			return nil //nolint:nilerr // the next start repeats the work
		}
		return os.Remove(foundingFile(datadir.Store(s.DataDir)))
	})
	return nil
}

// restoreAuditLog continues the log of a restored backup. In a cluster that still runs, the other
// nodes have their own entries.
func (s *Start) restoreAuditLog(log *auditlog.Log, name string) error {
	archive, err := os.Open(filepath.Join(datadir.Store(s.DataDir), auditlog.ArchiveName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // Backups up to release 0.6.0 have no log.
	}
	if err != nil {
		return err
	}
	isOwn := func(e *wire.AuditEntry) bool { return s.founding != nil || e.Node == name }
	return errors.Join(log.Restore(archive, isOwn), archive.Close())
}
