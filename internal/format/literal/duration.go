package literal

import (
	"errors"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/openclaw/clawd/internal/format/decimal"
)

// The kinds of errors of durations and rates.
var (
	ErrDuration = errors.New("want a duration such as 500ms, 30s, 12h or 7d")
	ErrInterval = errors.New("want an interval such as 30s, 1h or 7d")
	ErrRate     = errors.New("want an amount per interval, such as 1000/1h")
)

const day = 24 * time.Hour

// timeUnits are the units of durations and their names, in lower case.
var timeUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

// unit returns the length of a unit. M may be a month or a minute, and is neither.
func unit(name string) (time.Duration, bool) {
	if name == "M" {
		return 0, false
	}
	d, ok := timeUnits[strings.ToLower(name)]
	return d, ok
}

// Duration accepts what time.ParseDuration accepts, and days and weeks: 30s, 1h30m, 7d, 1.5 days.
func Duration(s string) (time.Duration, error) {
	rest, negative := strings.CutPrefix(trim(s), "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	if rest == "0" {
		return 0, nil
	}
	if rest == "" {
		return 0, ErrDuration
	}
	var sum big.Rat
	for rest != "" {
		end := strings.IndexFunc(rest, func(r rune) bool { return r != '.' && (r < '0' || r > '9') })
		if end <= 0 {
			return 0, ErrDuration
		}
		n, _, err := parse(rest[:end])
		if err != nil {
			return 0, ErrDuration
		}
		rest = strings.TrimLeft(rest[end:], " ")
		if end = strings.IndexFunc(rest, func(r rune) bool { return !unicode.IsLetter(r) }); end < 0 {
			end = len(rest)
		}
		length, known := unit(rest[:end])
		if !known {
			return 0, ErrDuration
		}
		amount, _ := new(big.Rat).SetString(n.String())
		sum.Add(&sum, amount.Mul(amount, new(big.Rat).SetInt64(int64(length))))
		rest = strings.TrimLeft(rest[end:], " ")
	}
	ns := new(big.Int).Quo(sum.Num(), sum.Denom())
	if negative {
		ns.Neg(ns)
	}
	if !ns.IsInt64() {
		return 0, ErrDuration
	}
	return time.Duration(ns.Int64()), nil
}

// Interval parses a positive duration of at least a microsecond. A unit alone is one of it: h and hour are 1h.
func Interval(s string) (time.Duration, error) {
	d, ok := unit(trim(s))
	if !ok {
		var err error
		if d, err = Duration(s); err != nil {
			return 0, ErrInterval
		}
	}
	if d < time.Microsecond {
		return 0, ErrInterval
	}
	return d, nil
}

// Rate parses an amount per interval: 1000/1h, 0.5/s, 1000 per hour. The amount is in the grammar of
// JSON, see Number.
func Rate(s string) (amount string, per time.Duration, err error) {
	before, after, ok := strings.Cut(s, "/")
	if !ok {
		if before, after, ok = strings.Cut(s, " per "); !ok {
			return "", 0, ErrRate
		}
	}
	if amount, err = Number(before); err != nil {
		return "", 0, err
	}
	per, err = Interval(after)
	return amount, per, err
}

// Seconds returns a duration as a decimal number of seconds, to the microsecond.
func Seconds(d time.Duration) string {
	n, _ := decimal.Parse(strconv.FormatInt(d.Microseconds(), 10) + "e-6")
	return n.String()
}
