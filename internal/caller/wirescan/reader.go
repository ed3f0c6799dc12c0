// Package wirescan reads the most frequent responses of a node without reflection. With
// encoding/json, reading them takes a quarter of the CPU time of a reservation and its settlement.
//
// The package knows only the members that an ordinary response has. It gives up on anything else,
// such as an unknown member, a null or invalid JSON, and leaves that body to encoding/json. So a new
// member of a type of package wire needs no change here; it only makes its responses slower to read.
// A fuzz test demands that both readers get the same values from each body that this one accepts.
package wirescan

import (
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// reader reads one value after the other. Once it has given up, its results mean nothing.
type reader struct {
	text      []byte
	at        int
	hasFailed bool
}

// giveUp also ends all loops, because no further token is found.
func (r *reader) giveUp() {
	r.hasFailed = true
	r.at = len(r.text)
}

func (r *reader) require(condition bool) {
	if !condition {
		r.giveUp()
	}
}

// isDone reports whether the reader has understood the whole text.
func (r *reader) isDone() bool { return !r.hasFailed && jsonlex.Space(r.text, r.at) == len(r.text) }

func (r *reader) take(token byte) (found bool) {
	r.at, found = jsonlex.Take(r.text, r.at, token)
	return found
}

// sequence calls item for each part of an object or an array.
func (r *reader) sequence(opening, closing byte, item func()) {
	r.require(r.take(opening))
	if r.take(closing) {
		return
	}
	for more := !r.hasFailed; more; more = r.take(',') {
		item()
	}
	r.require(r.take(closing))
}

// object calls member for each name. member reads the value, or returns false if it does not know the name.
func (r *reader) object(member func(name []byte) bool) {
	r.sequence('{', '}', func() {
		name := r.quoted()
		r.require(r.take(':') && member(name))
	})
}

// list reads an array. It gives up if the member occurs twice, because encoding/json then mixes both values.
func list[T any](r *reader, into *[]T, element func(*reader, *T)) {
	const usualLength = 4
	r.require(*into == nil)
	*into = make([]T, 0, usualLength)
	r.sequence('[', ']', func() {
		*into = append(*into, *new(T))
		element(r, &(*into)[len(*into)-1])
	})
}

// optional reads the value of a pointer. Like list, it gives up if the member occurs twice.
func optional[T any](r *reader, into **T, value func(*reader, *T)) {
	r.require(*into == nil)
	*into = new(T)
	value(r, *into)
}

func (r *reader) quoted() []byte {
	content, end, err := jsonlex.String(r.text, jsonlex.Space(r.text, r.at))
	r.at = end
	r.require(err == nil)
	return content
}

func (r *reader) string() string { return string(r.quoted()) }

func (r *reader) number() []byte {
	start := jsonlex.Space(r.text, r.at)
	end, _, ok := jsonlex.Number(r.text, start)
	r.at = end
	r.require(ok)
	return r.text[start:end]
}

func (r *reader) integer() int64 {
	n, err := strconv.ParseInt(string(r.number()), 10, 64)
	r.require(err == nil)
	return n
}

func (r *reader) unsigned() uint64 {
	n, err := strconv.ParseUint(string(r.number()), 10, 64)
	r.require(err == nil)
	return n
}

// raw returns the next value as it is written, without validating it.
func (r *reader) raw() []byte {
	start := jsonlex.Space(r.text, r.at)
	r.at = jsonlex.Value(r.text, start)
	return r.text[start:r.at]
}

func (r *reader) boolean() bool {
	word := r.raw()
	r.require(string(word) == "true" || string(word) == "false")
	return string(word) == "true"
}

// decimal returns the digits of an amount, which is a number or, for money, a string.
func (r *reader) decimal() string {
	if r.at = jsonlex.Space(r.text, r.at); r.at < len(r.text) && r.text[r.at] == '"' {
		return r.string()
	}
	return string(r.number())
}

func (r *reader) quantity() ratelimit.Quantity {
	q, err := ratelimit.ParseQuantity(r.decimal())
	r.require(err == nil)
	return q
}

func (r *reader) money(into *wire.Money) {
	var err error
	*into, err = rating.ParseMoney(r.decimal())
	r.require(err == nil)
}

// instant leaves times before 1970 and in the last possible year to encoding/json, which knows the range of a wire.Time.
func (r *reader) instant() wire.Time {
	var t time.Time
	err := t.UnmarshalJSON(r.raw())
	r.require(err == nil && t.UnixMilli() >= 0 && t.Year() < 9999)
	return wire.Time(t.UnixMilli())
}
