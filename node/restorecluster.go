package node

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/datadir"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/internal/task"
	"github.com/openclaw/clawd/storage"
)

// A backup lists the members of its cluster, and their parts of strict limits and pools. In a new cluster, they would be
// failed members for ever, and their parts unusable. The first node of a new cluster therefore takes a new identity,
// forgets them, and begins a new division. As for a budget that becomes strict, the nodes divide what is not spent.

// founding is what the first node of a new cluster has to do. It is a file in the store, which the node deletes when the
// result is durable.
type founding struct {
	Version int           `json:"version"`
	Members []crdt.NodeID `json:"members"` // of the old cluster
	Strict  bool          `json:"strict"`  // they had divided strict limits
	// ClusterID makes nodes of the old cluster that still run reject the new one, which would tell them that they are
	// forgotten. It depends on the backup alone, so that two nodes that restore it at the same time form one cluster.
	ClusterID crdt.NodeID `json:"cluster_id"`
}

const foundingVersion = 1

func foundingFile(store string) string { return filepath.Join(store, "new-cluster.json") }

// detach removes the old members' parts from a restored store in dir, and leaves the rest to its first start.
func detach(store *storage.Store, dir string, m *storage.BackupManifest) error {
	self, _, err := store.Self()
	if err != nil {
		return err
	}
	others, err := replication.KnownMembers(store, self.Node)
	if err != nil {
		return err
	}
	f := founding{Version: foundingVersion, Members: append(others, self.Node)}
	sum := sha256.New()
	for _, file := range m.Files {
		sum.Write([]byte(file.SHA256))
	}
	f.ClusterID = membership.RestoredID(binary.BigEndian.Uint32(sum.Sum(nil)))
	b := storage.NewBatch()
	for _, space := range []byte{crdt.SpaceRights, crdt.SpaceLedger, crdt.SpaceShare, crdt.SpaceRates} {
		err := store.Registers(string(space), "", func(key string, reg crdt.Register) bool {
			f.Strict = f.Strict || space == crdt.SpaceRights
			b.DeleteRegister(key)
			b.DeleteIndex(reg.Origin, reg.Seq)
			return true
		})
		if err != nil {
			return err
		}
	}
	if err := store.Commit(b, true); err != nil {
		return err
	}
	return backup.WriteFile(foundingFile(dir), func(w io.Writer) error { return json.NewEncoder(w).Encode(f) })
}

// readFounding returns the founding in a store, or nil if there is none.
func readFounding(store string) (f *founding, err error) {
	text, err := os.ReadFile(foundingFile(store))
	if err != nil {
		return nil, unlessMissing(err)
	}
	if json.Unmarshal(text, &f) != nil || f == nil || f.Version != foundingVersion {
		return nil, fmt.Errorf("%s is damaged or of a newer version: restore the backup again", foundingFile(store))
	}
	return f, nil
}

// adoptRestored gives a restored store the identity of this node. certified is that identity if it is fixed already.
func (n *Node) adoptRestored(certified crdt.NodeID) (err error) {
	if n.founding, err = readFounding(datadir.Store(n.options.DataDir)); err != nil {
		return err
	}
	if n.restored, err = isRestored(n.options.DataDir); err != nil || !n.restored {
		return err
	}
	if n.founding == nil {
		return takeOver(n.store, n.options, certified, n.newIdentity)
	}
	if slices.Contains(n.founding.Members, certified) {
		return fmt.Errorf("%s: %w: node %s was a member of the cluster that wrote the backup; "+
			"issue new certificates for the nodes of a new cluster (clawd ca issue)", n.options.PeerTLS.Cert, ErrOtherIdentity, certified)
	}
	self, _, err := n.store.Self()
	if err != nil {
		return err
	}
	self.Cluster = n.options.Cluster
	if err := n.store.InitSelf(self); err != nil {
		return err
	}
	return takeOver(n.store, n.options, certified, true)
}

var errPeerHasData = errors.New("a peer has data")

