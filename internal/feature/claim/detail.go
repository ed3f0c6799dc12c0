package claim

import (
	"encoding/binary"
	"hash/fnv"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/rating"
)

// An event adds its quantities to the usage rows of its UTC day, and again to detail rows: those of its slot, session and tag.
// Nodes of version 0.1.0 reject pages with a new kind of row, so a detail row has the key of a usage row with other contents:
//
//	Day    the day less DetailShift
//	Meter  the meter plus detailMeters; those nodes leave unknown meters out of statements
//	From   the LineID, and the slot in the lowest byte
//	Model  "s" and the session
//	Price  the tag
//
// If its agent has changed the team earlier on that day, an event also counts in move rows. These stay as long as usage rows do:
//
//	Meter  the meter plus moveMeters
//	From   as in a detail row
//	Model  the time of the move in unix ms, as a decimal number
const (
	// DetailShift makes all versions delete detail rows this many days earlier than usage rows. It also keeps them out of the
	// keys that statements of recent months read.
	DetailShift = 300

	moveMeters   = 0x40
	detailMeters = 0x80
)

// Detail reports whether an event counts in detail rows, and under which labels. It is in Register.Meta of the claim, because
// version 0.1.0 would not recognise the event if the value had more.
type Detail struct {
	Kept bool
	rating.Labels
	// Moved is when the agent got the team that it had at the event, in unix ms. It is 0 if that was before the day of the event.
	Moved int64
}

const (
	detailFormat = "1"
	movedFormat  = "2"
)

// Encode returns the format, the session, a line feed and the tag, or "" if no detail is kept. After a move, movedFormat, the time
// and a colon precede that text.
func (d Detail) Encode() string {
	switch {
	case d.Moved != 0:
		return movedFormat + strconv.FormatInt(d.Moved, 10) + ":" + Detail{Kept: d.Kept, Labels: d.Labels}.Encode()
	case !d.Kept:
		return ""
	case d.Labels == rating.Labels{}:
		return detailFormat
	}
	return detailFormat + d.Session + "\n" + d.Tag
}

// decodeDetail is the reverse of Encode. It ignores labels that would make an invalid key.
func decodeDetail(meta string) Detail {
	rest, moved := strings.CutPrefix(meta, movedFormat)
	if !moved {
		return decodeLabels(meta)
	}
	at, labels, _ := strings.Cut(rest, ":")
	d := decodeLabels(labels)
	if ms, err := strconv.ParseInt(at, 10, 64); err == nil && ms > 0 {
		d.Moved = ms
	}
	return d
}

func decodeLabels(meta string) (d Detail) {
	meta, d.Kept = strings.CutPrefix(meta, detailFormat)
	d.Session, d.Tag, _ = strings.Cut(meta, "\n")
	if !d.Kept || crdt.ValidName("s"+d.Session) != nil || d.Tag != "" && crdt.ValidName(d.Tag) != nil {
		return Detail{}
	}
	return d
}

// LineID identifies a model and a price version among the lines of one agent and day. It has 55 bits.
type LineID int64

// LineOf returns the ID of a line.
func LineOf(model string, price PriceRef) LineID {
	var space [2*crdt.MaxNameBytes + 16]byte
	b := crdt.AppendString(crdt.AppendString(space[:0], model), price.Pattern)
	h := fnv.New64a()
	_, _ = h.Write(binary.LittleEndian.AppendUint64(b, uint64(price.From))) // never fails
	return LineID(h.Sum64() >> 9)
}

// AppendRowKeys appends the keys of the rows that an event adds to. Their meters name only the
// table; see crdt.MeterTables.
func (c *Event) AppendRowKeys(keys []crdt.UsageKey, tenant string) []crdt.UsageKey {
	day := c.RowKey(tenant)
	keys = append(keys, day)
	detailed := c.Detail.Kept && day.Day >= DetailShift
	if !detailed && c.Detail.Moved == 0 {
		return keys
	}
	part := crdt.UsageKey{Tenant: tenant, Agent: day.Agent, From: int64(LineOf(day.Model, c.Price))<<8 | int64(rating.SlotOf(int64(c.Event.OccurredAt)))}
	if detailed {
		detail := part
		detail.Day = day.Day - DetailShift
		detail.Meter = detailMeters
		detail.Model = "s" + c.Detail.Session
		detail.Price = c.Detail.Tag
		keys = append(keys, detail)
	}
	if c.Detail.Moved != 0 {
		part.Day = day.Day
		part.Meter = moveMeters
		part.Model = strconv.FormatInt(c.Detail.Moved, 10)
		keys = append(keys, part)
	}
	return keys
}

// MoveOf is DetailOf for a move row.
func MoveOf(k *crdt.UsageKey) (line LineID, d rating.Detail, ok bool) {
	if k.Meter&crdt.MeterTables != moveMeters {
		return 0, d, false
	}
	moved, err := strconv.ParseInt(k.Model, 10, 64)
	return LineID(k.From >> 8), rating.Detail{Slot: rating.Slot(k.From), Moved: moved}, err == nil
}

// DetailOf returns what a detail row is about. It reports false for any other usage row.
func DetailOf(k *crdt.UsageKey) (line LineID, d rating.Detail, ok bool) {
	d = rating.Detail{Slot: rating.Slot(k.From), Labels: rating.Labels{Session: k.Model[1:], Tag: k.Price}}
	return LineID(k.From >> 8), d, k.Meter&crdt.MeterTables == detailMeters
}

// DayOfRow returns the day on which the usage of a row has occurred. The key of a detail row has an earlier day.
func DayOfRow(k *crdt.UsageKey) (day uint32, isDetail bool) {
	if k.Meter&crdt.MeterTables == detailMeters {
		return k.Day + DetailShift, true
	}
	return k.Day, false
}

// IsDayMeter reports whether a meter belongs to the rows of whole days, which decide what is billed.
func IsDayMeter(meter byte) bool { return meter&crdt.MeterTables == 0 }
