package ratelimit

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/format/decimal"
)

// ErrInvalidDecimal is the kind of every error of ParseDecimal.
var ErrInvalidDecimal = errors.New("invalid decimal")

// Decimal is a non-negative decimal number, exact to six digits after the
// point, stored as millionths. It is a JSON number in both directions, never a
// float: 0.1 is 0.1.
type Decimal int64

const (
	decimalPlaces  = 6
	decimalOne     = 1_000_000
	maxDecimalText = 64 // longer text is refused before it is looked at
)

// Whole returns the decimal of a whole number; n must be at most 9_223_372_036_854.
func Whole(n int64) Decimal { return Decimal(n * decimalOne) }

// Millionths returns d × 10^6.
func (d Decimal) Millionths() int64 { return int64(d) }

// ParseDecimal reads a number in JSON's grammar. It refuses a sign, a value
// that needs more than six digits after the point (trailing zeros do not
// count), and a value that does not fit.
func ParseDecimal(s string) (Decimal, error) {
	n, err := parseFixed(s, decimalPlaces, ErrInvalidDecimal)
	return Decimal(n), err
}

// parseFixed reads a non-negative number in JSON's grammar as a multiple of
// 10^-places. kind is the kind of its errors.
func parseFixed(s string, places int, kind error) (int64, error) {
	if len(s) > maxDecimalText {
		return 0, fmt.Errorf("%w: longer than %d characters", kind, maxDecimalText)
	}
	n, ok := decimal.Parse(s)
	hasLeadingZero := len(s) > 1 && s[0] == '0' && s[1] >= '0' && s[1] <= '9'
	if !ok || n.IsNegative || hasLeadingZero {
		return 0, fmt.Errorf("%w: %q is not a non-negative decimal number", kind, s)
	}
	scaled, err := n.Scaled(places)
	switch {
	case errors.Is(err, decimal.ErrPlaces):
		return 0, fmt.Errorf("%w: %q has more than %d digits after the point", kind, s, places)
	case err != nil:
		return 0, fmt.Errorf("%w: %q is too large", kind, s)
	}
	return scaled, nil
}

// String is the shortest text of d.
func (d Decimal) String() string { return string(d.append(nil)) }

func (d Decimal) append(b []byte) []byte {
	b = strconv.AppendInt(b, int64(d)/decimalOne, 10)
	rest := int64(d) % decimalOne
	if rest == 0 {
		return b
	}
	fraction := strconv.FormatInt(rest+decimalOne, 10)[1:]
	b = append(b, '.')
	return append(b, strings.TrimRight(fraction, "0")...)
}

// MarshalJSON writes d as a JSON number.
func (d Decimal) MarshalJSON() ([]byte, error) { return d.append(nil), nil }

// UnmarshalJSON reads a JSON number; null leaves d as it is, as is the custom
// of encoding/json.
func (d *Decimal) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		return nil
	}
	v, err := ParseDecimal(string(b))
	if err != nil {
		return err
	}
	*d = v
	return nil
}
