package claim

import (
	"encoding/binary"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// Charge is what the settlement of a hold took from budgets for a usage event. The parts of the hold reverse it if two nodes
// settle. It is kept as long as the claim of the event, so that a correction can find the budgets.
type Charge struct {
	Effects []ratelimit.Effect
	// Stated reports that the caller stated the money, so that it does not follow the price.
	Stated bool
}

// Cut removes what a part of the event takes from the charge, and returns it as the charge of that part.
func (c *Charge) Cut(takes *ratelimit.Request) *Charge {
	part := &Charge{Stated: c.Stated}
	for i, e := range c.Effects {
		e.Tokens = min(e.Tokens, takes.Amount(e.Unit, e.Factors))
		c.Effects[i].Tokens -= e.Tokens
		part.Effects = append(part.Effects, e)
	}
	return part
}

// ChargeMark follows the node in the names of these registers. So older nodes, which know only claims in this space, do not take
// them for any, and delete them when they expire.
const ChargeMark = "!"

// ChargeKey returns the register with the charge of an event that a node settled.
func (id ID) ChargeKey(node crdt.NodeID) crdt.RegisterKey {
	k := id.Key(node)
	k.Name += ChargeMark
	return k
}

const chargeFormat = 1

// Encode returns the value of the charge's register.
func (c *Charge) Encode() []byte {
	b := append(make([]byte, 0, 128), chargeFormat, 0)
	if c.Stated {
		b[1] = 1
	}
	b = binary.AppendUvarint(b, uint64(len(c.Effects)))
	for i := range c.Effects {
		e := &c.Effects[i]
		b = binary.AppendVarint(crdt.AppendString(b, e.Bucket), e.Tokens)
		b = append(b, byte(e.Unit))
	}
	return b
}

// DecodeCharge reads the register of a charge.
func DecodeCharge(reg *crdt.Register) (c Charge, ok bool) {
	d := crdt.NewReader(reg.Value)
	format, flags := d.Byte(), d.Byte()
	c.Stated = flags == 1
	if n := d.Count(3); n > 0 && n <= MaxEffects {
		c.Effects = make([]ratelimit.Effect, n)
	}
	for i := range c.Effects {
		c.Effects[i] = ratelimit.Effect{Bucket: d.String(crdt.MaxKeyBytes), Tokens: d.Varint(), Unit: ratelimit.Unit(d.Byte())}
	}
	return c, d.End() == nil && format == chargeFormat && flags <= 1
}
