package literal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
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

// number is digits × 10^exponent. digits has no zeros at its ends; "" is 0.
type number struct {
	negative bool
	digits   string
	exponent int
	places   int // digits after the point, if there is no exponent
}

// parse reads a decimal number. Leading zeros have no meaning, and digits may be grouped with
// underscores, as in YAML and TOML.
func parse(s string) (n number, err error) {
	s = trim(s)
	rest := strings.TrimPrefix(s, "+")
	if rest == s {
		rest, n.negative = strings.CutPrefix(s, "-")
	}
	mantissa, exponent, scientific := cutAny(rest, "eE")
	if scientific {
		if n.exponent, err = strconv.Atoi(exponent); err != nil || n.exponent > maxDigits || n.exponent < -maxDigits {
			return n, ErrNumber
		}
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	if whole, err = ungrouped(whole); err != nil {
		return n, err
	}
	if !digitsOnly(whole+fraction) || len(whole+fraction) > maxDigits {
		if separated(rest) {
			return n, ErrSeparator
		}
		return n, ErrNumber
	}
	if !scientific {
		n.places = len(fraction)
	}
	n.exponent -= len(fraction)
	all := strings.TrimLeft(whole+fraction, "0")
	n.digits = strings.TrimRight(all, "0")
	n.exponent += len(all) - len(n.digits)
	if n.digits == "" {
		n.exponent = 0
	}
	return n, nil
}

// ungrouped removes underscores between digits.
func ungrouped(digits string) (string, error) {
	if !strings.Contains(digits, "_") {
		return digits, nil
	}
	groups := strings.Split(digits, "_")
	for _, g := range groups {
		if g == "" {
			return "", ErrNumber
		}
	}
	return strings.Join(groups, ""), nil
}

// separated reports whether s consists of digits with the separators of some language. Whether 1,000
// is 1 or 1000 depends on it.
func separated(s string) bool {
	const separators = ".,' \u00a0\u202f\u2019"
	return s != "" && s[0] >= '0' && s[0] <= '9' && strings.ContainsAny(s, separators) && strings.Trim(s, "0123456789"+separators) == ""
}

// text returns n in the grammar of JSON, without an exponent.
func (n number) text() string {
	digits, zeros := n.digits, n.exponent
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
	if n.negative {
		return "-" + digits
	}
	return digits
}

// Number returns a decimal number in the grammar of JSON, and keeps all of its digits: 010, +10 and
// 1e1 are 10.
func Number(s string) (string, error) {
	n, err := parse(s)
	if err != nil {
		return "", err
	}
	return n.text(), nil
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
	n, err := parse(s)
	switch {
	case errors.Is(err, ErrSeparator):
		return 0, err
	case err != nil || n.exponent < 0:
		return 0, ErrWhole
	case n.places == 3:
		return 0, ErrSeparator
	}
	whole, err := strconv.ParseInt(n.text(), 10, 64)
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

// trim removes white space, also that of word processors, and byte order marks.
func trim(s string) string {
	return strings.Trim(strings.TrimSpace(s), "\ufeff\u200b \t\r\n\u00a0")
}

func digitsOnly(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

func cutAny(s, chars string) (before, after string, found bool) {
	if i := strings.IndexAny(s, chars); i >= 0 {
		return s[:i], s[i+1:], true
	}
	return s, "", false
}
