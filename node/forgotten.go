package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/format/shell"
)

// ErrForgotten reports that the node was removed from the cluster (clawd members forget, or
// leave), which no longer keeps what it would need to come back.
var ErrForgotten = errors.New("this node was removed from the cluster; its next start moves its data aside and joins as a new node")

// stopForgotten stops this node because a peer reports that it was forgotten. The members no
// longer keep the rows that it lacks, so it must start as a new node.
func (n *Node) stopForgotten(err error) {
	n.log.Debug("a peer says that this node was removed from the cluster", "error", err)
	n.group.Fail(errors.Join(ErrForgotten, n.markForgotten()))
}

// markForgotten records that the data and the identity of this directory must not be used
// again.
func (n *Node) markForgotten() error {
	return os.WriteFile(datadir.Forgotten.Path(n.options.DataDir), []byte(n.id.node.String()), 0o600)
}

// setForgottenAside moves the data of a forgotten node away, so that it starts as a new one.
// It fails without a peer to join, since the node would be alone, and if the certificate names
// the old identity, since the peers would reject it. If it is unknown whether the mark exists,
// nothing is moved.
func setForgottenAside(o Options, certified crdt.NodeID) error {
	mark := datadir.Forgotten.Path(o.DataDir)
	old, err := os.ReadFile(mark)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("the data directory cannot be used: %w", err) // all of it, most likely
	}
	if err != nil {
		return fmt.Errorf("cannot tell whether this node was forgotten: %w", err)
	}
	if certified != 0 && string(old) == certified.String() {
		return fmt.Errorf("%s: %w; it needs a new certificate, since this one names the old node: ca issue", o.PeerTLS.Cert, ErrForgotten)
	}
	if len(o.Join) == 0 {
		return fmt.Errorf("%s: %w; it needs a peer to join (--join); if it was the last member, keep its data with "+
			"'clawd restore %s --data-dir %s --replace --new-cluster'",
			o.DataDir, ErrForgotten, shell.Quote(datadir.Store(o.DataDir)), shell.Quote(o.DataDir))
	}
	aside, err := datadir.SetAside(o.DataDir, o.Now())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	o.Logger.Warn("this node was forgotten or had left for good; it starts as a new one", "old_data", aside)
	return os.Remove(mark)
}
