package resp

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/readloop"
)

const (
	smallBuffer = 8 << 10  // of an idle connection
	pipeBuffer  = 64 << 10 // for clients that send many commands at a time; also the size at which replies are sent
	lastRead    = 10 * time.Millisecond
)

var (
	// full are the bounds of commands, greeting those before the client has authenticated.
	full     = bounds{args: maxArguments, arg: wire.MaxValueBytes, total: wire.MaxValueBytes + pipeBuffer}
	greeting = bounds{args: 16, arg: 1 << 10, total: smallBuffer}
)

// conn is a connection and its state.
type conn struct {
	net.Conn
	loop   readloop.Loop
	server *Server
	id     int64
	name   string // by CLIENT SETNAME
	origin access.Origin
	key    []byte // the API key of AUTH

	holder  atomic.Pointer[access.Caller] // the caller whose tenant has a place for the connection; the server reads this field
	endedAt time.Time                     // when the server found that its key has ended, under the server's lock
	census  *tenantCensus                 // of the holder
	payer   *access.Caller                // the caller whose tenant pays for a large buffer

	in      []byte // n bytes have arrived and are not answered yet
	n       int
	need    int // how many bytes the command that has begun needs at least
	parser  parser
	skipper skipper
	args    [][]byte
	out     reply
	unsent  replyMemory
	closes  bool // after the replies

	known   bool // the client has authenticated, or needs no key
	armed   bool // there is a read deadline
	timed   bool // the read deadline bounds the command that has begun
	writeBy readloop.Deadline
	ending  bool // the last read has begun

	now    time.Time      // when the present commands arrived
	caller *access.Caller // who sent them, see caller
	failed error          // why there is none
	delay  time.Duration  // by which to delay the replies: back-pressure
	counts [4]int         // by api.GatewayResult

	turn     access.Turn // of a large command
	tenant   string      // of the present command
	database string      // the suffix of the names in the selected database
	keys     []string    // of the present command

	tx        api.Transaction // nil outside a transaction
	step      step            // what the present transaction does
	enter     func(api.Transaction) error
	wrote     bool // the present command has changed the store
	unsaved   unsaved
	decisions decisions
	multi     multi

	running    *evaluation // nil outside a script
	evaluation evaluation  // its memory
	deadline   time.Time   // of the scripts of the present EXEC

	throttle throttle

	remote *remoteClient // on a deciding node: the client whose program runs

	forwarded forwarded // on an edge node
	firstHome string    // on an edge node: the process that has answered the first forwarded commands
	otherHome bool      // on a full node: the edge node has sent earlier commands of its connection to another process
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{
		Conn: nc, server: s, id: s.ids.Add(1), origin: api.OriginOf(nc.RemoteAddr()), out: reply{resp: 2},
		throttle: throttle{pipeline: s.Limiter.NewPipeline()},
	}
	c.enter = c.enterTransaction
	return c
}

// serve answers commands until the connection ends.
func (c *conn) serve() {
	c.in = make([]byte, smallBuffer)
	if caller, isAdmitted := c.server.Gateway.Recognise(nil, c.origin); isAdmitted && c.takePlace(caller) {
		c.known = true
	} else {
		c.armed = true
		_ = c.SetReadDeadline(time.Now().Add(c.server.FirstTimeout))
	}
	c.loop.Run(c.Conn, c)
}

// release returns the shares of the tenant when the connection has ended.
func (c *conn) release() {
	c.resize(0)
	c.releaseReplyMemory()
	c.endMulti()
	c.leavePlace()
}

// takePlace counts the connection for the tenant of a caller, if its share allows that.
func (c *conn) takePlace(caller *access.Caller) bool {
	if old := c.holder.Load(); caller != nil && (old == nil || old.Tenant != caller.Tenant) {
		if !c.server.connections.TakeAs(caller, 1) {
			return false
		}
		c.leavePlace()
	}
	c.holder.Store(caller)
	if c.census == nil {
		c.census = c.server.census.of(caller.TenantName())
		c.census.clients.Add(1)
		c.census.connections.Add(1)
	}
	return true
}

func (c *conn) leavePlace() {
	if c.census != nil {
		c.census.clients.Add(-1)
		c.census = nil
	}
	if old := c.holder.Swap(nil); old != nil {
		c.server.connections.Give(old.TenantName(), 1)
	}
}

