package holdstream

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"
)

const (
	// Path is the route of the stream.
	Path = "/v1/hold-stream"
	// Protocol is the WebSocket subprotocol. Its number is the version of the format.
	Protocol = "clawd.holds.1"
	// MaxCall bounds the line of a call, in bytes.
	MaxCall = 8 << 10

	// maxAnswer bounds the line of an answer, which lists all limits of an agent.
	maxAnswer = 1 << 20
	// keptBuffer is the largest write buffer that a connection keeps.
	keptBuffer = 64 << 10
	// linger is how long a line for which no caller waits may stay in the buffer, so that it shares a write with others.
	linger = 5 * time.Millisecond
)

// ErrTooLong is the only error of Receive after which the connection can still send.
var ErrTooLong = errors.New("a line is too long")

// Conn is either end of a stream. It buffers lines until a flush.
type Conn struct {
	socket  *websocket.Conn
	bytes   net.Conn // the messages of the socket, without their boundaries
	lines   *bufio.Scanner
	longest int // line that the other end may send

	writing sync.Mutex // locked during a flush
	spare   []byte     // the buffer of the last flush; guarded by writing

	mu        sync.Mutex
	unsent    []byte
	flusher   *time.Timer
	lingering bool  // flusher is set
	err       error // why the connection has ended

	done   chan struct{} // closed with err
	pinger sync.WaitGroup
}

// Accept starts the stream that a request asks for. After an error, it has answered the request.
//
// Receive flushes before it reads from the network. So the calls that arrive together get their answers in one write, and a
// client that accepts no answers cannot send further calls.
func Accept(w http.ResponseWriter, r *http.Request, heartbeat, patience time.Duration) (*Conn, error) {
	socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{Protocol}})
	if err != nil {
		return nil, err
	}
	c := newConn(socket, heartbeat, patience)
	c.readLines(flushingReader{c}, MaxCall)
	return c, nil
}

type flushingReader struct{ *Conn }

func (r flushingReader) Read(p []byte) (int, error) {
	r.Flush()
	return r.bytes.Read(p)
}

// newConn pings the other end at each heartbeat, so that proxies keep the connection open. It ends the connection if the pong
// takes longer than patience, which also bounds a write that blocks.
func newConn(socket *websocket.Conn, heartbeat, patience time.Duration) *Conn {
	c := &Conn{socket: socket, bytes: websocket.NetConn(context.Background(), socket, websocket.MessageText), done: make(chan struct{})}
	c.flusher = time.AfterFunc(time.Hour, c.flushLingering)
	c.flusher.Stop()
	c.pinger.Go(func() { c.ping(heartbeat, patience) })
	return c
}

func (c *Conn) readLines(r io.Reader, longest int) {
	c.lines, c.longest = bufio.NewScanner(r), longest
	c.lines.Buffer(make([]byte, MaxCall), longest)
	c.lines.Split(func(data []byte, _ bool) (int, []byte, error) {
		return bufio.ScanLines(data, false) // without a line that the end of the connection has truncated
	})
}

// Receive returns the next line, which is valid until the next call.
func (c *Conn) Receive() ([]byte, error) {
	switch {
	case c.lines.Scan():
		return c.lines.Bytes(), nil
	case errors.Is(c.lines.Err(), bufio.ErrTooLong):
		return nil, fmt.Errorf("%w: the limit is %d bytes", ErrTooLong, c.longest)
	case c.lines.Err() != nil:
		return nil, c.lines.Err()
	}
	return nil, io.EOF
}

// Answer adds a line to the buffer. It returns false if the connection has ended.
func (c *Conn) Answer(a *Answer) bool { return c.buffer(a.appendTo) }

func (c *Conn) buffer(appendLine func([]byte) []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.unsent = appendLine(c.unsent)
	}
	return c.err == nil
}

// Flush writes the buffered lines. An error aborts the connection.
func (c *Conn) Flush() {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	batch := c.unsent
	c.unsent = c.spare[:0]
	c.mu.Unlock()
	if len(batch) > 0 {
		if _, err := c.bytes.Write(batch); err != nil {
			c.Abort(err)
		}
	}
	c.spare = batch
	if cap(batch) > keptBuffer {
		c.spare = nil
	}
}

// FlushSoon has the buffered lines written in the background.
func (c *Conn) FlushSoon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.lingering && c.err == nil {
		c.lingering = true
		c.flusher.Reset(linger)
	}
}

// flushLingering stays the only one of its kind while a write blocks.
func (c *Conn) flushLingering() {
	c.Flush()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lingering = len(c.unsent) > 0 && c.err == nil; c.lingering {
		c.flusher.Reset(linger)
	}
}

func (c *Conn) ping(heartbeat, patience time.Duration) {
	ticker := time.NewTicker(heartbeat)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-c.done:
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		if err := c.socket.Ping(ctx); err != nil {
			c.Abort(err)
		}
		cancel()
	}
}

// Abort ends the connection at once. Buffered lines are lost.
func (c *Conn) Abort(cause error) {
	c.end(cause)
	_ = c.socket.CloseNow() // fails if it is closed already
}

func (c *Conn) end(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = cause
		c.flusher.Stop()
		close(c.done)
	}
}

// Close flushes, reports the cause to the other end, and releases the connection. Call it also after Abort.
func (c *Conn) Close(cause error) {
	c.Flush()
	c.end(cause)
	const longestReason = 123 // RFC 6455
	reason := cause.Error()
	reason = strings.ToValidUTF8(reason[:min(len(reason), longestReason)], "")
	_ = c.socket.Close(websocket.StatusTryAgainLater, reason) // the other end may be gone
	_ = c.bytes.Close()                                       // stops its timers
	c.pinger.Wait()
}
