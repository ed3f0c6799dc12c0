package resp

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// errProtocol is the kind of error after which the connection cannot continue. The other errors of parse are api.ErrTooLarge.
var errProtocol = errors.New("Protocol error") //nolint:staticcheck // as Redis writes it

// bounds limit a command.
type bounds struct {
	args  int // number of arguments, with the name
	arg   int // bytes of an argument
	total int // bytes of the command
}

// parser remembers how far it has checked an incomplete command, so that its work is linear however the command is fragmented.
type parser struct {
	count int // arguments of the command
	left  int // arguments that have not arrived completely
	at    int // where the first of those begins
}

// parse appends the arguments of the first command in b to args. They point into b. size is the length of the command, 0 if it
// is incomplete: then need is the length that b must have at least before another attempt with the same command.
func (p *parser) parse(b []byte, args [][]byte, most *bounds) (list [][]byte, size, need int, err error) {
	if p.left > 0 {
		if _, size, need, err := p.parseRest(b, args, most); size == 0 {
			return args, 0, need, err
		}
		args = slices.Grow(args, p.count)
	}
	if len(b) > 0 && b[0] != '*' {
		return parseInline(b, args, most)
	}
	if len(b) > 1 && b[1] == '-' {
		return parseNull(b, args)
	}
	count, at, err := header(b, 0, '*', most.args)
	if err != nil || at == 0 {
		return args, 0, len(b) + 1, err
	}
	*p = parser{count: count, left: count, at: at}
	return p.parseRest(b, args, most)
}

// parseRest is parse for the arguments that are left.
func (p *parser) parseRest(b []byte, args [][]byte, most *bounds) (list [][]byte, size, need int, err error) {
	for ; p.left > 0; p.left-- {
		length, start, err := header(b, p.at, '$', most.arg)
		if err != nil || start == 0 {
			return args, 0, len(b) + 1, err
		}
		end := start + length
		if end+2 > most.total {
			return args, 0, 0, tooLarge("command", "is longer than %d bytes: divide it", most.total)
		}
		if end+2 > len(b) {
			return args, 0, end + 2, nil
		}
		if b[end] != '\r' || b[end+1] != '\n' {
			return args, 0, 0, fmt.Errorf("%w: an argument is longer than its length", errProtocol)
		}
		args = append(args, b[start:end])
		p.at = end + 2
	}
	return args, p.at, 0, nil
}

// parseNull skips the null array, as Redis does.
func parseNull(b []byte, args [][]byte) (list [][]byte, size, need int, err error) {
	null := []byte("*-1\r\n")
	switch {
	case bytes.HasPrefix(b, null):
		return args, len(null), 0, nil
	case bytes.HasPrefix(null, b):
		return args, 0, len(b) + 1, nil
	}
	return args, 0, 0, fmt.Errorf("%w: invalid length after '*'", errProtocol)
}

// maxArguments bounds the arguments of a command, with its name.
const maxArguments = 1 << 14

// maxInlineBytes bounds a command that is a line of words.
const maxInlineBytes = 4 << 10

// parseInline is parse for a line of words, which health checks and people send. A web page can make a browser send a request with
// commands in its body to this port. So a line that is no command, or that begins an HTTP request, ends the connection.
func parseInline(b []byte, args [][]byte, most *bounds) (list [][]byte, size, need int, err error) {
	line, _, complete := bytes.Cut(b[:min(len(b), maxInlineBytes)], []byte{'\n'})
	words := bytes.Fields(line)
	switch {
	case !complete && len(b) >= maxInlineBytes || len(words) > most.args:
		return args, 0, 0, fmt.Errorf("%w: the inline command is too long: send it as an array of strings", errProtocol)
	case bytes.ContainsFunc(line, func(r rune) bool { return r == '"' || r == '\'' || r < ' ' && r != '\t' && r != '\r' }):
		return args, 0, 0, fmt.Errorf("%w: an inline command cannot have quotes or binary data: send it as an array of strings", errProtocol)
	case !complete:
		return args, 0, len(b) + 1, nil
	case len(words) > 0 && (commands[string(bytes.ToUpper(words[0]))] == nil || bytes.HasPrefix(words[len(words)-1], []byte("HTTP/"))):
		return args, 0, 0, fmt.Errorf("%w: expected '*', got %q: send commands as arrays of strings", errProtocol, b[0])
	}
	return append(args, words...), len(line) + 1, 0, nil
}

// maxDigits bounds the numbers in headers.
const maxDigits = 9

// header reads the number after kind at position at, and returns the position after the line, 0 if it is incomplete.
func header(b []byte, at int, kind byte, most int) (n, next int, err error) {
	if at == len(b) {
		return 0, 0, nil
	}
	if b[at] != kind {
		return 0, 0, fmt.Errorf("%w: expected '%c', got %q: send commands as arrays of strings", errProtocol, kind, b[at])
	}
	first := at + 1
	for i := first; i < len(b); i++ {
		c := b[i]
		if c >= '0' && c <= '9' && i-first < maxDigits {
			n = 10*n + int(c-'0')
			continue
		}
		if c != '\r' || i == first {
			return 0, 0, fmt.Errorf("%w: invalid length after '%c'", errProtocol, kind)
		}
		if n > most && kind == '*' {
			return 0, 0, tooLarge("number of arguments", "is above %d: divide the command", most)
		}
		if n > most {
			return 0, 0, tooLarge("length of an argument", "is above %d bytes: compress the value, or divide it", most)
		}
		if i+1 == len(b) {
			return 0, 0, nil
		}
		if b[i+1] != '\n' {
			return 0, 0, fmt.Errorf("%w: invalid length after '%c'", errProtocol, kind)
		}
		return n, i + 2, nil
	}
	return 0, 0, nil
}
