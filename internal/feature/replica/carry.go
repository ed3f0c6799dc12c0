package replica

import (
	"cmp"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/storage"
)

// PrioritySpaces decide who may call at all. A node that catches up fetches them first.
var PrioritySpaces = []byte{crdt.SpaceAPIKey, crdt.SpaceStop, crdt.SpaceTenant, crdt.SpacePolicy}

// CarryOver makes the snapshot of a peer the store of a node, which keeps its identity. The peer must
// have all that the node has written. wentBack reports that the peer knows of a later use of rights
// than the old store does, so that the node must not use the rights again.
func CarryOver(old, loaded *storage.Store) (wentBack bool, err error) {
	self, _, errSelf := old.Self()
	last, ran, errRun := old.CurrentRun()
	strict, errRights := HasRights(old, self.Node)
	if err := cmp.Or(errSelf, errRun, errRights); err != nil {
		return false, err
	}
	for _, key := range []crdt.RegisterKey{rightsKey(self.Node.String()), useCountKey(self.Node)} {
		ours, _, errOurs := old.Register(key.Encode())
		theirs, _, errTheirs := loaded.Register(key.Encode())
		if err := cmp.Or(errOurs, errTheirs); err != nil {
			return false, err
		}
		wentBack = wentBack || ours.Version != theirs.Version
	}
	if err := bucket.CarryOver(self.Node, old, loaded, strict); err != nil {
		return false, err
	}
	b := storage.NewBatch()
	if ran {
		b.PutCurrentRun(last)
	}
	b.FinishImport() // the peers wait for this member already
	if err := loaded.Commit(b, true); err != nil {
		return false, err
	}
	return wentBack, loaded.InitSelf(self) // last, so that an incomplete store has no identity
}
