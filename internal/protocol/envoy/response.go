package envoy

import (
	"bytes"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
)

// The units of limits in the protocol.
const (
	second = iota + 1
	minute
	hour
	day
	month
	year
	week
)

var unitSeconds = [...]int64{second: 1, minute: 60, hour: 3600, day: 86400, week: 7 * 86400, month: 30 * 86400, year: 365 * 86400}

// encoder writes a message of protobuf.
type encoder struct {
	b      []byte
	fields []byte // memory for HTTP fields
}

func (e *encoder) number(field protowire.Number, v int64) {
	if v > 0 {
		e.b = protowire.AppendVarint(protowire.AppendTag(e.b, field, protowire.VarintType), uint64(v))
	}
}

func (e *encoder) text(field protowire.Number, s string) {
	e.b = protowire.AppendString(protowire.AppendTag(e.b, field, protowire.BytesType), s)
}

func (e *encoder) bytes(field protowire.Number, b []byte) {
	e.b = protowire.AppendBytes(protowire.AppendTag(e.b, field, protowire.BytesType), b)
}

// message writes a field with the message that content writes.
func (e *encoder) message(field protowire.Number, content func()) {
	e.b = protowire.AppendTag(e.b, field, protowire.BytesType)
	start := len(e.b)
	content()
	var size [10]byte
	e.b = slices.Insert(e.b, start, protowire.AppendVarint(size[:0], uint64(len(e.b)-start))...)
}

// code writes OK or OVER_LIMIT, the first field of a response and of a status.
func (e *encoder) code(denied bool) {
	if denied {
		e.number(1, 2)
		return
	}
	e.number(1, 1)
}

// response writes a RateLimitResponse.
func (e *encoder) response(items []item, legacy bool) {
	e.b = e.b[:0]
	e.code(anyDenied(items))
	holds := false
	for i := range items {
		e.message(2, func() { e.status(&items[i].answer) }) // statuses
		holds = holds || items[i].hold != ""
	}
	if a := tightest(items); a != nil && (legacy || !a.imported()) {
		e.headers(a, legacy)
	}
	if holds {
		e.message(6, func() { e.holds(items) }) // dynamic_metadata
	}
}

// status writes a DescriptorStatus.
func (e *encoder) status(a *answer) {
	e.code(a.result == denied)
	if a.result == unlimited {
		e.number(3, math.MaxUint32) // limit_remaining
	}
	if a.shadow {
		e.number(6, 1) // shadow_over_limit
	}
	if !a.decided {
		return
	}
	d := &a.decision
	e.message(2, func() { // current_limit
		unit, multiplier := unitOf(d.Window, a.calendar())
		e.number(1, min(d.Capacity/d.Unit.Scale(), math.MaxUint32)) // requests_per_unit
		e.number(2, unit)
		if name := a.limitName(); name != "" {
			e.text(3, name)
		}
		if multiplier > 1 {
			e.message(4, func() { e.number(1, min(multiplier, math.MaxUint32)) })
		}
	})
	e.number(3, min(d.Remaining/d.Unit.Scale(), math.MaxUint32))
	reset := d.Reset
	if a.waits() { // Envoy makes Retry-After of it
		reset = d.RetryAfter
	}
	e.message(4, func() { e.number(1, int64(math.Ceil(reset.Seconds()))) }) // duration_until_reset; Envoy reads only the seconds
}

// limitName returns the name of the limit in a status. Envoy may show it to clients.
func (a *answer) limitName() string {
	switch {
	case a.sent:
		return ""
	case a.imported():
		return a.terms.Name
	}
	return a.decision.Policy
}

// calendar reports whether a calendar budget has decided.
func (a *answer) calendar() bool {
	return a.decision.Fixed && a.policy != nil && !a.policy.FixedWindow() && !a.policy.StatesWindow()
}

// unitOf returns the time in which a limit refills as a multiple of the largest unit.
func unitOf(window time.Duration, calendar bool) (unit, multiplier int64) {
	seconds := max(int64(window.Round(time.Second)/time.Second), 1)
	for _, unit := range [...]int64{year, month, week, day, hour, minute} {
		size := unitSeconds[unit]
		if calendar && max(seconds-size, size-seconds) <= size/10 { // days and months of a calendar vary
			return unit, 1
		}
		if seconds%size == 0 {
			return unit, seconds / size
		}
	}
	return second, seconds
}

// tightest returns the answer that the HTTP fields are about: the denial with the longest wait, or else the one with the smallest
// fraction left. Clients learn nothing about shadow policies.
func tightest(items []item) (best *answer) {
	for i := range items {
		a := &items[i].answer
		if a.decided && (a.result == denied || a.policy == nil || !a.policy.Shadow) && (best == nil || a.tighter(best)) {
			best = a
		}
	}
	return best
}

func (a *answer) tighter(b *answer) bool {
	x, y := &a.decision, &b.decision
	switch {
	case a.result != b.result:
		return a.result == denied
	case a.result == denied:
		return b.waits() && (!a.waits() || x.RetryAfter > y.RetryAfter)
	}
	return float64(x.Remaining)*float64(y.Capacity) < float64(y.Remaining)*float64(x.Capacity)
}

// waits reports whether the answer is a denial that ends.
func (a *answer) waits() bool { return a.result == denied && a.decision.RetryAfter != ratelimit.Never }

// headers writes response_headers_to_add: the fields of a consume call.
func (e *encoder) headers(a *answer, legacy bool) {
	d := a.decision
	d.Allowed = !a.waits() // no Retry-After if waiting does not help
	if d.Unit == ratelimit.Tokens && (a.sent || a.imported()) {
		d.Unit = ratelimit.Requests // the protocol counts requests_per_unit
	}
	e.fields = api.AppendRateFields(e.fields[:0], &d, legacy)
	for line := range bytes.SplitSeq(e.fields, []byte("\r\n")) {
		if name, value, found := bytes.Cut(line, []byte(": ")); found {
			e.message(3, func() {
				e.bytes(1, name)
				e.bytes(2, value)
			})
		}
	}
}

// holds writes a Struct with the IDs of the holds.
func (e *encoder) holds(items []item) {
	for i := range items {
		if it := &items[i]; it.hold != "" {
			e.message(1, func() { // fields
				e.text(1, it.argument)
				e.message(2, func() { e.text(3, it.hold) }) // string_value
			})
		}
	}
}
