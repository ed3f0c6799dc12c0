package resp

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// An edge node answers the commands about the connection, and each CL.THROTTLE that it can decide. It sends all others to its home: those
// that have arrived together in one request, whose body has the commands and whose response has the replies. The home keeps nothing
// between requests, so the header has the state of the connection, and a transaction leaves at EXEC as a whole.
const (
	fieldKey      = "X-Clawd-Redis-Key"      // hex
	fieldDatabase = "X-Clawd-Redis-Database" // hex
	fieldProtocol = "X-Clawd-Redis-Protocol"
	fieldProcess  = "X-Clawd-Redis-Process"  // in a response: names the process of the home; in a request: the first that has answered
	fieldComplete = "X-Clawd-Redis-Complete" // a trailer: every command has its reply
)

var errHomeRefuses = fmt.Errorf("%w: the full node behind this edge node is busy, or must be upgraded", api.ErrUnavailable)

// forwarded are the commands of a connection that wait to be sent to the home.
type forwarded struct {
	commands reply
	replies  int  // how many replies the client expects
	queued   int  // replies before those, of one line each, which the client has already
	buckets  bool // a command may read or change a bucket of CL.THROTTLE
}

func (f *forwarded) add(cmd *command, args ...[]byte) {
	f.commands.array(len(args))
	for _, arg := range args {
		f.commands.bulk(arg)
	}
	f.buckets = f.buckets || cmd.keys >= oneLimited
}

// leaveToHome queues a command for the store, and reports true. Before any other command, it gets the replies to the queued ones.
func (c *conn) leaveToHome(cmd *command, args [][]byte) bool {
	if cmd == nil || cmd.needs != access.Read && cmd.needs != access.Store || !c.known || c.multi.open {
		c.forward()
		return c.closes
	}
	c.forwardLater(cmd, args)
	return true
}

func (c *conn) forwardLater(cmd *command, args [][]byte) {
	c.forwarded.add(cmd, args...)
	c.forwarded.replies++
}

// forwardTransaction answers EXEC.
func (c *conn) forwardTransaction() {
	f := &c.forwarded
	f.add(commands["MULTI"], []byte("MULTI"))
	for _, q := range c.multi.commands {
		f.add(q.cmd, q.args...)
	}
	f.queued = 1 + len(c.multi.commands)
	c.forwardLater(commands["EXEC"], [][]byte{[]byte("EXEC")})
	c.forward()
}

// forward sends the queued commands to the home, and passes its replies on. If it is unknown whether the home has executed them, the
// connection ends, as one to the home would.
func (c *conn) forward() {
	if c.forwarded.replies == 0 {
		return
	}
	f, s := c.forwarded, c.server
	c.forwarded = forwarded{}
	if f.buckets && s.throttled.Load() {
		s.Edge.Sync(s.ctx)       // the home sees what this node has admitted
		defer s.Edge.Sync(s.ctx) // and the next decision here follows a change
	}
	switch err := c.askHome(&f); {
	case errors.Is(err, api.ErrUnavailable):
		for range f.replies {
			c.became(c.fail(err))
		}
	case err != nil:
		s.Logger.Debug("a full node has not answered the commands of a client", "listener", "redis", "error", err)
		c.closes = true
	}
}

