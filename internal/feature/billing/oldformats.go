package billing

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// This file writes what release 0.9.0 can read, until the operator has finished the upgrade.

// writeChargeApart moves the charge of an event from its claim into a register of its own.
func (b *Ledger) writeChargeApart(tx commit.Tx, part *countedPart) error {
	reg := crdt.Register{Value: part.claim.Charge.Encode(), ExpiresAt: part.claim.ForgetAt()}
	part.claim.Charge = nil
	// The charge of an earlier event with this ID can outlast its claim, so the key needs a lookup.
	return b.regs.Put(tx, part.lookup.ID.ChargeKey(b.node.ID).Encode(), reg, 0)
}
