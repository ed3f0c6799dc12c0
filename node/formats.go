package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/platform/task"
)

// This file decides when a node begins to write the compact formats of bills and reservations.
// internal/cluster/membership/formats.go explains how they spread.

// beginFormatsOfFounder gives the compact formats to a new store that knows of no cluster. A node
// with addresses to join waits, because its cluster may not have finished its upgrade.
func (n *Node) beginFormatsOfFounder(ctx context.Context) error {
	o := &n.options
	hasSource := len(o.Join) > 0 || o.Backups.RestoreFrom != "" || n.restore.IsRestored()
	if !n.id.fresh || hasSource || len(n.knownAddresses(ctx)) > 0 {
		return nil
	}
	return n.store.BeginCompactFormats()
}

// keepFormats brings the store and gossip in line before the replica opens. Gossip remembers the
// formats while the store is replaced, and a restored store brings those of its backup.
func (n *Node) keepFormats() error {
	if !n.membership.IsCompact() && !n.store.HasCompactFormats() {
		return nil
	}
	n.membership.SetCompact()
	return n.store.BeginCompactFormats()
}

// beginCompactFormats switches a serving node, and tells the others.
func (n *Node) beginCompactFormats() error {
	if n.membership.IsCompact() {
		return nil
	}
	if err := n.store.BeginCompactFormats(); err != nil {
		return err
	}
	n.membership.SetCompact()
	n.membership.Announce(n.health.Phase)
	n.log.Info("writing the compact formats from now on; release 0.9.0 cannot read these data")
	return nil
}

// followFormats adopts the compact formats from a peer. Call it about once a second.
func (n *Node) followFormats() {
	isCompact := func(m membership.Member) bool { return m.Compact }
	if !n.store.HasCompactFormats() && slices.ContainsFunc(n.peers.Alive(), isCompact) {
		_ = n.beginCompactFormats() // The health reports a disk that fails or is full, and the next call tries again.
	}
}

// formatsTimeout is how long FinishUpgrade waits until the live members have followed.
const formatsTimeout = 5 * time.Second

// FinishUpgrade implements api.Cluster.
func (p *public) FinishUpgrade(ctx context.Context) error {
	n := p.n
	if err := n.started(); err != nil {
		return err
	}
	// This node ignores an outdated process, but a member of 0.10.0 may still exchange data with
	// it. That member would keep the old formats, and would ignore every node that has switched.
	if cause := membership.DescribeOutdated(n.membership.Outdated()); cause != nil && !n.membership.IsCompact() {
		return fmt.Errorf("%w: %w: upgrade or stop those nodes first", api.ErrConflict, cause)
	}
	if err := n.beginCompactFormats(); err != nil {
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	// A member that takes longer follows all the same, and reads both formats meanwhile.
	ctx, cancel := context.WithTimeout(ctx, formatsTimeout)
	defer cancel()
	isBehind := func(m membership.Member) bool { return !m.Compact }
	for ctx.Err() == nil && slices.ContainsFunc(n.membership.Alive(), isBehind) {
		task.Sleep(ctx, n.options.tuning.joinInterval/10)
	}
	return nil
}
