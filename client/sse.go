package client

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// maxEventBytes limits one line of an event stream. JSON can make a value of 1 MiB six times as
// long, and a set seven times.
const maxEventBytes = 16 << 20

var errEventTooLong = errors.New("an event in the stream is too long")

// sseEvent is one server-sent event.
type sseEvent struct {
	id    string
	name  string
	data  []byte
	retry time.Duration // 0 = not stated
	// isStale marks a heartbeat of a stale node, which has no other fields.
	isStale bool
}

// sseReader reads server-sent events as defined by the HTML standard: lines with fields, a
// blank line after each event, comments with a leading colon. It drops an event that is
// truncated by the end of the stream, because its ID must not count as received.
type sseReader struct {
	lines *bufio.Scanner
}

func newSSEReader(r io.Reader) *sseReader {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 4096), maxEventBytes)
	return &sseReader{lines}
}

// next returns the next event with data, a heartbeat of a stale node, or io.EOF.
func (s *sseReader) next() (sseEvent, error) {
	var (
		e    sseEvent
		data bool
	)
	for s.lines.Scan() {
		line := s.lines.Bytes()
		if len(line) == 0 {
			if data {
				return e, nil
			}
			e = sseEvent{id: e.id, retry: e.retry}
			continue
		}
		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "":
			if !data && string(value) == wire.HeartbeatStale {
				return sseEvent{isStale: true}, nil
			}
		case "id":
			e.id = string(value)
		case "event":
			e.name = string(value)
		case "data":
			if data {
				e.data = append(e.data, '\n')
			}
			e.data = append(e.data, value...)
			data = true
		case "retry":
			if ms, err := strconv.ParseInt(string(value), 10, 32); err == nil && ms >= 0 {
				e.retry = time.Duration(ms) * time.Millisecond
			}
		}
	}
	if err := s.lines.Err(); err != nil {
		if errors.Is(err, bufio.ErrTooLong) {
			err = errEventTooLong
		}
		return sseEvent{}, err
	}
	return sseEvent{}, io.EOF
}
