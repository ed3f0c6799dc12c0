// Package decimal parses decimal numbers exactly, without floats. It only computes, and its functions
// may be called concurrently.
package decimal

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// The errors of Number.Scaled.
var (
	ErrPlaces = errors.New("too many digits after the point")
	ErrRange  = errors.New("too large")
)

// maxExponent is beyond the range of every caller, so that a larger one need not be told apart.
const maxExponent = 1000

// Number is Digits × 10^Exponent. Digits has no zeros at its ends, and is empty for 0.
type Number struct {
	IsNegative bool
	Digits     string
	Exponent   int
}

// Parse reads a number in the grammar of JSON, which may also have leading zeros.
func Parse(s string) (n Number, ok bool) {
	s, n.IsNegative = strings.CutPrefix(s, "-")
	if at := strings.IndexAny(s, "eE"); at >= 0 {
		exponent, err := strconv.Atoi(s[at+1:])
		if errors.Is(err, strconv.ErrSyntax) || !isDigits(strings.TrimLeft(s[at+1:], "+-")) { // Atoi stops reading at an overflow.
			return Number{}, false
		}
		most := maxExponent + at // The digits can move the point back by as many places as they have.
		s, n.Exponent = s[:at], min(max(exponent, -most), most)
	}
	whole, fraction, hasPoint := strings.Cut(s, ".")
	if !isDigits(whole) || hasPoint && !isDigits(fraction) {
		return Number{}, false
	}
	all := strings.TrimLeft(whole+fraction, "0")
	n.Digits = strings.TrimRight(all, "0")
	n.Exponent += len(all) - len(n.Digits) - len(fraction)
	if n.Digits == "" {
		n.Exponent = 0
	}
	return n, true
}

// ParseWhole reads a whole number in any notation: 5, 5.0 or 5e0.
func ParseWhole(s string) (whole int64, ok bool) {
	n, ok := Parse(s)
	whole, err := n.Scaled(0)
	return whole, ok && err == nil
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// Scaled returns n as a multiple of 10^-places.
func (n Number) Scaled(places int) (int64, error) {
	const int64Digits = 19
	if n.Digits == "" {
		return 0, nil
	}
	n.Exponent += places
	switch {
	case n.Exponent < 0:
		return 0, ErrPlaces
	case len(n.Digits)+n.Exponent > int64Digits:
		return 0, ErrRange
	}
	size, _ := strconv.ParseUint(n.Digits, 10, 64) // 19 digits always fit.
	for range n.Exponent {
		size *= 10
	}
	switch {
	case n.IsNegative && size <= -math.MinInt64:
		return int64(-size), nil
	case size <= math.MaxInt64:
		return int64(size), nil
	}
	return 0, ErrRange
}

// String returns n in the grammar of JSON, without an exponent.
func (n Number) String() string {
	digits, zeros := n.Digits, n.Exponent
	switch {
	case digits == "":
		return "0"
	case zeros >= 0:
		digits += strings.Repeat("0", zeros)
	case -zeros < len(digits):
		digits = digits[:len(digits)+zeros] + "." + digits[len(digits)+zeros:]
	default:
		digits = "0." + strings.Repeat("0", -zeros-len(digits)) + digits
	}
	if n.IsNegative {
		return "-" + digits
	}
	return digits
}