// askHome returns an error of kind api.ErrUnavailable if the home has executed nothing.
func (c *conn) askHome(f *forwarded) error {
	r, err := http.NewRequestWithContext(c.server.ctx, http.MethodPost, "/", bytes.NewReader(f.commands.b))
	if err != nil {
		return err
	}
	r.Header = http.Header{
		fieldKey: {hex.EncodeToString(c.key)}, fieldDatabase: {hex.EncodeToString([]byte(c.database))},
		fieldProtocol: {strconv.Itoa(c.out.resp)}, fieldProcess: {c.firstHome},
	}
	c.server.Edge.Mark(r.Header, api.ListenerRedis, c.RemoteAddr().String())
	resp, err := c.server.Edge.Transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return errHomeRefuses
	}
	if c.firstHome == "" {
		c.firstHome = resp.Header.Get(fieldProcess)
	}
	replies := bufio.NewReader(resp.Body)
	for range f.queued { // if one of them is an error, so is the reply to EXEC
		if _, err := replies.ReadString('\n'); err != nil {
			return err
		}
	}
	if _, err = replies.WriteTo(replyWriter{c}); err == nil && resp.Trailer.Get(fieldComplete) == "" {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// replyWriter adds to the output of a connection, and sends it when it is large.
type replyWriter struct{ *conn }

func (w replyWriter) Write(p []byte) (int, error) {
	if w.out.b = append(w.out.b, p...); len(w.out.b) >= pipeBuffer && !w.send() {
		return 0, net.ErrClosed
	}
	return len(p), nil
}

// FromEdges returns the handler of a full node for the commands that edge nodes forward. They run until ctx ends, but a WAIT ends
// when stopping is closed.
func FromEdges(ctx context.Context, stopping <-chan struct{}, o Options) http.Handler {
	s, process := newServer(ctx, o), rand.Text()
	s.stopping = stopping
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request := &requestConn{w: w, r: r}
		c := newConn(s, request)
		defer c.release()
		if err := c.resume(r); err != nil {
			api.Refuse(w, err)
			return
		}
		earlier := r.Header.Get(fieldProcess)
		c.otherHome = earlier != "" && earlier != process
		w.Header().Set(fieldProcess, process)
		_ = request.SetWriteDeadline(time.Now().Add(maxWait + o.WriteTimeout))
		c.loop.Run(request, c)
		if request.ended && c.n == 0 {
			w.Header().Set(http.TrailerPrefix+fieldComplete, "true")
		}
	})
}

// resume gives a connection the state that it has at the edge node.
func (c *conn) resume(r *http.Request) error {
	key, keyErr := hex.DecodeString(r.Header.Get(fieldKey))
	database, databaseErr := hex.DecodeString(r.Header.Get(fieldDatabase))
	protocol, protocolErr := strconv.Atoi(r.Header.Get(fieldProtocol))
	if err := errors.Join(keyErr, databaseErr, protocolErr); err != nil {
		return errors.Join(api.ErrInvalid, err)
	}
	c.key = key
	c.database = string(database)
	c.out.resp = protocol
	c.known = true
	// Unread bytes of a request hold up the other requests of its tunnel, so the first command waits for as many as fit.
	c.in, c.need = make([]byte, smallBuffer), int(min(r.ContentLength, int64(full.total)))
	// With a key that has ended, each command gets the error.
	if caller, isAdmitted := c.server.Gateway.Recognise(key, c.origin); isAdmitted && !c.takePlace(caller) {
		return errHomeRefuses
	}
	return nil
}

// requestConn is a forwarded request as a connection. It has only the methods that a conn calls while it answers.
type requestConn struct {
	net.Conn
	w     http.ResponseWriter
	r     *http.Request
	ended bool // all commands were read and answered
}

func (c *requestConn) Read(p []byte) (int, error) {
	n, err := c.r.Body.Read(p)
	c.ended = n == 0 && errors.Is(err, io.EOF)
	return n, err
}

func (c *requestConn) Write(p []byte) (int, error) { return c.w.Write(p) }

func (c *requestConn) RemoteAddr() net.Addr {
	if a, ok := access.ParseOtherUserAddr(c.r.RemoteAddr); ok {
		return a
	}
	client, _ := netip.ParseAddrPort(c.r.RemoteAddr) // an invalid address is not local
	return net.TCPAddrFromAddrPort(client)
}

// SetReadDeadline leaves the deadline of the body as it is.
func (*requestConn) SetReadDeadline(time.Time) error { return nil }

func (c *requestConn) SetWriteDeadline(t time.Time) error {
	return http.NewResponseController(c.w).SetWriteDeadline(t)
}