// Buffer implements readloop.Handler.
func (c *conn) Buffer() []byte {
	if !c.makeRoom() {
		return nil
	}
	c.arm()
	if c.server.draining.Load() && !c.Retry() {
		return nil
	}
	return c.in[c.n:]
}

// Received implements readloop.Handler.
func (c *conn) Received(n int) bool {
	c.n += n
	c.now = c.server.Gateway.Now()
	c.caller = nil
	c.failed = nil
	c.answer()
	c.count()
	return c.send() && !c.closes
}

// Retry implements readloop.Handler. It prepares one more read after Stop, for commands that have arrived already.
func (c *conn) Retry() bool {
	if c.ending || !c.server.draining.Load() {
		return false
	}
	c.ending = true
	_ = c.SetReadDeadline(time.Now().Add(lastRead))
	return true
}

// arm sets the read deadline when a command has begun, and removes it when the connection is idle. A client has to authenticate
// within the first one.
func (c *conn) arm() {
	switch {
	case !c.known:
	case c.n == 0 && c.armed:
		c.armed = false
		_ = c.SetReadDeadline(time.Time{})
	case c.n > 0 && !c.timed:
		c.armed, c.timed = true, true
		_ = c.SetReadDeadline(time.Now().Add(c.server.RestTimeout))
	}
}

// makeRoom adapts the buffer to the command that has begun.
func (c *conn) makeRoom() bool {
	if c.n == 0 && len(c.in) > pipeBuffer {
		return c.resize(smallBuffer)
	}
	if c.need <= len(c.in) || c.resize(max(c.need, min(2*len(c.in), full.total))) {
		return true
	}
	if c.n == 0 { // no command has begun; see resume
		c.need = 0
		return true
	}
	c.refuseUnread(errBusyBuffers)
	return c.Received(0)
}

var errBusyBuffers = fmt.Errorf("%w: too many large commands are in progress: repeat the command", api.ErrUnavailable)

// resize replaces the buffer, unless the large ones of the tenant would exceed its share. 0 frees it.
func (c *conn) resize(size int) bool {
	if len(c.in) <= smallBuffer {
		c.payer = c.holder.Load()
	}
	more := beyondSmall(size) - beyondSmall(len(c.in))
	if more < 0 {
		c.server.buffers.Give(c.payer.TenantName(), -more)
	} else if more > 0 && !c.server.buffers.TakeAs(c.payer, more) {
		return false
	}
	c.server.large.Add(more)
	in := make([]byte, size)
	copy(in, c.in[:min(c.n, size)])
	c.in = in
	return true
}

func beyondSmall(size int) int64 { return int64(max(size-smallBuffer, 0)) }

// answer executes the complete commands that have arrived.
func (c *conn) answer() {
	if c.n < c.need {
		return
	}
	at, filled := 0, c.n == len(c.in)
	for at < c.n && !c.closes {
		size := c.answerFirst(c.in[at:c.n])
		if size == 0 {
			break
		}
		at += size
		if len(c.out.b) >= pipeBuffer && !c.send() {
			c.closes = true
		}
	}
	c.forward()
	c.decideQueued()
	c.awaitDisk()
	c.n = copy(c.in, c.in[at:c.n])
	c.timed = c.timed && at == 0
	// A client that sends many commands at a time gets a buffer for fewer reads, as long as most memory remains for large commands.
	if c.known && filled && at > 0 && len(c.in) < pipeBuffer && c.server.large.Load() < c.server.LargeBuffers/4 {
		c.resize(2 * len(c.in))
	}
	if cap(c.args) > greeting.args {
		c.args, c.keys = nil, nil
	}
}

// answerFirst executes the first command in b, or several equal ones, and returns their size. It returns 0 if the command is
// incomplete or malformed.
func (c *conn) answerFirst(b []byte) (size int) {
	if c.skipper.active {
		size, err := c.skipper.skip(b)
		if err != nil {
			c.failProtocol(err)
		}
		return size
	}
	if size := c.repeatThrottles(b); size > 0 {
		c.need = 0
		c.parser = parser{}
		return size
	}
	most := &full
	if !c.known {
		most = &greeting
	}
	var err error
	c.args, size, c.need, err = c.parser.parse(b, c.args[:0], most)
	switch {
	case err == nil && size > 0 && len(c.args) > 0:
		c.execute(c.args)
		c.caller.NoteWork(size + c.multi.bytes + len(c.out.b))
	case err == nil:
	case !c.known:
		c.failProtocol(fmt.Errorf("%w; send AUTH before longer commands", err))
	case errors.Is(err, api.ErrTooLarge):
		c.refuseUnread(&refusalError{err, unknownCommandRefusal, "above a size limit"}) // caches hide this error
		return c.answerFirst(b)
	default:
		c.failProtocol(err)
	}
	return size
}

