package top

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/mattn/go-runewidth"
)

// style is an ANSI style; an empty one means no style.
type style string

const (
	plain   style = ""
	bold    style = "1"
	faint   style = "2"
	reverse style = "7"
	red     style = "31"
	green   style = "32"
	yellow  style = "33"
	cyan    style = "36"
)

// paint adds a style if the screen has colours.
func paint(s string, st style, colours bool) string {
	if !colours || st == plain || s == "" {
		return s
	}
	return "\x1b[" + string(st) + "m" + s + "\x1b[0m"
}

// fit makes s exactly n cells wide: truncated with an ellipsis, or padded on one side.
func fit(s string, n int, right bool) string {
	if n <= 0 {
		return ""
	}
	s = runewidth.Truncate(s, n, "…")
	if right {
		return runewidth.FillLeft(s, n)
	}
	return runewidth.FillRight(s, n)
}

// cut returns the longest prefix of s that is at most n cells wide.
func cut(s string, n int) string { return runewidth.Truncate(s, n, "") }

// printable returns a name in a form that cannot move the cursor, because names may come from
// anybody.
func printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return strings.ToValidUTF8(s, "?")
}

// compactNumber formats a number with at most six characters: 0, 3.2, 940, 12.4k, 3.1M.
func compactNumber(f float64) string {
	switch {
	case f == 0:
		return "0"
	case f < 9.95 && f != math.Trunc(f):
		return strconv.FormatFloat(f, 'f', 1, 64)
	case f < 9999.5:
		return strconv.FormatFloat(f, 'f', 0, 64)
	}
	for _, unit := range []string{"k", "M", "G", "T", "P"} {
		f /= 1000
		if f < 999.95 || unit == "P" {
			digits := 1
			if f >= 99.95 {
				digits = 0
			}
			return strconv.FormatFloat(f, 'f', digits, 64) + unit
		}
	}
	return ""
}

func percent(share float64) string { return fmt.Sprintf("%.0f%%", share*100) }

// durationText formats a duration with few characters: 0, 250µs, 3.4ms, 2.1s, 3m, 4h.
func durationText(d time.Duration) string {
	switch a := d.Abs(); {
	case d == 0:
		return "0"
	case a < time.Millisecond:
		return fmt.Sprintf("%dµs", d.Microseconds())
	case a < 10*time.Millisecond && d%time.Millisecond != 0:
		return fmt.Sprintf("%.1fms", float64(d)/1e6)
	case a < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case a < time.Minute:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case a < time.Hour:
		return fmt.Sprintf("%.0fm", d.Minutes())
	}
	return fmt.Sprintf("%.0fh", d.Hours())
}

// bar draws a fraction in n cells.
func bar(share float64, n int) string {
	full := int(share*float64(n) + .5)
	return strings.Repeat("█", full) + strings.Repeat("░", n-full)
}
