package fastpath

import (
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

// loan is a connection while net/http has it. net/http gets the bytes of one request at a time, so that its buffer is empty after
// the response. If the next request may be one for the fast path, the fast path runs within the Read with which net/http awaits that
// request, until another request needs net/http. A new goroutine for each change would spend a fifth of the time on growing its stack.
type loan struct {
	net.Conn
	server *Server

	// net/http reads with one goroutine at a time.
	unread  []byte // read from the connection, and not yet passed to net/http as part of a request
	request framing
	peeked  bool // net/http has the first byte of unread, too

	answered atomic.Bool // net/http has finished a request, and has not read since
	returns  atomic.Bool // Close gives the connection to a goroutine of the Server
	isFast   atomic.Bool // the fast path has the connection, and closes it after its last response
	closed   atomic.Bool
}

// ConnState is for the field of that name of the http.Server behind a Server. Without it, no connection returns to the fast path.
func ConnState(c net.Conn, state http.ConnState) {
	if l, ok := c.(*loan); ok && state == http.StateIdle {
		l.answered.Store(true)
	}
}

// Read implements net.Conn.
func (l *loan) Read(p []byte) (int, error) {
	if l.returns.Load() {
		return 0, io.EOF
	}
	if l.answered.Swap(false) && l.request.part == afterEnd {
		if err := l.awaitNext(p); err != nil {
			return 0, err
		}
	}
	if l.request.part == afterEnd {
		if len(p) == 1 && !l.peeked {
			return l.peek(p)
		}
		l.begin(framing{part: unframed}) // an upgraded connection
	}
	if len(l.unread) > 0 {
		n := l.request.take(p[:copy(p, l.unread)])
		l.unread = l.unread[n:]
		if len(l.unread) == 0 {
			l.unread = nil
		}
		return n, nil
	}
	read, err := l.Conn.Read(p)
	n := l.request.take(p[:read])
	if n < read {
		l.unread = slices.Clone(p[n:read])
		return n, nil // the next read of the connection repeats an error
	}
	return n, err
}

// peek serves the read of one byte with which net/http notices, while a handler runs, that the client disconnects. One byte is no
// request, so net/http cannot begin another one with it.
func (l *loan) peek(p []byte) (int, error) {
	if err := l.fill(1, p); err != nil {
		return 0, err
	}
	l.peeked = true
	return copy(p, l.unread), nil
}

// awaitNext waits for the beginning of the next request for net/http, with space as a buffer. It returns io.EOF if there is none.
func (l *loan) awaitNext(space []byte) error {
	if err := l.fill(2, space); err != nil { // more than net/http has peeked at
		return err
	}
	var req Request
	if _, result := l.server.parser.parse(l.unread, &req); result == foreign && !isLineEnd(l.unread[0]) {
		l.begin(framing{})
		return nil
	}
	if l.peeked { // net/http would take that byte for the beginning of a later request
		l.returns.Store(true)
		return io.EOF
	}
	return l.serveFast()
}

// serveFast runs the fast path until a request needs net/http.
func (l *loan) serveFast() error {
	read := l.unread
	l.unread = nil
	l.isFast.Store(true)
	if c := l.server.take(l.Conn); c != nil {
		c.run(read, func(unread []byte) {
			l.unread = unread
			l.isFast.Store(false)
		})
	}
	if l.isFast.Load() {
		return io.EOF // The fast path has closed the connection.
	}
	if l.closed.Load() {
		_ = l.Conn.Close()
		return io.EOF
	}
	l.begin(framing{})
	// The deadline that net/http has set for this wait is gone, and the client may stall after one byte.
	return l.SetReadDeadline(time.Now().Add(l.server.opts.HeadTimeout))
}

// fill reads until unread has n bytes, with space as a buffer.
func (l *loan) fill(n int, space []byte) error {
	for len(l.unread) < n {
		read, err := l.Conn.Read(space)
		if read == 0 && err != nil {
			return err
		}
		l.unread = append(l.unread, space[:read]...)
	}
	return nil
}

// begin continues with what follows a request.
func (l *loan) begin(next framing) {
	l.request = next
	if l.peeked {
		l.request.take(l.unread[:1])
		l.unread = l.unread[1:]
		l.peeked = false
	}
}

// Close implements net.Conn. net/http may call it twice when it shuts down.
func (l *loan) Close() error {
	if l.closed.Swap(true) || l.isFast.Load() {
		return nil
	}
	if !l.returns.Load() {
		return l.Conn.Close()
	}
	l.server.serve(l.Conn, l.unread)
	return nil
}

// CloseWrite ends this side's half, so that the client reads the last response although it continues to send.
func (l *loan) CloseWrite() error {
	if half, ok := l.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
