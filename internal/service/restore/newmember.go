package restore

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
)

// A backup does not show which rights to strict limits its node has spent since. Under its old
// identity, a restored node can therefore use none, and would deny every call under these limits.
// As a new member, it owns nothing of the past, and gets rights from its peers like an empty node.
//
// That needs a peer with rights. Suppose that all three nodes are restored, one after the other. If
// the second and the third became new members, nobody could give them rights, and their old
// identities would keep the votes. These nodes keep their identities until an operator confirms them.

// ErrNeedsNewIdentity reports that a restored node must start again with Start.NewIdentity.
var ErrNeedsNewIdentity = errors.New("a restored node cannot use the rights of its old identity to strict limits")

// CheckRights returns ErrNeedsNewIdentity if a restored node can serve strict limits only as a new
// member. The caller must be free to change the identity, which a certificate would fix.
func (s *Start) CheckRights(store *storage.Store, self crdt.NodeID, alive []membership.Member) error {
	if !s.restored || s.Founds() || datadir.Confirmed.IsIn(s.DataDir) {
		return nil
	}
	hadRights, err := replica.HasRights(store, self)
	if err != nil || !hadRights {
		return err
	}
	known, err := replication.KnownMembers(store, self)
	if err != nil {
		return err
	}
	canGiveRights := func(m membership.Member) bool {
		return m.Phase == health.Ready.String() && !m.Copied && slices.Contains(known, m.Node)
	}
	if slices.ContainsFunc(alive, canGiveRights) {
		return ErrNeedsNewIdentity
	}
	return nil
}
