package replica

import (
	"strconv"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
)

// Old files that are copied back into a data directory look like the original. Only a peer can tell that the node has since used its
// rights: it has a later declaration, or a higher count of the seconds in which the node used them. A process therefore uses no rights
// until it has all that another member has, or the caller vouches for its files.

func useCountKey(node crdt.NodeID) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceWill, Name: node.String() + "/used"}
}

// countUse raises the count if this node has spent or given rights since the last call.
func (rk *Rights) countUse(tx commit.Tx) error {
	if !rk.buckets.TakeRightsUsed() || rk.rosters.Suspended() {
		return nil
	}
	rk.useCount++
	return rk.regs.Put(tx, useCountKey(rk.node.ID).Encode(), crdt.Register{Value: strconv.AppendUint(nil, rk.useCount, 10)}, register.Quiet)
}

// useCountChanged takes the count of this node, from the disk or from a peer.
func (rk *Rights) useCountChanged(tx commit.Tx, reg crdt.Register) {
	count, err := strconv.ParseUint(string(reg.Value), 10, 64)
	switch {
	case err != nil:
		rk.regs.NoteUnreadable()
	case !rk.regs.Loaded():
		rk.useCount = count
	case count > rk.useCount:
		rk.wentBack()
		rk.refreshShares(tx)
	}
}

// wentBack ends the rights of a node whose disk went back in time.
func (rk *Rights) wentBack() {
	rk.rosters.Suspend()
	if rk.rolledBack != nil {
		rk.rolledBack()
	}
}

// Confirm lets a node use its rights at once if no other member could confirm them. Otherwise, a later Tick does.
func (rk *Rights) Confirm(now crdt.Instant) {
	m := rk.peers.RefillMembers(now)
	tx := rk.node.Begin(now)
	defer tx.End()
	rk.followMembers(tx, &m)
	if rk.rosters.Frozen() && rk.rosters.Alone() {
		rk.rosters.Freeze(false)
	}
	rk.refreshShares(tx)
}

// Vouch lets the next Tick use the rights without a peer, because the caller has evidence that no files were copied back.
func (rk *Rights) Vouch() {
	defer rk.node.Read().End()
	rk.vouched = true
	rk.signalRights()
}

// Unconfirmed reports whether this process has yet to reach a member that confirms its rights.
func (rk *Rights) Unconfirmed() bool {
	defer rk.node.Read().End()
	return rk.rosters.Frozen()
}
