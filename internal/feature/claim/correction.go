package claim

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// CorrectionLife is how long nodes compare the corrections of one event. It covers corrections that two partitioned nodes made
// at the two ends of the life of the event's ID.
const CorrectionLife = 2 * EventLife

// Correction is the claim of one node that corrects a usage event. Its effects are the difference between what the event
// counts and what it should have counted, in the rows of this node.
type Correction struct {
	Header
	EventID    string
	Reason, By string
	// Usage counts instead of that of the event. The zero value voids the event.
	Usage   rating.Usage
	Base    Base
	Effects []ratelimit.Effect
	// Lines divide Usage if other prices apply to it than that of the base, whose rows then count nothing of the event.
	Lines []Line
}

// Line is a part of an amended event.
type Line struct {
	Model string
	Price PriceRef
	Usage rating.Usage
}

// Counted returns what counts of the event, by price.
func (c *Correction) Counted() []Line {
	if len(c.Lines) > 0 {
		return c.Lines
	}
	return []Line{{c.Base.Event.Model, c.Base.Price, c.Usage}}
}

// BaseOfLine returns the base of a correction as if the event had been billed as one of its lines.
func (c *Correction) BaseOfLine(l *Line) *Base {
	base := c.Base
	base.Event.Model = l.Model
	base.Event.Usage = l.Usage
	base.Price = l.Price
	return &base
}

// Base is the claim that a correction is about.
type Base struct {
	Node   crdt.NodeID
	At     crdt.HLC
	Event  rating.Event // as in the claim
	Price  PriceRef
	Detail Detail
}

// BaseOf returns the base of corrections of a claim.
func BaseOf(c *Event) Base { return Base{c.Node, c.At, c.Event, c.Price, c.Detail} }

// RowKeys returns the keys of the usage rows that the correction changes, as Event.AppendRowKeys does.
func (b *Base) RowKeys(tenant string) []crdt.UsageKey {
	return (&Event{Event: b.Event, Price: b.Price, Detail: b.Detail}).AppendRowKeys(nil, tenant)
}

// Void reports whether nothing of the event counts.
func (c *Correction) Void() bool { return c.Usage == rating.Usage{} }

// Difference returns what the correction adds to each usage row of its event.
func (c *Correction) Difference() (diff [len(rating.Quantities{})]int64) {
	was := c.Base.Event.Quantities()
	for i, n := range c.Usage.Quantities() {
		if len(c.Lines) > 0 {
			n = 0
		}
		diff[i] = int64(n) - int64(was[i])
	}
	return diff
}

// Corrections returns the ID of the corrections of an event.
func (id ID) Corrections() ID { return ID{crdt.SpaceCorrection, id.Tenant, id.Hash} }

// ParseCorrectionKey returns the event and the node of a correction's register.
func ParseCorrectionKey(key crdt.RegisterKey) (event ID, node crdt.NodeID, ok bool) {
	key.Space = crdt.SpaceClaim
	return ParseKey(key)
}

// sameEvent reports whether two claims are about one event, and not about two that used the same ID one after the other.
func (b *Base) sameEvent(at crdt.HLC) bool {
	apart := time.Duration(b.At.WallMS()-at.WallMS()) * time.Millisecond
	return apart.Abs() < EventLife
}

// Competitors returns the corrections of the event that a claim of the given time is about.
func Competitors(all []*Correction, event crdt.HLC) []*Correction {
	return slices.DeleteFunc(slices.Clone(all), func(c *Correction) bool { return !c.Base.sameEvent(event) })
}

// Corrected returns the claim that a correction has to be about. It is nil once the base of the correction was forgotten: the
// correction then remains as it is.
func Corrected(base *Base, events []*Event, gone func(crdt.NodeID) bool) *Event {
	competitors := slices.DeleteFunc(slices.Clone(events), func(e *Event) bool { return !base.sameEvent(e.At) })
	if !slices.ContainsFunc(competitors, func(e *Event) bool { return e.Node == base.Node && e.At == base.At }) {
		return nil
	}
	return Winner(competitors, gone)
}

