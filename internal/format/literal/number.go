package literal

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/format/decimal"
)

// The kinds of errors of numbers.
var (
	ErrNumber    = errors.New("want a number such as 2.5")
	ErrWhole     = errors.New("want a whole number")
	ErrSeparator = errors.New("want a number without thousands separators and with a decimal point, such as 1000 or 2.5")
	ErrBool      = errors.New("want true or false")
)

// maxDigits limits the length of a number and of its exponent's effect, so that 1e999999999 costs
// nothing.
const maxDigits = 40

// written is a number as people, YAML and TOML write it: the sign may be a plus, one side of the point
// may be empty, and underscores may group the digits before it.
var written = regexp.MustCompile(`^(?:\+|(-))?(\d+(?:_\d+)*)?(?:\.(\d*))?([eE].*)?$`)

// parse reads a decimal number. Leading zeros have no meaning. places counts the digits after the
// point, if there is no exponent.
func parse(s string) (n decimal.Number, places int, err error) {
	s = trim(s)
	parts := written.FindStringSubmatch(s)
	if parts == nil && separated(strings.TrimLeft(s, "+-")) {
		return n, 0, ErrSeparator
	}
	if parts == nil {
		return n, 0, ErrNumber
	}
	sign, whole, fraction, exponent := parts[1], strings.ReplaceAll(parts[2], "_", ""), parts[3], parts[4]
	n, ok := decimal.Parse(sign + "0" + whole + "." + fraction + "0" + exponent)
	digits := len(whole) + len(fraction)
	if !ok || digits == 0 || digits > maxDigits || max(n.Exponent, -n.Exponent) > 2*maxDigits {
		return n, 0, ErrNumber
	}
	if exponent == "" {
		places = len(fraction)
	}
	return n, places, nil
}

// separated reports whether s consists of digits with the separators of some language. Whether 1,000
// is 1 or 1000 depends on it.
func separated(s string) bool {
	const separators = ".,' \u00a0\u202f\u2019"
	return s != "" && s[0] >= '0' && s[0] <= '9' && strings.ContainsAny(s, separators) && strings.Trim(s, "0123456789"+separators) == ""
}

// Number returns a decimal number in the grammar of JSON, and keeps all of its digits: 010, +10 and
// 1e1 are 10.
func Number(s string) (string, error) {
	n, _, err := parse(s)
	if err != nil {
		return "", err
	}
	return n.String(), nil
}

// Whole parses a whole number. 010 is 10, because only a prefix such as 0x changes the base. It rejects 1.000,
// which is 1000 in some languages.
func Whole(s string) (int64, error) {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return n, nil
	}
	if t := trim(s); len(t) > 2 && strings.ContainsAny(t[:3], "xXoObB") {
		if n, err := strconv.ParseInt(t, 0, 64); err == nil {
			return n, nil
		}
		return 0, ErrWhole
	}
	n, places, err := parse(s)
	switch {
	case errors.Is(err, ErrSeparator):
		return 0, err
	case err != nil || n.Exponent < 0:
		return 0, ErrWhole
	case places == 3:
		return 0, ErrSeparator
	}
	whole, err := n.Scaled(0)
	if err != nil {
		return 0, fmt.Errorf("%w of at most 19 digits", ErrWhole)
	}
	return whole, nil
}

// Bool parses a boolean as flags, YAML 1.1 and JSON write it.
func Bool(s string) (bool, error) {
	switch strings.ToLower(trim(s)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, ErrBool
}

// Word returns the option that s is, whatever its letter case.
func Word(s string, options ...string) (string, bool) {
	for _, o := range options {
		if strings.EqualFold(trim(s), o) {
			return o, true
		}
	}
	return "", false
}

// trim removes white space, also that of word processors.
func trim(s string) string {
	return strings.Trim(strings.TrimSpace(s), "\u200b \t\r\n\u00a0")
}
