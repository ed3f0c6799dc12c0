// Package variant writes the inputs of tests again, as editors, Windows, shells and spreadsheets save
// them. A property test parses a variant and expects the result of the clean input. It prints the
// variant that fails, and the seed with which it repeats.
package variant

import (
	"encoding/binary"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"pgregory.net/rapid"
)

// File returns a text file in another encoding, with other ends of lines, or with white space where it
// has no meaning.
func File(t *rapid.T, text string) []byte {
	if rapid.Bool().Draw(t, "blanks at the ends of lines") {
		text = strings.ReplaceAll(text, "\n", "  \n")
	}
	text = strings.TrimRight(text, "\n") + rapid.SampledFrom([]string{"", "\n", "\n\n\n"}).Draw(t, "end of the file")
	if rapid.Bool().Draw(t, "carriage returns") {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	return Encoded(t, text)
}

// Encoded returns text in an encoding that its first bytes tell.
func Encoded(t *rapid.T, text string) []byte {
	switch rapid.SampledFrom([]string{"UTF-8", "UTF-8 with a mark", "UTF-16", "UTF-16, big-endian"}).Draw(t, "encoding") {
	case "UTF-8 with a mark":
		return []byte("\ufeff" + text)
	case "UTF-16":
		return UTF16(text, binary.LittleEndian)
	case "UTF-16, big-endian":
		return UTF16(text, binary.BigEndian)
	}
	return []byte(text)
}

// UTF16 returns text in UTF-16 with a byte order mark.
func UTF16(text string, order binary.AppendByteOrder) []byte {
	b := order.AppendUint16(nil, 0xfeff)
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return b
}

// Value returns a short value with quotes and white space around it.
func Value(t *rapid.T, value string) string {
	quotes := rapid.SampledFrom([][2]string{{}, {`"`, `"`}, {"'", "'"}, {"\u201c", "\u201d"}}).Draw(t, "quotes")
	return rapid.SampledFrom([]string{"", " ", "\t"}).Draw(t, "before") + quotes[0] + value + quotes[1] +
		rapid.SampledFrom([]string{"", " ", "\r", "\r\n", "\n"}).Draw(t, "after")
}

// Number returns a spelling of a whole number.
func Number(t *rapid.T, n int64) string {
	digits := strconv.FormatInt(n, 10)
	return rapid.SampledFrom([]string{digits, "0" + digits, "+" + digits, digits + ".0", digits + "e0", digits + "E+0"}).Draw(t, "number")
}

// Case returns text in lower, upper or mixed case.
func Case(t *rapid.T, text string) string {
	switch rapid.IntRange(0, 3).Draw(t, "letter case") {
	case 1:
		return strings.ToUpper(text)
	case 2:
		return strings.ToLower(text)
	case 3:
		r := []rune(text)
		if len(r) > 0 {
			r[0] = unicode.ToUpper(r[0])
		}
		return string(r)
	}
	return text
}
