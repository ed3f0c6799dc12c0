package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrNotText is the kind of every error of Decode.
var ErrNotText = errors.New("not a text file")

// Decode returns text in UTF-8 without a byte order mark. It recognises UTF-16 by its byte order mark
// or, because programs leave it out, by the zero bytes of ASCII characters. Legacy encodings cannot be
// recognised: it rejects them.
func Decode(content []byte) ([]byte, error) {
	var text []byte
	switch order, mark := utf16Order(content); {
	case order != nil:
		var err error
		if text, err = fromUTF16(content[mark:], order); err != nil {
			return nil, err
		}
	default:
		text = bytes.TrimPrefix(content, []byte(utf8Mark))
	}
	if i := bytes.IndexByte(text, 0); i >= 0 {
		return nil, fmt.Errorf("%w: line %d has a zero byte", ErrNotText, lineAt(text, i))
	}
	if !utf8.Valid(text) {
		i := firstInvalid(text)
		return nil, fmt.Errorf("%w in UTF-8: line %d has the byte 0x%02x; save the file as UTF-8", ErrNotText, lineAt(text, i), text[i])
	}
	return text, nil
}

const utf8Mark = "\xef\xbb\xbf"

// utf16Order returns the byte order of UTF-16 and the length of its mark, or nil for other text.
func utf16Order(b []byte) (order binary.ByteOrder, mark int) {
	switch {
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		return binary.LittleEndian, 2
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		return binary.BigEndian, 2
	case len(b) < 4 || len(b)%2 != 0:
		return nil, 0
	case asciiUnits(b, 1):
		return binary.LittleEndian, 0
	case asciiUnits(b, 0):
		return binary.BigEndian, 0
	}
	return nil, 0
}

// asciiUnits reports whether b begins with UTF-16 of ASCII characters, whose zero bytes are at even or
// at odd positions. Random bytes look like this once in four billion times.
func asciiUnits(b []byte, zeros int) bool {
	for i := 0; i < min(len(b), 8); i++ {
		if (b[i] == 0) != (i%2 == zeros) {
			return false
		}
	}
	return true
}

func fromUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	if len(b)%2 != 0 {
		return nil, fmt.Errorf("%w: it begins as UTF-16 and has an odd number of bytes; save it as UTF-8", ErrNotText)
	}
	text := make([]byte, 0, len(b))
	for i := 0; i < len(b); i += 2 {
		r := rune(order.Uint16(b[i:]))
		if utf16.IsSurrogate(r) {
			next := rune(utf8.RuneError)
			if i+4 <= len(b) {
				next = rune(order.Uint16(b[i+2:]))
			}
			if r = utf16.DecodeRune(r, next); r == utf8.RuneError {
				return nil, fmt.Errorf("%w: line %d has half of a character in UTF-16; save the file as UTF-8", ErrNotText, lineAt(text, len(text)))
			}
			i += 2
		}
		text = utf8.AppendRune(text, r)
	}
	return text, nil
}

func firstInvalid(text []byte) int {
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && size <= 1 {
			return i
		}
		i += size
	}
	return 0
}

func lineAt(text []byte, i int) int { return 1 + bytes.Count(text[:i], []byte{'\n'}) }

// Value returns the value in a text file: \n at the end of lines, and no white space and quotes around
// it.
func Value(content []byte) (string, error) {
	text, err := Decode(content)
	if err != nil {
		return "", err
	}
	return Unquoted(strings.ReplaceAll(string(text), "\r\n", "\n")), nil
}

// invisible are the characters without a width that copying from a page leaves at the ends of a value.
const invisible = "\ufeff\u200b\u200c\u200d\u2060"

// quotes are the pairs of quotes that shells and word processors put around a value.
var quotes = [...][2]string{{`"`, `"`}, {"'", "'"}, {"\u201c", "\u201d"}, {"\u2018", "\u2019"}, {"\u201e", "\u201c"}}

// Unquoted returns a value without white space and one pair of quotes around it. Quotes that are part
// of the value, as in "a" or "b", stay.
func Unquoted(value string) string {
	value = trim(value)
	for _, q := range quotes {
		inner, opened := strings.CutPrefix(value, q[0])
		inner, closed := strings.CutSuffix(inner, q[1])
		if opened && closed && !strings.Contains(inner, q[0]) && !strings.Contains(inner, q[1]) {
			return trim(inner)
		}
	}
	return value
}

func trim(s string) string {
	for {
		shorter := strings.Trim(strings.TrimSpace(s), invisible)
		if shorter == s {
			return s
		}
		s = shorter
	}
}