// restoreFirst fills the empty store of a node that begins a cluster from Backups.RestoreFrom. The download takes time, in
// which a peer may become ready, so it runs bootstrap again before it uses the backup.
func (n *Node) restoreFirst(ctx context.Context, bootstrap func(context.Context) (bool, error)) (loaded bool, err error) {
	o := n.options
	n.health.WaitFor("restoring " + o.Backups.RestoreFrom)
	created, err := stage(ctx, &RestoreOptions{
		Source: o.Backups.RestoreFrom, DataDir: o.DataDir, NewCluster: true, MaxAge: o.Backups.RestoreMaxAge, Now: o.Now,
		confirm: func(store string) error { return n.confirmRestore(ctx, store, bootstrap) },
	})
	if errors.Is(err, errPeerHasData) {
		return true, nil
	}
	if errors.Is(err, ErrBackupTooOld) {
		err = fmt.Errorf("%w; to begin a new cluster with it, raise restore-max-age; "+
			"if the cluster runs, check why this node reaches no peer", err)
	}
	if err != nil {
		return false, fmt.Errorf("restore-from: %w", err)
	}
	if err := n.store.Close(); err != nil {
		return false, err
	}
	n.store = nil
	if err := os.RemoveAll(datadir.Store(o.DataDir)); err != nil {
		return false, err
	}
	if _, err := activateNextStore(o.DataDir, o.Now()); err != nil {
		return false, err
	}
	if n.store, err = o.tuning.openStore(datadir.Store(o.DataDir), n.storeHooks()); err != nil {
		return false, err
	}
	n.disk.Watch(n.store)
	n.log.Info("restored a backup", "location", o.Backups.RestoreFrom, "created", created)
	return false, n.adoptRestored(n.id.node)
}

// A backup with strict limits may begin one cluster only. An empty node that is cut off from that cluster would otherwise restore it
// again, and admit the rest of each budget a second time. The first node therefore leaves a mark beside the backup.
const restoredSuffix = ".restored"

// confirmRestore returns nil if this node may begin a cluster with the backup that is staged in a directory. If the backup has a mark,
// it waits for a peer with data.
func (n *Node) confirmRestore(ctx context.Context, store string, bootstrap func(context.Context) (bool, error)) error {
	f, err := readFounding(store)
	if err != nil {
		return err
	}
	mark := strings.TrimRight(n.options.Backups.RestoreFrom, "/") + restoredSuffix
	used := fmt.Errorf("this backup has begun a cluster before, which may still run and spend its strict budgets: "+
		"check why this node reaches no peer; if that cluster is lost, too, delete %s", mark)
	for warned := false; ; warned = true {
		var loaded bool
		if len(n.options.Join) > 0 {
			loaded, err = bootstrap(ctx)
		}
		switch {
		case loaded:
			return errPeerHasData
		case err != nil || ctx.Err() != nil || !f.Strict:
			return errors.Join(err, ctx.Err())
		}
		first, err := backup.Mark(ctx, mark, n.options.Now().UTC().Format(time.RFC3339)+" "+n.id.name+"\n")
		switch {
		case err != nil:
			return fmt.Errorf("a backup with strict limits must be marked as restored: %w; allow this node to read and write that file, "+
				"or use clawd restore --new-cluster", err)
		case first:
			return nil
		case len(n.options.Join) == 0:
			return used
		case !warned:
			n.log.Warn("waiting for a peer with data", "reason", used)
		}
		n.health.WaitFor(used.Error())
		task.Sleep(ctx, n.options.tuning.joinInterval)
	}
}

// checkFounding refuses to begin a new cluster beside a member that has data. The member might be one of the old cluster,
// and would be forgotten. Otherwise, it would receive only the recent part of the restored consumption.
func (n *Node) checkFounding() error {
	if n.founding == nil || !n.restored {
		return nil
	}
	for _, m := range n.membership.Alive() {
		if m.Phase != health.Joining.String() || slices.Contains(n.founding.Members, m.Node) {
			return fmt.Errorf("this node is to begin a new cluster from a backup, but its peer %s runs with data: "+
				"stop all other nodes, start this one, and then start them with empty data directories", m.Name)
		}
	}
	return nil
}

// finishRestore ends the restore of a node whose replica has just been opened, before its first flush.
func (n *Node) finishRestore() error {
	if n.restored {
		if err := n.restoreAuditLog(); err != nil {
			return err
		}
		if err := os.Remove(restoredMark(n.options.DataDir)); err != nil {
			return err
		}
	}
	if n.founding == nil {
		return nil
	}
	n.clusterID.Adopt(n.founding.ClusterID)
	var durable commit.Wait // all of this is in the first flush
	for _, m := range n.replica.Peers.Members(n.now()) {
		if m.Self || m.Gone != "" || !slices.Contains(n.founding.Members, m.Node) {
			continue
		}
		var err error
		if durable, err = n.replica.Peers.Forget(n.now(), m.Node); err != nil {
			return err
		}
	}
	if n.founding.Strict {
		if _, _, err := n.replica.Rights.Prepare(n.now()); err != nil {
			return err
		}
	}
	n.log.Info("beginning a new cluster with the data of a backup", "forgotten_members", len(n.founding.Members))
	n.log.Warn("the backup lacks later revocations", "detail", backup.LostRevocations)
	n.group.Go("new cluster", func(ctx context.Context) error {
		if n.waiters.Wait(ctx, durable.Flush) != nil {
			return nil //nolint:nilerr // the next start repeats the work
		}
		return os.Remove(foundingFile(datadir.Store(n.options.DataDir)))
	})
	return nil
}
