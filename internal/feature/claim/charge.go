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

// append encodes a charge.
func (c *Charge) append(b []byte) []byte {
	var flags byte
	if c.Stated {
		flags = 1
	}
	b = binary.AppendUvarint(append(b, flags), uint64(len(c.Effects)))
	for i := range c.Effects {
		e := &c.Effects[i]
		b = binary.AppendVarint(crdt.AppendString(b, e.Bucket), e.Tokens)
		b = append(b, byte(e.Unit))
	}
	return b
}

// readCharge is the reverse of append.
func readCharge(d *crdt.Reader) (c Charge) {
	flags, n := d.Byte(), d.Count(3)
	if flags > 1 || n > MaxEffects {
		d.Fail(crdt.ErrCorrupt)
		return c
	}
	c.Stated = flags == 1
	for range n {
		c.Effects = append(c.Effects, ratelimit.Effect{Bucket: d.String(crdt.MaxKeyBytes), Tokens: d.Varint(), Unit: ratelimit.Unit(d.Byte())})
	}
	return c
}
