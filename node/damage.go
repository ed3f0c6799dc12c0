package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/datadir"
	"github.com/openclaw/clawd/internal/feature/repair"
)

// markDamage tells the next start that the store is damaged, and reports whether it could.
func (n *Node) markDamage() bool {
	mark := datadir.Damaged
	if n.markedCause() == repair.Damaged && n.started() != nil {
		mark = datadir.Unreadable
	}
	return mark.Write(n.options.DataDir, nil) == nil
}

// noteDamage handles damage that a backup has found, and that no call has met yet. The node serves
// on until storeLoop finds a donor.
func (n *Node) noteDamage() {
	n.markDamage()
	n.reportStore("")
}

// noteHistory writes what the store has into a file, against which a donor can be checked if the
// store becomes unreadable.
func (n *Node) noteHistory() {
	if n.options.Solitary || n.started() != nil || n.health.IsDegraded(health.ReasonSlow) { // a hanging write would delay the stop
		return
	}
	h, err := repair.HistoryOf(n.replica, n.now())
	if err == nil {
		err = datadir.History.Write(n.options.DataDir, h.Append(nil))
	}
	if err != nil {
		n.log.Debug("cannot note the history of the store: the earlier note stays", "error", err)
	}
}

// setCorruptAside moves a corrupt store out of the way, if the options allow it. The node then
// waits, also across restarts, for a peer that has what the store had.
func setCorruptAside(o Options, cause error) error {
	if !o.rebuildsDamage() {
		return cause
	}
	if datadir.MeasureAside(o.DataDir).Crowded {
		return fmt.Errorf("%w; %s", cause, repair.NoRoom)
	}
	var aside string
	err := noteLoss(o.DataDir)
	if err == nil {
		aside, err = datadir.SetAside(o.DataDir, o.Now())
	}
	if err != nil {
		return fmt.Errorf("%w; the store cannot be moved aside: %w", cause, err)
	}
	o.Logger.Error("the store is corrupt", "dir", datadir.Store(o.DataDir), "error", cause)
	o.Logger.Warn("the store is rebuilt from a peer", "old_data", aside)
	return nil
}

// noteLoss keeps what is known of a corrupt store. An earlier release has only noted its node.
func noteLoss(dataDir string) error {
	if datadir.Lost.IsIn(dataDir) {
		return nil // the store is only the empty successor of a lost one
	}
	known, _ := datadir.History.Read(dataDir)
	if _, err := antientropy.DecodeHistory(known); err != nil {
		identity, _ := readIdentityNote(dataDir)
		known = (&repair.History{From: identity.Node}).Append(nil)
	}
	return datadir.Lost.Write(dataDir, known)
}

// vetDonors implements peering.Bootstrap.Vet.
func (n *Node) vetDonors(ctx context.Context, alive []membership.Member) (donors []membership.Member, mayBegin bool) {
	plan := n.decideRebuild(ctx, alive, func(ctx context.Context, m membership.Member) (repair.Relation, error) {
		text, _ := datadir.Lost.Read(n.options.DataDir)
		known, err := antientropy.DecodeHistory(text)
		if err != nil {
			return repair.Relation{Loss: "an unknown amount, because the file lost-history is damaged"}, nil
		}
		theirs, _, err := n.exchange.HistoryOf(ctx, m, known)
		if err != nil {
			return repair.Relation{}, err
		}
		return repair.RelateLost(known, theirs), nil
	})
	n.health.WaitFor(plan.Problem)
	return plan.donors, plan.beginsEmpty()
}

// endLoss follows the start of a node whose store was lost or replaced by a backup.
func (n *Node) endLoss() error {
	return errors.Join(datadir.AcceptLoss.Remove(n.options.DataDir), datadir.Lost.Remove(n.options.DataDir))
}
