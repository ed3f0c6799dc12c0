// Package plaintext fits texts that a program has chosen into names and terminals.
package plaintext

import (
	"strings"
	"unicode"
)

// Cut returns the whole characters in the first bytes of a text.
func Cut(text string, most int) string {
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

// WithoutControls replaces each control character by a question mark.
func WithoutControls(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, text)
}
