// Package readloop accepts connections, and reads their requests with one system call each.
//
// net.Conn.Read reads before it waits. For a client that waits for each response, that first read returns nothing, and takes a
// tenth of the CPU time of a decision. On Linux, Run reads a plain socket only when it has data.
package readloop

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"
)

// Handler receives the bytes of one connection. Its methods may call Send and set deadlines.
type Handler interface {
	// Buffer returns the space for the next bytes, or nil to end the loop.
	Buffer() []byte
	// Received reports that n > 0 bytes are in that space. It returns false to end the loop.
	Received(n int) bool
	// Retry reports whether to read again after an error, such as a deadline that has passed.
	Retry() bool
}

// Loop serves one connection. Only the goroutine that calls Run may use it.
type Loop struct {
	conn   net.Conn
	socket *socket // while Run serves a plain socket
}

// Run reads from c until the handler ends the loop or the connection ends.
func (l *Loop) Run(c net.Conn, h Handler) {
	l.conn = c
	if !l.runSocket(h) {
		runPlain(c, h)
	}
}

// Resume is Run for a connection from which some bytes were read already. The handler gets them first. If it ends the loop before
// it has all of them, Resume returns how many are left.
func (l *Loop) Resume(c net.Conn, h Handler, read []byte) (left int) {
	l.conn = c
	for len(read) > 0 {
		n := copy(h.Buffer(), read)
		read = read[n:]
		if n == 0 || !h.Received(n) {
			return len(read)
		}
	}
	l.Run(c, h)
	return 0
}

// Send writes p from within a method of the handler. The write deadline applies if the connection does not accept p at once.
func (l *Loop) Send(p []byte) error {
	if l.socket != nil {
		if p = p[l.socket.send(p):]; len(p) == 0 {
			return nil
		}
	}
	_, err := l.conn.Write(p)
	return err
}

func runPlain(c net.Conn, h Handler) {
	for space := h.Buffer(); space != nil; space = h.Buffer() {
		n, err := c.Read(space)
		for n == 0 && err != nil && h.Retry() {
			n, err = c.Read(space)
		}
		if n == 0 || !h.Received(n) {
			return
		}
	}
}

// Accept passes each connection of l to start, and returns the first permanent error, such as net.ErrClosed. After a
// temporary error, such as a lack of file descriptors, it backs off as net/http does. The end of ctx ends that wait.
func Accept(ctx context.Context, l net.Listener, log *slog.Logger, start func(net.Conn)) error {
	var delay time.Duration
	for {
		c, err := l.Accept()
		if err == nil {
			delay = 0
			start(c)
			continue
		}
		var temporary interface{ Temporary() bool }
		if !errors.As(err, &temporary) || !temporary.Temporary() {
			return err
		}
		delay = min(max(2*delay, 5*time.Millisecond), time.Second)
		log.Warn("accept failed, trying again", "error", err, "in", delay)
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return err
		}
	}
}

// DirectListener passes the connections of a listener through Direct.
type DirectListener struct{ net.Listener }

// Accept implements net.Listener.
func (l DirectListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Direct(c), nil
}
