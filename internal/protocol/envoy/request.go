package envoy

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/protocol/envoy/descriptor"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	maxRequestBytes = 128 << 10 // twice the headers that Envoy accepts by default
	maxDescriptors  = 256
)

// operation is what a descriptor asks for.
type operation uint8

const (
	opConsume operation = iota
	opQuery
	opHold
	opRefund
	opCharge
	opSettle
)

// reports is true of operations that report past usage, and are therefore never denied.
func (o operation) reports() bool { return o >= opRefund }

// item is a descriptor of a request, and its answer.
type item struct {
	agent, session string
	op             operation
	hits           uint64
	argument       string // of opHold, the key of its ID in the metadata; of opSettle, the ID
	ttl            time.Duration
	limit          sentLimit
	call           ratelimit.ModelCall // has a Model, or is Unmetered, if the node prices the hold

	answer
}

// sentLimit is the limit in a descriptor; none if seconds is 0.
type sentLimit struct{ requests, seconds int64 }

// The tags of fields are their number with their wire type. As in all of protobuf, a field with another tag is skipped.
const (
	number = uint64(protowire.VarintType)
	nested = uint64(protowire.BytesType)

	requestDomain, requestDescriptor, requestHits = 1<<3 | nested, 2<<3 | nested, 3<<3 | number
	descriptorEntry, descriptorLimit              = 1<<3 | nested, 2<<3 | nested
	descriptorHits, descriptorNegative            = 3<<3 | nested, 4<<3 | number
	entryKey, entryValue                          = 1<<3 | nested, 2<<3 | nested
	limitRequests, limitUnit, limitMultiplier     = 1<<3 | number, 2<<3 | number, 3<<3 | nested
	wrappedNumber                                 = 1<<3 | number
)

// field is one field of a message.
type field struct {
	tag, number uint64
	bytes       []byte
}

// parser reads requests. After an error, it finds no further fields.
type parser struct {
	name []byte // of the present descriptor
	err  error
}

var errMalformed = api.Invalid("request", "is truncated or not a RateLimitRequest of version 3")

// next removes the first field from a message.
func (p *parser) next(message *[]byte, f *field) bool {
	if len(*message) == 0 || p.err != nil {
		return false
	}
	num, typ, n := protowire.ConsumeTag(*message)
	if n < 0 || !num.IsValid() || typ == protowire.StartGroupType { // proto3 has no groups, and skipping them is recursive
		p.err = errMalformed
		return false
	}
	rest := (*message)[n:]
	f.tag = protowire.EncodeTag(num, typ)
	switch typ {
	case protowire.VarintType:
		f.number, n = protowire.ConsumeVarint(rest)
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(rest)
	default:
		n = protowire.ConsumeFieldValue(num, typ, rest)
	}
	if n < 0 {
		p.err = errMalformed
		return false
	}
	*message = rest[n:]
	return true
}

// last returns the field of a message with a tag, or an empty one.
func (p *parser) last(message []byte, tag uint64) (found field) {
	for f := (field{}); p.next(&message, &f); {
		if f.tag == tag {
			found = f
		}
	}
	return found
}

func (p *parser) fail(err error) {
	if p.err == nil {
		p.err = err
	}
}

// head reads the fields of a RateLimitRequest that apply to all of its descriptors, and counts the descriptors.
func (p *parser) head(message []byte) (domain []byte, hits uint32, descriptors int) {
	for f := (field{}); p.next(&message, &f); {
		switch f.tag {
		case requestDomain:
			domain = f.bytes
		case requestHits:
			hits = uint32(f.number)
		case requestDescriptor:
			descriptors++
		}
	}
	return domain, max(hits, 1), descriptors
}

// request appends the descriptors of a RateLimitRequest to items, which do not refer to the message.
func (p *parser) request(message []byte, items []item) ([]item, error) {
	p.err = nil
	domain, hits, descriptors := p.head(message)
	if len(domain) == 0 || len(domain) > api.MaxNameBytes {
		p.fail(api.Invalid("domain", "must have 1 to %d bytes: set it in the rate limit filter", api.MaxNameBytes))
	}
	if descriptors > maxDescriptors {
		p.fail(api.Invalid("descriptors", "has more than %d elements", maxDescriptors))
	}
	if p.err != nil {
		return items, p.err
	}
	items = slices.Grow(items, descriptors)
	for f := (field{}); p.next(&message, &f); {
		if f.tag != requestDescriptor {
			continue
		}
		p.name = descriptor.Append(p.name[:0], domain)
		items = append(items, item{hits: uint64(hits), ttl: wire.DefaultHoldSeconds * time.Second})
		p.descriptor(f.bytes, &items[len(items)-1])
	}
	if len(items) == 0 {
		p.fail(api.Invalid("descriptors", "is empty"))
	}
	return items, p.err
}

