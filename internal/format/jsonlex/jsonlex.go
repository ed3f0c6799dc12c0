// Package jsonlex finds the tokens of JSON text, for the readers that cannot afford encoding/json or need the place of a value.
//
// Each function takes the text and a position, and returns the position behind what it has read. None of them allocates unless a
// string has escapes, and none reads beyond the text, whatever it contains.
package jsonlex

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"unicode/utf8"
)

// Errors of strings.
var (
	ErrSyntax   = errors.New("is not JSON")
	ErrEscape   = errors.New("has a bad escape")
	ErrUTF8     = errors.New("is not valid UTF-8")
	ErrHalfPair = errors.New(`has half of a surrogate pair (\ud800 to \udfff) in a string`)
)

// Space skips white space.
func Space(b []byte, i int) int {
	for i < len(b) && b[i] <= ' ' && (b[i] == ' ' || b[i] == '\n' || b[i] == '\t' || b[i] == '\r') {
		i++
	}
	return i
}

// Take skips white space, and then c if it is there.
func Take(b []byte, i int, c byte) (end int, found bool) {
	if i = Space(b, i); i < len(b) && b[i] == c {
		return i + 1, true
	}
	return i, false
}

// Next skips to the next element of a valid array or object. If there is none, it skips the closing bracket.
func Next(b []byte, i int) (end int, more bool) {
	switch i = Space(b, i); {
	case i == len(b):
		return i, false
	case b[i] == ']' || b[i] == '}':
		return i + 1, false
	case b[i] == ',':
		i++
	}
	return Space(b, i), true
}

// Value skips the value of any type at b[i]. It does not validate the value.
func Value(b []byte, i int) int {
	for depth := 0; i < len(b); {
		switch c := b[i]; {
		case c == '"':
			i = stringEnd(b, i)
		case c == '{' || c == '[':
			depth++
			i++
		case depth == 0 && (c == '}' || c == ']' || c == ',' || c <= ' '):
			return i
		case c == '}' || c == ']':
			depth--
			i++
		default:
			i++
			continue
		}
		if depth == 0 {
			break
		}
	}
	return i
}

// Size counts the elements of all arrays and the members of all objects in the first value of b, if that value is valid.
func Size(b []byte) (elements, members int) {
	b = b[:Value(b, Space(b, 0))]
	items := 0 // each follows an opening bracket or a comma
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			i = stringEnd(b, i) - 1
		case '[', '{', ',':
			if _, more := Next(b, i+1); more {
				items++
			}
		case ':':
			members++
		}
	}
	return items - members, members
}

// stringEnd skips the string at b[i]. It is fast for long strings, such as prompts.
func stringEnd(b []byte, i int) int {
	for i++; ; {
		n := bytes.IndexByte(b[i:], '"')
		if n < 0 {
			return len(b)
		}
		backslashes := 0
		for backslashes < n && b[i+n-1-backslashes] == '\\' {
			backslashes++
		}
		i += n + 1
		if backslashes%2 == 0 {
			return i
		}
	}
}

// String reads and validates the string at b[i]. Without escapes, the content is a part of b. With ErrSyntax, end is the position
// of the offending byte.
func String(b []byte, i int) (content []byte, end int, err error) {
	if i >= len(b) || b[i] != '"' {
		return nil, i, ErrSyntax
	}
	escaped, ascii := false, true
	for end = i + 1; end < len(b); end++ {
		switch c := b[end]; {
		case c == '"':
			content = b[i+1 : end]
			if !ascii && !utf8.Valid(content) {
				return nil, end + 1, ErrUTF8
			}
			if escaped {
				content, err = Unquote(b[i : end+1])
			}
			return content, end + 1, err
		case c == '\\':
			escaped = true
			end++
		case c < ' ':
			return nil, end, ErrSyntax
		case c >= utf8.RuneSelf:
			ascii = false
		}
	}
	return nil, len(b), ErrSyntax
}

// Unquote returns the content of a string that Value has found. With ErrHalfPair, the content has U+FFFD in that place.
func Unquote(quoted []byte) ([]byte, error) {
	if len(quoted) < 2 || quoted[0] != '"' {
		return nil, ErrSyntax
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	var text string // escapes are rare in names, so encoding/json reads them
	if json.Unmarshal(quoted, &text) != nil {
		return nil, ErrEscape
	}
	if halfPair(quoted) {
		return []byte(text), ErrHalfPair
	}
	return []byte(text), nil
}

// halfPair reports whether a string has an escaped surrogate without its other half.
func halfPair(quoted []byte) bool {
	const none = -1
	other := none // position at which the other half must start
	for i := 0; i < len(quoted); i++ {
		if quoted[i] != '\\' {
			continue
		}
		start := i
		if i++; i+4 >= len(quoted) || quoted[i] != 'u' {
			continue
		}
		unit, err := strconv.ParseUint(string(quoted[i+1:i+5]), 16, 16)
		if err != nil {
			return false // malformed: the decoder rejects it
		}
		low := unit >= 0xdc00 && unit <= 0xdfff
		if low != (other == start) || other != none && !low {
			return true
		}
		i += 4
		other = none
		if unit >= 0xd800 && unit <= 0xdbff {
			other = i + 1
		}
	}
	return other != none
}

// Number skips the number at b[i]. A plain one has neither a point nor an exponent. Unless ok is set, end is the position of the
// offending byte.
func Number(b []byte, i int) (end int, plain, ok bool) {
	if i < len(b) && b[i] == '-' {
		i++
	}
	if i < len(b) && b[i] == '0' {
		i, ok = i+1, true
	} else {
		i, ok = digits(b, i)
	}
	whole := i
	if ok && i < len(b) && b[i] == '.' {
		i, ok = digits(b, i+1)
	}
	if ok && i < len(b) && (b[i] == 'e' || b[i] == 'E') {
		if i++; i < len(b) && (b[i] == '+' || b[i] == '-') {
			i++
		}
		i, ok = digits(b, i)
	}
	return i, i == whole, ok
}

func digits(b []byte, start int) (end int, found bool) {
	for end = start; end < len(b) && b[end]-'0' <= 9; {
		end++
	}
	return end, end > start
}
