package jsonlex

import (
	"bytes"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxDepth bounds the recursion of a scanner. It skips what is nested more deeply.
const MaxDepth = 64

// Scanner picks values out of JSON in one pass, without building them: decoding a prompt with
// encoding/json costs more than forwarding it. The scanner does not validate, which is the job of the
// provider. Each method consumes one value, and ignores a value of another type. After a syntax error,
// the scanner finds nothing more.
type Scanner struct {
	Data []byte
	// At is the position of the next value, and Depth the number of objects and arrays around that value.
	At, Depth int
}

// Peek returns the first byte of the next token, or 0 at the end.
func (s *Scanner) Peek() byte {
	if s.At = Space(s.Data, s.At); s.At == len(s.Data) {
		return 0
	}
	return s.Data[s.At]
}

// Take consumes the next token if that token is c.
func (s *Scanner) Take(c byte) (found bool) {
	s.At, found = Take(s.Data, s.At, c)
	return found
}

// Object calls member for each member, and skips the values that it does not consume.
func (s *Scanner) Object(member func(name []byte)) {
	s.sequence('{', '}', func() {
		name := s.Text()
		if !s.Take(':') {
			s.At = len(s.Data)
			return
		}
		s.Peek()
		start := s.At
		member(name)
		if s.At == start {
			s.Skip()
		}
	})
}

// Array calls element for each element, which it has to consume.
func (s *Scanner) Array(element func()) { s.sequence('[', ']', element) }

func (s *Scanner) sequence(first, last byte, item func()) {
	if s.Depth == MaxDepth || !s.Take(first) {
		s.Skip()
		return
	}
	s.Depth++
	for more := s.Peek() != last; more; more = s.Take(',') {
		item()
	}
	s.Depth--
	if !s.Take(last) {
		s.At = len(s.Data)
	}
}

// Skip returns a value of any type as it is written.
func (s *Scanner) Skip() []byte {
	start := Space(s.Data, s.At)
	s.At = Value(s.Data, start)
	return s.Data[start:s.At]
}

// Escaped returns what stands between the quotes of a string.
func (s *Scanner) Escaped() []byte {
	if value := s.Skip(); len(value) >= 2 && value[0] == '"' {
		return value[1 : len(value)-1]
	}
	return nil
}

// MaxText is the length up to which Text decodes a string. No name that clawd reads is longer.
const MaxText = 1 << 10

// Text returns a short string.
func (s *Scanner) Text() (content []byte) {
	if value := s.Skip(); len(value) <= MaxText+len(`""`) {
		content, _ = Unquote(value) // nil for another type
	}
	return content
}

// Count returns a number that is not negative, rounded down and limited to most.
func (s *Scanner) Count(most uint64) (uint64, bool) {
	value := s.Skip()
	if len(value) == 0 || len(value) > MaxText || value[0] < '0' || value[0] > '9' {
		return 0, false
	}
	n, err := strconv.ParseFloat(string(value), 64)
	if err != nil {
		return 0, false
	}
	return uint64(min(n, float64(most))), true
}

// DecodedLen returns the length of an escaped string in UTF-8.
func DecodedLen(escaped []byte) (n int) {
	for {
		i := bytes.IndexByte(escaped, '\\')
		if i < 0 || i+1 == len(escaped) {
			return n + len(escaped)
		}
		if escaped[i+1] != 'u' || i+6 > len(escaped) {
			n, escaped = n+i+1, escaped[i+2:]
			continue
		}
		var r rune
		for _, digit := range escaped[i+2 : i+6] {
			r = r<<4 | rune(digit&0xf+digit>>6*9)&0xf // letters of both cases have bit 6
		}
		size := utf8.RuneLen(r)
		if utf16.IsSurrogate(r) {
			size = utf8.UTFMax / 2
		}
		n, escaped = n+i+size, escaped[i+6:]
	}
}