// Only corrections with lines have the second format, so that older nodes can read the others.
const (
	correctionFormat      = 1
	correctionLinesFormat = 2
)

// The flags of an encoded correction.
const (
	correctionApplied = 1 << iota
	correctionConsume
)

// Encode returns the value of the correction's register.
func (c *Correction) Encode() []byte {
	flags := byte(0)
	if c.Applied {
		flags |= correctionApplied
	}
	if c.Base.Event.Consume {
		flags |= correctionConsume
	}
	b := append(make([]byte, 0, 256), correctionFormat, flags)
	b = binary.BigEndian.AppendUint64(b, uint64(c.At))
	for _, s := range []string{c.EventID, c.Reason, c.By} {
		b = crdt.AppendString(b, s)
	}
	b = appendQuantities(b, c.Usage)
	b = binary.BigEndian.AppendUint64(b, uint64(c.Base.Node))
	b = binary.BigEndian.AppendUint64(b, uint64(c.Base.At))
	b = binary.AppendUvarint(b, uint64(c.Base.Event.OccurredAt))
	b = crdt.AppendString(b, c.Base.Event.Agent)
	b = crdt.AppendString(b, c.Base.Event.Model)
	b = appendQuantities(b, c.Base.Event.Usage)
	b = crdt.AppendString(b, c.Base.Price.Pattern)
	b = binary.AppendUvarint(b, uint64(c.Base.Price.From))
	if len(c.Lines) > 0 {
		b = append(b, byte(len(c.Lines)))
		b[0] = correctionLinesFormat
	}
	for i := range c.Lines {
		l := &c.Lines[i]
		b = binary.AppendUvarint(crdt.AppendString(crdt.AppendString(b, l.Model), l.Price.Pattern), uint64(l.Price.From))
		b = appendQuantities(b, l.Usage)
	}
	return appendEffects(b, c.Effects)
}

func appendQuantities(b []byte, u rating.Usage) []byte {
	for _, n := range u.Quantities() {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func readQuantities(d *crdt.Reader) rating.Usage {
	var q rating.Quantities
	for i := range q {
		q[i] = d.Uvarint()
	}
	return q.Usage()
}

// maxCorrectionText bounds each text in a correction.
const maxCorrectionText = 1024

// DecodeCorrection reads the register of a correction.
func DecodeCorrection(node crdt.NodeID, reg *crdt.Register) (*Correction, bool) {
	var c Correction
	d := crdt.NewReader(reg.Value)
	format, flags := d.Byte(), d.Byte()
	c.Header = Header{Node: node, Applied: flags&correctionApplied != 0, At: crdt.HLC(d.Uint64())}
	c.Expires = c.At.WallMS() + CorrectionLife.Milliseconds()
	for _, s := range []*string{&c.EventID, &c.Reason, &c.By} {
		*s = d.String(maxCorrectionText)
	}
	c.Usage = readQuantities(d)
	c.Base.Node, c.Base.At = crdt.NodeID(d.Uint64()), crdt.HLC(d.Uint64())
	c.Base.Event.OccurredAt = rating.UnixMS(d.Uvarint())
	c.Base.Event.Agent = d.String(crdt.MaxNameBytes)
	c.Base.Event.Model = d.String(crdt.MaxNameBytes)
	c.Base.Event.Usage = readQuantities(d)
	c.Base.Event.Consume = flags&correctionConsume != 0
	c.Base.Price.Pattern = d.String(crdt.MaxNameBytes)
	c.Base.Price.From = int64(d.Uvarint())
	if format == correctionLinesFormat {
		for range min(int(d.Byte()), len(rating.PartClasses)) {
			c.Lines = append(c.Lines, Line{
				d.String(crdt.MaxNameBytes), PriceRef{d.String(crdt.MaxNameBytes), int64(d.Uvarint())}, readQuantities(d),
			})
		}
	}
	c.Effects = readEffects(d)
	c.Base.Detail = decodeDetail(reg.Meta)
	known := format == correctionFormat || len(c.Lines) > 0
	return &c, d.End() == nil && known && flags <= correctionApplied|correctionConsume && len(c.Effects) <= MaxEffects
}
