package ratelimit

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Quantity is an amount of a limit: a non-negative decimal
// number, exact to nine digits after the point, stored as billionths. Its JSON
// form is a number, or a decimal string, as money is written.
//
// Billionths end at about nine billion, and budgets of tokens are larger. From wholeFrom on, a step of the integer is therefore
// a whole unit. Quantities can be compared, but not added: convert them with Unit.Amount first.
type Quantity int64

const (
	quantityPlaces = 9
	quantityOne    = 1_000_000_000

	wholeFrom = 9_223_000_000
	wholeBase = wholeFrom * quantityOne
	maxWhole  = 100_000_000_000_000
)

// ErrInvalidQuantity is the kind of every error of ParseQuantity.
var ErrInvalidQuantity = errors.New("invalid quantity")

// WholeQuantity is n of something; n must be at most 10¹⁴.
func WholeQuantity(n int64) Quantity {
	if n > wholeFrom {
		return Quantity(wholeBase + (n - wholeFrom))
	}
	return Quantity(n * quantityOne)
}

// parts returns the whole units of q, and the billionths after the point.
func (q Quantity) parts() (whole, rest int64) {
	if q > wholeBase {
		return wholeFrom + int64(q-wholeBase), 0
	}
	return int64(q) / quantityOne, int64(q) % quantityOne
}

// ParseQuantity reads a number in JSON's grammar: programs write 0.00005 as
// 5e-05, too. It refuses a sign, a value that needs more than nine digits after
// the point, and a value that does not fit.
func ParseQuantity(s string) (Quantity, error) {
	n, err := parseFixed(s, quantityPlaces, ErrInvalidQuantity)
	if err == nil && n <= wholeBase {
		return Quantity(n), nil
	}
	if whole, other := parseFixed(s, 0, ErrInvalidQuantity); other == nil && whole <= maxWhole {
		return WholeQuantity(whole), nil
	}
	if err == nil {
		err = fmt.Errorf("%w: %q is too large for digits after the point", ErrInvalidQuantity, s)
	}
	return 0, err
}

// String is the shortest text of q.
func (q Quantity) String() string { return string(q.Append(nil)) }

// Append appends the shortest text of q.
func (q Quantity) Append(b []byte) []byte {
	whole, rest := q.parts()
	b = strconv.AppendInt(b, whole, 10)
	if rest == 0 {
		return b
	}
	b = append(b, '.')
	for place := int64(quantityOne / 10); rest > 0; place /= 10 {
		b = append(b, byte('0'+rest/place))
		rest %= place
	}
	return b
}

// Whole reports whether q has nothing after the point.
func (q Quantity) Whole() bool { return q > wholeBase || q%quantityOne == 0 }

// MarshalJSON writes q as a number.
func (q Quantity) MarshalJSON() ([]byte, error) { return q.Append(nil), nil }

// UnmarshalJSON reads a number or a decimal string; null leaves q as it is.
func (q *Quantity) UnmarshalJSON(b []byte) error {
	text := string(b)
	if text == "null" {
		return nil
	}
	if b[0] == '"' {
		if err := json.Unmarshal(b, &text); err != nil {
			return fmt.Errorf("%w: %.32s", ErrInvalidQuantity, b)
		}
	}
	v, err := ParseQuantity(text)
	if err != nil {
		return err
	}
	*q = v
	return nil
}

// money is a quantity as money is written.
type money Quantity

func (m money) MarshalJSON() ([]byte, error) {
	return append(Quantity(m).Append([]byte{'"'}), '"'), nil
}

// Unit is what a limit counts.
type Unit uint8

// The units. The zero value is tokens.
const (
	Tokens      Unit = iota
	Requests         // calls, whatever they ask for
	Money            // of the tenant's currency
	Concurrency      // holds that are open
	InputTokens      // cached or not
	CachedTokens
	OutputTokens
	unitCount
)

var unitNames = [unitCount]string{"tokens", "requests", "money", "concurrency", "input_tokens", "cached_tokens", "output_tokens"}

func (u Unit) String() string {
	if u < unitCount {
		return unitNames[u]
	}
	return "unknown"
}

// MarshalText implements encoding.TextMarshaler.
func (u Unit) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (u *Unit) UnmarshalText(b []byte) error {
	for i, name := range unitNames {
		if strings.EqualFold(string(b), name) {
			*u = Unit(i)
			return nil
		}
	}
	return fmt.Errorf("%q is not a unit: tokens, input_tokens, cached_tokens, output_tokens, requests, money or concurrency", b)
}

