package node

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service/restore"
)

// A restored node that joins as a new member leaves its old identity behind: its predecessor. The
// predecessor keeps its vote until it is forgotten, and then the others take over its share of strict
// limits. If the predecessor still ran behind a partition, that share would be spent twice. A node
// therefore forgets its predecessor only with proof that it has ended: this process has itself set
// the predecessor's original store aside. In every other case, an operator decides.

// ownerOfReplacedStore returns the node whose original store a restored backup is about to replace,
// or 0 if there is none. A store that is a copy proves nothing about its node.
func ownerOfReplacedStore(dataDir string) crdt.NodeID {
	if _, err := os.Stat(restore.NextStore(dataDir)); err != nil {
		return 0
	}
	note, found := readIdentityNote(dataDir)
	isOriginal, err := datadir.IsOriginal(dataDir)
	if !found || !isOriginal || err != nil {
		return 0
	}
	return note.Node
}

// giveUpIdentity returns the predecessor that the next start may forget, or 0.
func (n *Node) giveUpIdentity() (ended crdt.NodeID) {
	old := n.id.node
	if n.replaced == old {
		n.log.Info("this restored node joins as a new member, so that it can serve strict limits; it removes the old member", "old_node", old)
		return old
	}
	n.log.Warn("this restored node joins as a new member, so that it can serve strict limits; "+
		"if the old member is lost, remove it with 'clawd members forget "+old.String()+"'", "old_node", old)
	return 0
}

// forgetPredecessor does what an operator would do, as soon as this node knows what its peers know.
func (n *Node) forgetPredecessor(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-n.health.Ready():
	}
	var failures report.LogLimiter
	for ctx.Err() == nil {
		_, err := n.service.Forget(ctx, wire.ForgetRequest{Member: n.predecessor.String()})
		if err == nil || errors.Is(err, api.ErrNotFound) {
			n.log.Info("removed the old member that this restored node replaces", "old_node", n.predecessor)
			return nil
		}
		failures.Log(n.log, slog.LevelWarn, n.options.Now(), "cannot remove the old member of this restored node yet: "+report.OneLine(err))
		task.Sleep(ctx, n.options.tuning.tickInterval)
	}
	return nil
}
