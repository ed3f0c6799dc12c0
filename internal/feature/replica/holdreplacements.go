package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/register"
)

// A node that cancels a duplicate hold records the original in a register, because the caller may
// have only the ID of the duplicate; see internal/core/hold/duplicates.go. The register sorts before
// the segment with the cancellation, so a peer that knows of the cancellation has the register, too.

// maxReplacements bounds a chain of replacements. Each attempt of one call can add one hold.
const maxReplacements = 8

func replacementSpace() register.Space {
	return register.Space{ID: crdt.SpaceReplacement, ShortLived: true, Collect: collectAlways}
}

func collectAlways(commit.Tx, crdt.RegisterKey, crdt.Register) bool { return true }

func replacementKey(tenant string, duplicate hold.ID) string {
	return crdt.RegisterKey{Space: crdt.SpaceReplacement, Tenant: tenant, Name: duplicate.String()}.Encode()
}

// replacements implements hold.Replacements under one commit.Tx.
type replacements struct {
	holds *Holds
	tx    commit.Tx
}

func (r replacements) Replace(tenant string, p hold.Pair) error {
	reg := crdt.Register{Value: hold.EncodeIDs([]hold.ID{p.Original}), ExpiresAt: r.tx.Now.Wall + hold.MaxTTL.Milliseconds()}
	return r.holds.regs.Put(r.tx, replacementKey(tenant, p.Duplicate), reg, register.Quiet)
}

func (r replacements) Replacer(tenant string, duplicate hold.ID) (crdt.NodeID, error) {
	reg, _, err := r.holds.regs.Get(replacementKey(tenant, duplicate))
	return reg.Writer, err
}

func (r replacements) IsFormerMember(n crdt.NodeID) bool {
	_, isFormer := r.holds.peers.Ended(r.tx, n)
	return isFormer
}

// standIn returns the hold that a caller means by an ID: the original if the ID belongs to a
// replaced duplicate, and otherwise the ID itself. It reads the disk only for a hold that is
// cancelled or unknown.
func (b *Holds) standIn(tx commit.Tx, tenant string, id hold.ID) (hold.ID, error) {
	for range maxReplacements {
		if h := b.table.Get(tx.Now, tenant, id); h != nil && h.State(tx.Now.Mono) != hold.Cancelled {
			break
		}
		reg, _, err := b.regs.Get(replacementKey(tenant, id))
		originals, isReadable := hold.DecodeIDs(reg.Value)
		if err != nil || !isReadable || len(originals) != 1 {
			return id, err
		}
		id = originals[0]
	}
	return id, nil
}

// findStandIn is find for a caller that ends or extends a hold.
func (b *Holds) findStandIn(tx commit.Tx, tenant string, id hold.ID) (*hold.Hold, error) {
	if h := b.table.Get(tx.Now, tenant, id); h != nil && h.State(tx.Now.Mono) != hold.Cancelled {
		return h, nil
	}
	id, err := b.standIn(tx, tenant, id)
	if err != nil {
		return nil, err
	}
	return b.find(tx, tenant, id)
}

// viewAs returns a hold under the ID by which the caller knows it.
func viewAs(id hold.ID, h *hold.Hold, mono int64) hold.View {
	v := h.View(mono)
	v.ID = id
	return v
}