// Scale is the number of smallest amounts in one unit: µtok in a token, 10⁻⁹ in a unit of money.
func (u Unit) Scale() int64 {
	if u == Money {
		return quantityOne
	}
	return Token
}

// DefaultCurrency is that of a tenant without prices of its own, since the included prices have it.
const DefaultCurrency = "USD"

// Text formats smallest amounts with their unit, for people: "250 output tokens", "$24.50", "0.0075 EUR". Money has cents, and at
// least three significant digits.
func (u Unit) Text(n int64, currency string) string {
	switch {
	case n < 0:
		return "-" + u.Text(-max(n, -math.MaxInt64), currency)
	case u != Money:
		return u.count(n / Token)
	}
	places, grain := 2, uint64(quantityOne/100)
	for ; n > 0 && uint64(n) < 100*grain && grain > 1; grain /= 10 {
		places++
	}
	rounded := (uint64(n) + grain/2) / grain * grain
	fraction := fmt.Sprintf("%09d", rounded%quantityOne)
	return withCurrency(fmt.Sprintf("%d.%s%s", rounded/quantityOne, fraction[:2], strings.TrimRight(fraction[2:places], "0")), currency)
}

// ExactText is Text with all digits of money, for amounts that must add up: "$24.50", "$1.000125".
func (u Unit) ExactText(n int64, currency string) string {
	switch {
	case n < 0:
		return "-" + u.ExactText(-max(n, -math.MaxInt64), currency)
	case u != Money:
		return u.Text(n, currency)
	}
	fraction := fmt.Sprintf("%09d", n%quantityOne)
	return withCurrency(fmt.Sprintf("%d.%s%s", n/quantityOne, fraction[:2], strings.TrimRight(fraction[2:], "0")), currency)
}

func withCurrency(amount, currency string) string {
	if currency == "" || currency == DefaultCurrency {
		return "$" + amount
	}
	return amount + " " + currency
}

func (u Unit) count(n int64) string {
	word := strings.ReplaceAll(u.String(), "_", " ")
	if u == Concurrency {
		word = "reservations"
	}
	if n == 1 {
		word = strings.TrimSuffix(word, "s")
	}
	return strconv.FormatInt(n, 10) + " " + word
}

// Share formats a part of a whole: "$24.50 of $25.00", "3 of 60 requests".
func (u Unit) Share(part, whole int64, currency string) string {
	if u == Money {
		return u.Text(part, currency) + " of " + u.Text(whole, currency)
	}
	return strconv.FormatInt(part/Token, 10) + " of " + u.Text(whole, currency)
}

// Decimal formats smallest amounts as a decimal number: money to the last digit, anything else rounded down to a whole number.
func (u Unit) Decimal(n int64) string {
	switch {
	case n < 0 && u == Money:
		return "-" + u.Decimal(-max(n, -math.MaxInt64))
	case u == Money:
		return u.Quantity(n).String()
	case n < 0:
		n -= Token - 1
	}
	return strconv.FormatInt(n/Token, 10)
}

// ParseAmount is the reverse of Decimal.
func (u Unit) ParseAmount(s string) (int64, error) {
	digits, negative := strings.CutPrefix(s, "-")
	q, err := ParseQuantity(digits)
	switch {
	case err != nil:
		return 0, err
	case u != Money && !q.Whole():
		return 0, fmt.Errorf("%w: %q is not a whole number", ErrInvalidQuantity, s)
	case negative:
		return -u.Amount(q), nil
	}
	return u.Amount(q), nil
}

// Amount is q in smallest amounts, saturating. For anything but money it must have at most six digits after the point.
func (u Unit) Amount(q Quantity) int64 {
	whole, rest := q.parts()
	if whole >= math.MaxInt64/u.Scale() {
		return math.MaxInt64
	}
	return whole*u.Scale() + rest/(quantityOne/u.Scale())
}

// Quantity converts smallest amounts into a quantity as users write it.
func (u Unit) Quantity(micro int64) Quantity {
	factor := quantityOne / u.Scale()
	if micro > wholeBase/factor {
		return WholeQuantity(micro / u.Scale())
	}
	return Quantity(micro * factor)
}
