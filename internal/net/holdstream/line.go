package holdstream

import (
	"bytes"
	"errors"
	"net/url"
	"strconv"
)

// The operations.
const (
	Open = "open" // the name is an agent, the body a wire.HoldRequest
	End  = "end"  // the name is the ID of a hold, the body a final wire.SettleRequest
	// OpenOnce is followed by an idempotency key. A request of the REST API with the same key and body repeats the call.
	OpenOnce = "open:"
)

// The errors of lines. The connection cannot continue after one, because nothing says which call it is about.
var (
	errCall   = errors.New("invalid line: send NUMBER OPERATION NAME JSON")
	errAnswer = errors.New("invalid line: want NUMBER STATUS JSON")
)

// Call is a line of the client. Body has no line break.
type Call struct {
	Number    uint64
	Operation string
	Name      string
	Body      []byte
}

// Answer is a line of the node. Body has no line break, and may be empty.
type Answer struct {
	Number uint64
	Status int
	Body   []byte
}

func (c *Call) appendTo(b []byte) []byte {
	b = strconv.AppendUint(b, c.Number, 10)
	b = append(append(b, ' '), c.Operation...)
	b = append(append(b, ' '), url.PathEscape(c.Name)...)
	b = append(append(b, ' '), c.Body...)
	return append(b, '\n')
}

func (a *Answer) appendTo(b []byte) []byte {
	b = strconv.AppendUint(b, a.Number, 10)
	b = strconv.AppendInt(append(b, ' '), int64(a.Status), 10)
	if len(a.Body) > 0 {
		b = append(append(b, ' '), a.Body...)
	}
	return append(b, '\n')
}

// ParseCall reads a line without its line break. The body points into it.
func ParseCall(line []byte) (c Call, err error) {
	number, line := field(line)
	operation, line := field(line)
	name, body := field(line)
	if c.Number, err = strconv.ParseUint(string(number), 10, 64); err != nil {
		return c, errCall
	}
	if c.Name, err = url.PathUnescape(string(name)); err != nil {
		return c, errCall
	}
	c.Operation, c.Body = string(operation), body
	return c, nil
}

// parseAnswer reads a line without its line break. The body points into it.
func parseAnswer(line []byte) (a Answer, err error) {
	number, line := field(line)
	status, body := field(line)
	if a.Number, err = strconv.ParseUint(string(number), 10, 64); err != nil {
		return a, errAnswer
	}
	if a.Status, err = strconv.Atoi(string(status)); err != nil {
		return a, errAnswer
	}
	a.Body = body
	return a, nil
}

// field divides a line at its first space.
func field(line []byte) (first, rest []byte) {
	first, rest, _ = bytes.Cut(line, []byte{' '})
	return first, rest
}
