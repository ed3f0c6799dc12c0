package holdstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
)

const (
	// heartbeat is shorter than the idle timeouts of load balancers, which start at 30 s.
	heartbeat = 15 * time.Second
	// maxPending bounds the calls without an answer, and so the memory of a client.
	maxPending = 10_000
)

var (
	// ErrNoAnswer reports that the stream has ended before the answer, or could not take the call. If the node has ended it
	// for a shutdown, the call had no effect.
	ErrNoAnswer = errors.New("the hold stream has no answer")

	errClosed = errors.New("the client has closed the stream")
)

// Client is the end of a stream that calls.
type Client struct {
	conn    *Conn
	done    chan struct{}
	callers atomic.Int64 // in Do

	mu      sync.Mutex
	last    uint64
	pending map[uint64]func(Answer, error) // by number; nil when the stream has ended
}

// Dial opens a stream to the node at baseURL. The node has the time of patience for that, and for answering each ping.
func Dial(ctx context.Context, baseURL string, client *http.Client, header http.Header, patience time.Duration) (*Client, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	//nolint:bodyclose // the socket is the body
	socket, _, err := websocket.Dial(ctx, baseURL+Path, &websocket.DialOptions{
		HTTPClient: client, HTTPHeader: header, Subprotocols: []string{Protocol},
	})
	if err != nil {
		return nil, err
	}
	c := &Client{conn: newConn(socket, heartbeat, patience), done: make(chan struct{}), pending: make(map[uint64]func(Answer, error))}
	c.conn.readLines(yieldingReader{c.conn.bytes}, maxAnswer)
	go c.readLoop()
	return c, nil
}

// yieldingReader lets the callers that have just got their answers run before the next system call.
type yieldingReader struct{ io.Reader }

func (r yieldingReader) Read(p []byte) (int, error) {
	runtime.Gosched()
	return r.Reader.Read(p)
}

// Send makes a call without waiting. If it returns true, the client later calls answered once, with the answer or ErrNoAnswer.
// answered must not block, and must not keep the body. The call reaches the node before any later one.
func (c *Client) Send(call Call, answered func(Answer, error)) bool {
	defer c.conn.FlushSoon()
	return c.buffer(call, answered)
}

func (c *Client) buffer(call Call, answered func(Answer, error)) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil || len(c.pending) >= maxPending {
		return false
	}
	c.last++
	call.Number = c.last
	if !c.conn.buffer(call.appendTo) {
		return false
	}
	c.pending[call.Number] = answered
	return true
}

// Do makes a call and waits for its answer. After the timeout it aborts the stream, so that the node cancels a hold that it
// grants later.
func (c *Client) Do(call Call, timeout time.Duration) (answer Answer, err error) {
	arrived := make(chan struct{})
	if !c.buffer(call, func(a Answer, failed error) {
		a.Body = bytes.Clone(a.Body)
		answer, err = a, failed
		close(arrived)
	}) {
		return Answer{}, ErrNoAnswer
	}
	defer time.AfterFunc(timeout, func() { c.conn.Abort(os.ErrDeadlineExceeded) }).Stop()
	if c.callers.Add(1) > 1 {
		runtime.Gosched() // under load, other goroutines add their calls to this write
	}
	defer c.callers.Add(-1)
	c.conn.Flush()
	<-arrived
	return answer, err
}

func (c *Client) readLoop() {
	defer close(c.done)
	cause := c.dispatch()
	c.conn.Abort(cause)
	c.conn.Close(cause)
	c.mu.Lock()
	unanswered := c.pending
	c.pending = nil
	c.mu.Unlock()
	err := fmt.Errorf("%w: %w", ErrNoAnswer, c.Err())
	for _, answered := range unanswered {
		answered(Answer{}, err)
	}
}

// dispatch passes answers to their callers until the stream ends, and returns the cause.
func (c *Client) dispatch() error {
	for {
		line, err := c.conn.Receive()
		if err != nil {
			return err
		}
		a, err := parseAnswer(line)
		if err != nil {
			return err
		}
		c.mu.Lock()
		answered := c.pending[a.Number]
		delete(c.pending, a.Number)
		c.mu.Unlock()
		if answered == nil {
			return fmt.Errorf("an answer to the unknown call %d", a.Number)
		}
		answered(a, nil)
	}
}

// Done is closed when the stream has ended and all calls have their results.
func (c *Client) Done() <-chan struct{} { return c.done }

// Err returns why the stream has ended, or nil.
func (c *Client) Err() error {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	return c.conn.err
}

// Close ends the stream. Calls without an answer get ErrNoAnswer.
func (c *Client) Close() {
	c.conn.Abort(errClosed)
	<-c.done
}
