package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNotText is the kind of every error of Decode.
var ErrNotText = errors.New("not a text file")

// ByMark returns the decoder for a text whose byte order mark names its encoding, and removes that
// mark. A text without a mark passes the other decoder.
func ByMark(other transform.Transformer) transform.Transformer { return textunicode.BOMOverride(other) }

// ToUTF8 converts a text by its byte order mark, and leaves any other content as it is.
func ToUTF8(content []byte) []byte {
	text, _, _ := transform.Bytes(ByMark(transform.Nop), content) // The decoders replace what they cannot read.
	return text
}

// Decode converts a file to UTF-8, and rejects binary data.
func Decode(content []byte) ([]byte, error) {
	text := ToUTF8(content)
	if i := bytes.IndexByte(text, 0); i >= 0 {
		return nil, fmt.Errorf("%w: line %d has a zero byte; save the file as UTF-8", ErrNotText, lineAt(text, i))
	}
	if i := bytes.IndexRune(text, utf8.RuneError); i >= 0 && !utf8.Valid(content) {
		return nil, fmt.Errorf("%w: line %d has bytes that are no character; save the file as UTF-8", ErrNotText, lineAt(text, i))
	}
	return text, nil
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

// IsBlank reports whether a character is white space, or has no width. Copying from a page leaves such
// characters at the ends of a value, and joining files leaves them at the start of a line.
func IsBlank(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("\ufeff\u200b\u200c\u200d\u2060", r)
}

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

func trim(s string) string { return strings.TrimFunc(s, IsBlank) }