// failProtocol ends the connection with an error, because it is unknown where the next command begins.
func (c *conn) failProtocol(err error) {
	c.forward()
	c.out.fail("ERR", err.Error())
	c.counts[api.GatewayRejected]++
	c.closes = true
}

// identify finds the sender of the present commands.
func (c *conn) identify() error {
	if c.caller == nil && c.failed == nil {
		c.caller, c.failed = c.server.Gateway.Identify(c.key, c.origin, c.now)
	}
	return c.failed
}

// admit authorises a command and returns the tenant of its sender.
func (c *conn) admit(needs access.Right) (tenant string, ok bool) {
	err := c.identify()
	if err == nil {
		c.tenant, err = c.server.Gateway.Admit(c.caller, needs, c.now)
	}
	if err != nil {
		c.refuse(err)
		return "", false
	}
	return c.tenant, true
}

// codedError is an error reply with its own code, about one command.
type codedError struct{ code, text string }

func (e *codedError) Error() string { return e.text }

// abortError is an error reply that ends the whole transaction. A script cannot catch it.
type abortError struct{ reply codedError }

func (e *abortError) Error() string { return e.reply.text }

// refuse replies to a command of the client with an error. After MULTI, the transaction then fails as a whole.
func (c *conn) refuse(err error) {
	c.became(c.fail(err))
	c.multi.refused = c.multi.refused || c.multi.open
}

// fail writes an error reply.
func (c *conn) fail(err error) api.GatewayResult {
	c.server.Refusals.note(c, err)
	if abort, ok := errors.AsType[*abortError](err); ok {
		err = &abort.reply
	}
	if coded, ok := errors.AsType[*codedError](err); ok {
		c.out.fail(coded.code, coded.text)
		return api.GatewayRejected
	}
	if quota, ok := errors.AsType[*api.QuotaError](err); ok {
		c.delay = max(c.delay, quota.Delay)
	}
	text, result := c.server.Gateway.Explain(c.server.ctx, err)
	c.out.fail(codeOf(err), text)
	return result
}

// became changes the result of a command, which execute has counted as answered.
func (c *conn) became(result api.GatewayResult) {
	c.counts[api.GatewayAnswered]--
	c.counts[result]++
}

// codeOf returns the code by which clients of Redis recognise the kind of an error.
func codeOf(err error) string {
	switch {
	case errors.Is(err, api.ErrOutcomeUnknown): // whatever its cause, because clients repeat a command after TRYAGAIN
		return "UNKNOWN"
	case errors.Is(err, api.ErrUnauthorized):
		return "NOAUTH"
	case errors.Is(err, api.ErrForbidden):
		return "NOPERM"
	case errors.Is(err, api.ErrUnavailable):
		return "TRYAGAIN"
	}
	return "ERR"
}

// count adds the commands that arrived together to the metrics.
func (c *conn) count() {
	total := 0
	for result, n := range c.counts {
		c.server.Gateway.Count(api.GatewayResult(result), n)
		total += n
	}
	if c.census != nil {
		c.census.commands.Add(int64(total))
	}
	c.counts = [4]int{}
}

// send writes the replies, after the disk and the delay that a quota demands.
func (c *conn) send() bool {
	c.turn.End()
	c.decideQueued()
	c.awaitDisk()
	if c.delay > 0 {
		select {
		case <-time.After(c.delay):
		case <-c.server.ctx.Done():
		}
		c.delay = 0
	}
	if len(c.out.b) == 0 {
		return true
	}
	if wait, due := c.writeBy.Renew(c.server.Gateway.Now(), c.server.WriteTimeout); due {
		_ = c.SetWriteDeadline(time.Now().Add(wait))
	}
	err := c.loop.Send(c.out.b)
	c.releaseReplyMemory()
	if c.out.b = c.out.b[:0]; cap(c.out.b) > pipeBuffer+smallBuffer {
		c.out.b = nil
	}
	return err == nil
}
