package fastpath

import (
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/net/readloop"
)

// conn is a connection while the fast path has it.
type conn struct {
	net.Conn
	loop      readloop.Loop
	server    *Server
	b         *buffer
	req       Request
	idle      atomic.Bool       // waiting for a request: may be closed at any time
	now       time.Time         // the last look at Options.Now
	readBy    readloop.Deadline // of an idle connection
	writeBy   readloop.Deadline // of the responses
	stage     stage             // what the current read deadline bounds
	body      bool              // the head of the request that has begun is complete
	greeted   bool              // it has sent something
	blank     int               // bytes of empty lines since the last request
	result    outcome           // of the last bytes
	rechecked bool              // after Close, for bytes that had arrived before it
	large     int64             // size of its buffer, if the server counts it as a large one
	delay     time.Duration     // how long to hold back the responses in the buffer
}

// stage is what a read deadline bounds.
type stage int

const (
	unset stage = iota
	idling
	sendingHead
	sendingBody
)

// outcome is how the connection goes on.
type outcome int

const (
	proceed outcome = iota // with its next bytes
	ended
	general // as one of net/http's
)

// wake ends the connection if it is idle. Called with the server's lock held.
func (c *conn) wake() {
	if c.idle.Load() {
		_ = c.SetReadDeadline(time.Unix(1, 0))
	}
}

// lastRead is how long the last read of a connection may take. Bytes that are there are read at once.
const lastRead = 10 * time.Millisecond

// Retry implements readloop.Handler. After Close, a connection reads once more: on a busy machine an idle connection can have a
// request that was not read yet.
func (c *conn) Retry() bool {
	if c.rechecked || !c.server.draining.Load() {
		return false
	}
	c.rechecked, c.stage = true, unset // the deadline that woke it is not the one that arm has set
	_ = c.SetReadDeadline(time.Now().Add(lastRead))
	return true
}

// run serves the connection until it ends or a request needs net/http. read are the bytes with which it
// has returned from there. If the connection goes on, run calls lend with the bytes that are not answered.
func (c *conn) run(read []byte, lend func(unread []byte)) {
	c.b = newBuffer(0)
	handed := false
	defer func() {
		if p := recover(); p != nil {
			c.server.recovered(p)
		}
		if !handed {
			_ = c.Conn.Close()
		}
		c.server.end(c)
		c.server.large.Add(-c.large)
		c.b.release()
	}()
	c.now = c.server.opts.Now()
	c.req.Remote = c.RemoteAddr()
	left := c.loop.Resume(c.Conn, c, read)
	if c.result != general {
		return
	}
	handed = true
	_ = c.SetDeadline(time.Time{})
	if left > 0 { // The buffer holds a part of read, which need not be copied again for each of many pipelined requests.
		lend(read[len(read)-left-c.b.n:])
		return
	}
	lend(slices.Clone(c.b.in[:c.b.n]))
}

// await prepares to wait for the rest of the request that has begun, or for the
// next one. It is false when there is nothing to wait for.
func (c *conn) await() bool {
	c.b = c.b.shrunk()
	c.note()
	c.arm()
	c.idle.Store(c.b.n == 0)
	return !c.server.draining.Load() || c.b.n > 0 // Close has looked for idle connections already
}

// Buffer implements readloop.Handler. If all large buffers of the server are in use, net/http reads the body, and only from a
// caller that may send one.
func (c *conn) Buffer() []byte {
	if !c.await() && !c.Retry() {
		return nil
	}
	if c.b.n == len(c.b.in) {
		if !c.server.mayGrow(c.b) {
			c.result = general
			return nil
		}
		c.b = c.b.grown() // parse takes no request longer than the largest buffer
		c.note()
	}
	return c.b.in[c.b.n:]
}

// note reports to the server how large the connection's buffer is now.
func (c *conn) note() {
	size := int64(0)
	if c.b.size >= firstLarge {
		size = int64(len(c.b.in))
	}
	if size != c.large {
		c.server.large.Add(size - c.large)
		c.large = size
	}
}

