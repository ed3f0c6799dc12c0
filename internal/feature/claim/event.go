package claim

import (
	"encoding/binary"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// EventLife is how long a node remembers the ID of a usage event, unless its tenant reports usage later than a day after it
// occurred.
const EventLife = 48 * time.Hour

// Event is the claim of one node for a usage event.
type Event struct {
	Header
	Event  rating.Event // without the ID and the labels
	Detail Detail
	Price  PriceRef
	// Effects are what the event took from the limits of its agent.
	Effects []ratelimit.Effect
	// Charge is nil unless the settlement of a hold has billed the event under the compact formats.
	Charge *Charge
}

// PriceRef identifies a version of a price. The zero value is none.
type PriceRef struct {
	Pattern string
	From    int64 // unix ms
}

// ForgetAt returns when the claim expires, in unix ms.
func (c *Event) ForgetAt() int64 {
	if c.Expires != 0 {
		return c.Expires
	}
	return c.At.WallMS() + EventLife.Milliseconds()
}

// RowKey returns the key of the usage rows that the event adds to, without the meter.
func (c *Event) RowKey(tenant string) crdt.UsageKey {
	return crdt.UsageKey{
		Tenant: tenant, Agent: c.Event.Agent, Day: rating.DayOf(int64(c.Event.OccurredAt)),
		Model: c.Event.Model, Price: c.Price.Pattern, From: c.Price.From,
	}
}

// Only claims of events that took something from limits have the second format, so that older nodes can read the others.
const (
	eventFormat        = 1
	eventConsumeFormat = 2
)

// The flags of an encoded event. Releases up to 0.9.0 know only the first.
const (
	eventApplied   = 1 << iota
	eventHasCharge // which follows the event
)

// Encode returns the value of the claim's register.
func (c *Event) Encode() []byte {
	b := append(make([]byte, 0, 192), eventFormat, 0)
	if c.Event.Consume {
		b[0] = eventConsumeFormat
	}
	if c.Applied {
		b[1] = eventApplied
	}
	b = binary.BigEndian.AppendUint64(b, uint64(c.At))
	b = binary.AppendUvarint(b, uint64(c.Event.OccurredAt))
	b = crdt.AppendString(b, c.Event.Agent)
	b = crdt.AppendString(b, c.Event.Model)
	for _, n := range c.Event.Quantities() {
		b = binary.AppendUvarint(b, n)
	}
	b = crdt.AppendString(b, c.Price.Pattern)
	b = binary.AppendUvarint(b, uint64(c.Price.From))
	if c.Event.Consume {
		b = appendEffects(b, c.Effects)
	}
	if c.Charge != nil {
		b[1] |= eventHasCharge
		b = c.Charge.append(b)
	}
	return b
}

// DecodeEvent reads the register of a claim.
func DecodeEvent(node crdt.NodeID, reg *crdt.Register) (*Event, bool) {
	var c Event
	d := crdt.NewReader(reg.Value)
	format, flags := d.Byte(), d.Byte()
	c.Header = Header{Node: node, Applied: flags&eventApplied != 0, At: crdt.HLC(d.Uint64()), Expires: reg.ExpiresAt}
	c.Event.OccurredAt = rating.UnixMS(d.Uvarint())
	c.Event.Agent = d.String(crdt.MaxNameBytes)
	c.Event.Model = d.String(crdt.MaxNameBytes)
	var q rating.Quantities
	for i := range q {
		q[i] = d.Uvarint()
	}
	c.Event.Usage = q.Usage()
	c.Price.Pattern = d.String(crdt.MaxNameBytes)
	c.Price.From = int64(d.Uvarint())
	if c.Event.Consume = format == eventConsumeFormat; c.Event.Consume {
		c.Effects = readEffects(d)
	}
	if flags&eventHasCharge != 0 {
		c.Charge = new(readCharge(d))
	}
	c.Detail = decodeDetail(reg.Meta)
	known := format == eventFormat || format == eventConsumeFormat
	return &c, d.End() == nil && known && flags <= eventApplied|eventHasCharge && len(c.Effects) <= MaxEffects
}
