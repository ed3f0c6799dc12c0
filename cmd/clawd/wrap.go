package main

import (
	"strings"

	"github.com/mattn/go-runewidth"
)

// wrap breaks a line at spaces into lines of at most width characters. A longer word stays
// whole.
func wrap(line string, width int) []string {
	var out []string
	var now strings.Builder
	used := 0
	for _, word := range strings.Fields(line) {
		w := runewidth.StringWidth(word)
		if used > 0 && used+1+w > width {
			out = append(out, now.String())
			now.Reset()
			used = 0
		}
		if used > 0 {
			now.WriteByte(' ')
			used++
		}
		now.WriteString(word)
		used += w
	}
	return append(out, now.String())
}

// indented wraps text to plainWidth and indents all lines but the first, which the caller has begun.
func indented(text string, indent int) string {
	return strings.Join(wrap(text, plainWidth-indent), "\n"+strings.Repeat(" ", indent)) + "\n"
}

func repeat(r rune, n int) string { return strings.Repeat(string(r), max(n, 0)) }