func (p *parser) descriptor(message []byte, it *item) {
	negative := false
	for f := (field{}); p.next(&message, &f); {
		switch f.tag {
		case descriptorEntry:
			p.entry(p.last(f.bytes, entryKey).bytes, p.last(f.bytes, entryValue).bytes, it)
		case descriptorLimit:
			it.limit = p.limit(f.bytes)
		case descriptorHits:
			it.hits = min(p.last(f.bytes, wrappedNumber).number, api.MaxTokens)
		case descriptorNegative:
			negative = f.number != 0
		}
	}
	if negative {
		p.choose(it, opRefund, nil)
	}
	if it.op == opConsume && it.hits == 0 {
		it.op = opQuery
	}
	if it.agent = string(p.name); it.agent == "." || it.agent == ".." {
		p.fail(api.CheckAgent("domain", it.agent))
	}
}

func (p *parser) entry(key, value []byte, it *item) {
	instruction, reserved := bytes.CutPrefix(key, []byte(descriptor.Reserved))
	if !reserved {
		p.name = descriptor.AppendEntry(p.name, key, value)
		return
	}
	switch string(instruction) {
	case "hold":
		p.choose(it, opHold, value)
		p.fail(api.CheckAgent("clawd.hold", it.argument))
	case "settle":
		p.choose(it, opSettle, value)
		p.fail(api.CheckAgent("clawd.settle", it.argument))
	case "charge":
		p.choose(it, opCharge, nil)
	case "ttl":
		seconds, err := strconv.Atoi(string(value))
		if err != nil || seconds < 1 || seconds > wire.MaxHoldSeconds {
			p.fail(api.Invalid("clawd.ttl", "must be a number of seconds between 1 and %d", wire.MaxHoldSeconds))
		}
		it.ttl = time.Duration(seconds) * time.Second
	case "session":
		if it.session = access.Mask(string(value)); api.CheckSession("", it.session) != nil { // an error would let the request pass
			it.session = descriptor.Shorten(it.session, "*", api.MaxNameBytes)
		}
	case "model": // these three values come from the agent or the provider, and an error would let the request pass
		if it.call.Model = string(value); api.CheckAgent("", it.call.Model) != nil {
			it.call.Model, it.call.Unmetered = "", "clawd.model is not a valid name: correct the model of the request"
		}
	case "max_tokens":
		it.call.MaxOutputTokens = tokensOf(value)
	case "input_tokens":
		it.call.InputTokens = tokensOf(value)
	default:
		p.fail(api.Invalid("key", "%.64q is reserved: use clawd.hold, clawd.ttl, clawd.settle, clawd.charge, clawd.session, "+
			"clawd.model, clawd.max_tokens or clawd.input_tokens", key))
	}
}

// tokensOf reads a number of tokens. Any other text is 0.
func tokensOf(value []byte) int64 {
	n, _ := strconv.ParseInt(string(value), 10, 64) // saturates
	return min(max(n, 0), api.MaxTokens)
}

func (p *parser) choose(it *item, op operation, argument []byte) {
	if it.op != opConsume {
		p.fail(api.Invalid("descriptor", "may have only one of clawd.hold, clawd.settle, clawd.charge and is_negative_hits"))
	}
	it.op, it.argument = op, string(argument)
}

func (p *parser) limit(message []byte) sentLimit {
	unit := p.last(message, limitUnit).number
	if unit == 0 || unit >= uint64(len(unitSeconds)) {
		p.fail(api.Invalid("limit.unit", "must be SECOND, MINUTE, HOUR, DAY, WEEK, MONTH or YEAR"))
		return sentLimit{}
	}
	multiplier := max(uint32(p.last(p.last(message, limitMultiplier).bytes, wrappedNumber).number), 1)
	return sentLimit{int64(uint32(p.last(message, limitRequests).number)), unitSeconds[unit] * int64(multiplier)}
}
