package claim

import "github.com/openclaw/clawd/crdt"

// Before the compact formats, the charge of an event is a register of its own beside the claim.

// ChargeMark follows the node in the names of these registers, so that nobody takes them for claims.
const ChargeMark = "!"

// ChargeKey returns the register with the charge of an event that a node settled.
func (id ID) ChargeKey(node crdt.NodeID) crdt.RegisterKey {
	k := id.Key(node)
	k.Name += ChargeMark
	return k
}

const chargeFormat = 1

// Encode returns the value of the charge's register.
func (c *Charge) Encode() []byte { return c.append(append(make([]byte, 0, 128), chargeFormat)) }

// DecodeCharge reads the register of a charge.
func DecodeCharge(reg *crdt.Register) (c Charge, ok bool) {
	d := crdt.NewReader(reg.Value)
	format := d.Byte()
	c = readCharge(d)
	return c, d.End() == nil && format == chargeFormat
}
