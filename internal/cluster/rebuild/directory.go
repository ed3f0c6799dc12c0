package rebuild

import (
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/feature/repair"
)

// Directory is a data directory, whose marks carry the state of a rebuild across restarts.
type Directory struct {
	Path string
	// RebuildsDamage states that the node may replace a damaged store without an operator.
	RebuildsDamage bool
}

// IsDamaged reports whether a start will try to replace a damaged or lost store.
func (d Directory) IsDamaged() bool {
	return datadir.Lost.IsIn(d.Path) || (d.RebuildsDamage && datadir.Damaged.IsIn(d.Path))
}

// situation returns what the marks say.
func (d Directory) situation() (s repair.Situation) {
	switch {
	case d.IsDamaged():
		s.Marked = repair.Damaged
	case datadir.Rebuild.IsIn(d.Path):
		s.Marked = repair.Requested
	}
	s.From, s.AcceptsLoss = datadir.AcceptLoss.Text(d.Path)
	if !s.AcceptsLoss {
		s.From, _ = datadir.Rebuild.Text(d.Path)
	}
	return s
}

// MarkDamage tells the next start that the store is damaged, and reports whether it could. If the
// damage has stopped a rebuild, the store counts as unreadable.
func (d Directory) MarkDamage(hasServed bool) bool {
	mark := datadir.Damaged
	if d.IsDamaged() && !hasServed {
		mark = datadir.Unreadable
	}
	return mark.Write(d.Path, nil) == nil
}

// SetCorruptAside moves the corrupt store of a node out of the way, and returns its new name. The
// node then waits, also across restarts, for a peer that has what the store had.
func (d Directory) SetCorruptAside(owner crdt.NodeID, now time.Time) (aside string, err error) {
	if datadir.MeasureAside(d.Path).Crowded {
		return "", errors.New(repair.NoRoom)
	}
	if err = d.noteLoss(owner); err == nil {
		aside, err = datadir.SetAside(d.Path, now)
	}
	if err != nil {
		return "", fmt.Errorf("the store cannot be moved aside: %w", err)
	}
	return aside, nil
}

// noteLoss keeps what is known of a corrupt store. An earlier release has only noted its node.
func (d Directory) noteLoss(owner crdt.NodeID) error {
	if datadir.Lost.IsIn(d.Path) {
		return nil // the store is only the empty successor of a lost one
	}
	known, _ := datadir.History.Read(d.Path)
	if _, err := antientropy.DecodeHistory(known); err != nil {
		known = (&repair.History{From: owner}).Append(nil)
	}
	return datadir.Lost.Write(d.Path, known)
}

// EndLoss follows the start of a node whose store was lost or replaced by a backup.
func (d Directory) EndLoss() error {
	return errors.Join(datadir.AcceptLoss.Remove(d.Path), datadir.Lost.Remove(d.Path))
}
