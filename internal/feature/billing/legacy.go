package billing

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/claim"
)

// Before the compact formats, the charge of an event is a register of its own beside the claim.

// chargeApart returns the charge that a node has stored beside its claim, or nil.
func (b *Ledger) chargeApart(id claim.ID, node crdt.NodeID) (*claim.Charge, error) {
	reg, found, err := b.regs.Get(id.ChargeKey(node).Encode())
	if err != nil || !found || reg.Deleted {
		return nil, err
	}
	c, readable := claim.DecodeCharge(&reg)
	if !readable {
		b.regs.NoteUnreadable()
		return nil, nil
	}
	return &c, nil
}

// repriceChargeApart is repriceCharge for such a charge of this node. It also stores the result.
func (b *Ledger) repriceChargeApart(tx commit.Tx, id claim.ID, cost int64, event *claim.Event) (changed bool, err error) {
	c, err := b.chargeApart(id, b.node.ID)
	if err != nil || c == nil {
		return false, err
	}
	if changed, err = b.repriceCharge(tx, c, cost, event); err != nil || !changed {
		return changed, err
	}
	return true, b.regs.Put(tx, id.ChargeKey(b.node.ID).Encode(), crdt.Register{Value: c.Encode(), ExpiresAt: event.ForgetAt()}, 0)
}