// Received implements readloop.Handler. It answers the complete requests in the buffer, after their back-pressure delay.
func (c *conn) Received(n int) bool {
	c.idle.Store(false)
	c.greeted = true
	c.b.n += n
	c.now = c.server.opts.Now()
	c.result = c.answerAll()
	if c.delay > 0 {
		c.holdBack(c.delay)
		c.delay = 0
	}
	if len(c.b.out) > 0 && !c.send() {
		c.result = ended
	}
	return c.result == proceed
}

// holdBack waits, unless the server stops. A client that sends many requests before it reads waits once for all of them.
func (c *conn) holdBack(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.server.closing:
	}
	c.now = c.server.opts.Now()
}

func (c *conn) answerAll() outcome {
	b := c.b
	start := 0
	for {
		start += c.skipBlank(b.in[start:b.n])
		if start == b.n {
			break
		}
		size, result := c.server.parser.parse(b.in[start:b.n], &c.req)
		if result == whole && c.handle() {
			start += size
			c.blank = 0
			continue
		}
		if start > 0 && c.stage != idling {
			c.stage = unset // the deadline was that of an earlier request
		}
		b.consume(start)
		c.body = result == headed
		if result == partial || result == headed {
			return proceed
		}
		return general
	}
	b.n = 0
	if c.server.draining.Load() {
		return ended
	}
	return proceed
}

// maxBlank is how many bytes of empty lines may stand before a request. The
// bound is that of net/http, and keeps them from holding a connection open.
const maxBlank = 4

// skipBlank returns the length of the empty lines at the beginning of b, which
// RFC 9112 (section 2.2) has a server ignore: old clients send one after a body.
func (c *conn) skipBlank(b []byte) int {
	n := 0
	for n < len(b) && c.blank < maxBlank && isLineEnd(b[n]) {
		n++
		c.blank++
	}
	return n
}

func isLineEnd(c byte) bool { return c == '\r' || c == '\n' }

// handle has the request answered by the Handler, unless it is for net/http.
func (c *conn) handle() bool {
	c.req.Began, c.req.Done, c.req.Delay, c.req.Closing = c.now, time.Time{}, 0, c.server.draining.Load()
	out, ok := c.server.opts.Handler.Answer(c.server.ctx, &c.req, c.b.out)
	if !ok {
		return false
	}
	c.b.out = out
	c.delay = max(c.delay, c.req.Delay)
	if c.now = c.req.Done; c.now.IsZero() {
		c.now = c.server.opts.Now()
	}
	return true
}

// send writes the responses, within WriteTimeout.
func (c *conn) send() bool {
	if wait, due := c.writeBy.Renew(c.now, c.server.opts.WriteTimeout); due {
		_ = c.SetWriteDeadline(time.Now().Add(wait))
	}
	err := c.loop.Send(c.b.out)
	c.b.out = c.b.out[:0]
	return err == nil
}

// arm sets the read deadline. It is fixed for a request that has begun, so that trickling bytes do not extend it, and coarse for
// an idle connection, so that not every request pays for setting it.
func (c *conn) arm() {
	o := &c.server.opts
	stage, timeout := sendingHead, o.HeadTimeout
	switch {
	case c.b.n == 0 && c.greeted:
		if c.stage != idling {
			c.stage = idling
			c.readBy = readloop.Deadline{}
		}
		if wait, due := c.readBy.Renew(c.now, o.IdleTimeout); due {
			_ = c.SetReadDeadline(time.Now().Add(wait))
		}
		return
	case c.body:
		stage, timeout = sendingBody, o.BodyTimeout
	}
	if c.stage != stage {
		c.stage = stage
		_ = c.SetReadDeadline(time.Now().Add(timeout))
	}
}

// lend passes the connection to net/http, with the bytes that were read and not answered.
func (c *conn) lend(unread []byte) {
	c.server.handOver(&loan{Conn: c.Conn, server: c.server, unread: unread})
}
