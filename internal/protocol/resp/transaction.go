package resp

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

const (
	// maxQueuedBytes bounds the commands between MULTI and EXEC, each counted with queuedOverhead per argument.
	maxQueuedBytes = 8 << 20
	queuedOverhead = 64
	// maxReplyBytes bounds the reply to a transaction, which waits in memory until the transaction is on disk.
	maxReplyBytes = 4 << 20
)

var (
	errLongReply       = tooLarge("reply", "is longer than %d MiB: read fewer values at a time", maxReplyBytes>>20)
	errLongTransaction = tooLarge("transaction", "is longer than %d MiB: divide it", maxQueuedBytes>>20)
	errBusyQueues      = fmt.Errorf("%w: too many large transactions are in progress (max-held-bytes): repeat the transaction, or divide it",
		api.ErrUnavailable)
)

func tooLarge(field, format string, args ...any) error {
	return &api.FieldError{Field: field, Reason: fmt.Sprintf(format, args...), Kind: api.ErrTooLarge}
}

// unsaved are the writes whose replies wait for the disk. A client that sends many writes at a time waits once.
type unsaved struct {
	commit  api.Commit
	replies []span
}

// span is a reply in the output.
type span struct{ start, end int }

// step is the work of a transaction. The store may run it several times, and only the last run counts.
type step struct {
	run func() error
	// The lengths of the output and of throttle.refills before the first run.
	start, refills int
	// The requests of scripts in the present run, and how many of them the quotas have counted.
	requests, admitted int
}

func (c *conn) beginStep(fn func() error) {
	c.step = step{run: fn, start: len(c.out.b), refills: len(c.throttle.refills)}
}

// undoStep removes what a run has left in the connection.
func (c *conn) undoStep() {
	c.out.b = c.out.b[:c.step.start]
	c.throttle.refills = c.throttle.refills[:c.step.refills]
	c.step.requests = 0
}

func (c *conn) endStep(err error) {
	if err != nil {
		c.undoStep()
	}
	c.tx = nil
	c.step.run = nil
}

// admitScriptRequests counts requests against the quotas, unless an earlier run has counted them.
func (c *conn) admitScriptRequests(n int) error {
	s := &c.step
	s.requests += max(n, 0)
	more := max(s.requests-s.admitted, 0)
	s.admitted += more
	return c.server.Gateway.AdmitMore(c.caller, more, c.now)
}

// transact runs fn as one transaction. If it returns an error, nothing has changed, and the replies of fn are removed.
func (c *conn) transact(fn func() error) error {
	c.beginStep(fn)
	commit, err := c.server.Store.Transact(c.tenant, c.enter)
	c.endStep(err)
	if err != nil {
		return err
	}
	c.unsaved.commit = max(c.unsaved.commit, commit)
	c.wrote = c.wrote || commit != 0
	return nil
}

// view runs fn as a transaction that only reads, and delays no write.
func (c *conn) view(fn func() error) error {
	c.beginStep(fn)
	err := c.server.Store.View(c.tenant, c.enter)
	c.endStep(err)
	return err
}

// transactOrView is transact if fn may write and the caller may, too, and view otherwise.
func (c *conn) transactOrView(writes bool, fn func() error) error {
	if writes && c.mayStore() {
		return c.transact(fn)
	}
	return c.view(fn)
}

// mayStore reports whether the caller may write any key of the store.
func (c *conn) mayStore() bool {
	return c.caller == nil || c.caller.May(access.Store) && (!c.caller.Scoped() || c.caller.Scope().KVPrefix != "")
}

// enterTransaction is what the store calls. conn.enter keeps it, which saves an allocation per command.
func (c *conn) enterTransaction(tx api.Transaction) error {
	c.tx = tx
	c.undoStep()
	if err := c.step.run(); err != nil {
		return err
	}
	return c.acquireReplyMemory()
}

// finish ends a command whose reply begins at start, or replies with its error.
func (c *conn) finish(start int, err error) {
	if err == nil {
		err = c.acquireReplyMemory()
	}
	if err == nil {
		err = c.refillThrottled()
	}
	switch {
	case err != nil:
		if c.wrote {
			err = afterWrite(err)
		}
		c.dropReply(start)
		c.throttle.refills = nil
		c.refuse(err)
	case c.wrote:
		c.unsaved.replies = append(c.unsaved.replies, span{start, len(c.out.b)})
	}
	c.wrote = false
}

// afterWrite returns the error of a command that has failed after it changed the store. Every other
// error promises that the command has had no effect.
func afterWrite(err error) error {
	if errors.Is(err, api.ErrOutcomeUnknown) {
		return err
	}
	return fmt.Errorf("%w: the command may have taken effect, in whole or in part: %w", api.ErrOutcomeUnknown, err)
}

// awaitDisk waits until the writes so far are on disk. If the disk fails, it replaces their replies by the error.
func (c *conn) awaitDisk() {
	u := &c.unsaved
	if u.commit == 0 {
		return
	}
	if err := c.server.Store.AwaitCommit(c.server.ctx, u.commit); err != nil {
		all, at := c.out.b, 0
		c.out.b = nil
		for _, r := range u.replies {
			c.out.b, at = append(c.out.b, all[at:r.start]...), r.end
			c.became(c.fail(afterWrite(err)))
		}
		c.out.b = append(c.out.b, all[at:]...)
	}
	u.commit, u.replies = 0, u.replies[:0]
}

// perform answers a command for the store, outside MULTI and scripts.
func (c *conn) perform(cmd *command, keys []string, args [][]byte) {
	start, several := len(c.out.b), len(keys) > 1
	if cmd.needs != access.Store && !several {
		c.finish(start, cmd.do(c, keys, args))
		return
	}
	err := c.transactOrView(true, func() error { return cmd.do(c, keys, args) })
	if cmd.keys.all() && errors.Is(err, api.ErrTooLarge) {
		err = c.performKeyByKey(cmd, keys, args)
	}
	c.finish(start, err)
}

// performKeyByKey is for MGET, EXISTS and DEL if one transaction cannot hold their keys. The transactions of a tenant run one at a
// time. Without one, the command needs a turn.
func (c *conn) performKeyByKey(cmd *command, keys []string, args [][]byte) error {
	if err := c.turn.Take(c.server.ctx, c.caller, maxReplyBytes); err != nil {
		return err
	}
	defer c.turn.End()
	return cmd.do(c, keys, args)
}

// attempt answers a command within EXEC or a script. An error that concerns only the command is its reply, as in Redis. Such an
// error precedes the writes of the command. Any other one ends the transaction.
func (c *conn) attempt(cmd *command, keys []string, args [][]byte) error {
	start := len(c.out.b)
	err := cmd.do(c, keys, args)
	if err == nil {
		return nil
	}
	_, coded := errors.AsType[*codedError](err)
	if errors.Is(err, api.ErrTooLarge) || !coded && !errors.Is(err, api.ErrInvalid) {
		return err
	}
	c.out.b = c.out.b[:start]
	c.fail(err)
	return nil
}

// multi is the state between MULTI and EXEC.
type multi struct {
	open      bool
	refused   bool // a command was refused, so EXEC executes nothing
	staysHere bool // the transaction cannot go to a deciding node
	commands  []queued
	bytes     int
	payer     *access.Caller // the caller whose tenant pays for the bytes beyond smallBuffer
}

type queued struct {
	cmd  *command
	keys []string
	args [][]byte
}

// runMulti answers MULTI. No quota refuses it: the client may have sent the commands of the transaction already, and they would run.
func runMulti(c *conn, _ string, _ [][]byte) {
	if c.multi.open {
		c.rejectAlone("MULTI calls can not be nested")
		return
	}
	if err := c.identify(); err != nil {
		c.refuse(err)
		return
	}
	c.multi.open, c.multi.payer = true, c.holder.Load()
	c.out.ok()
}

// rejectAlone is reject for a command whose failure does not affect the transaction.
func (c *conn) rejectAlone(text string) {
	c.became(api.GatewayRejected)
	c.out.fail("ERR", text)
}

var errWatch = &refusalError{
	&codedError{"ERR", "WATCH is not supported, because a node does not see the writes of others at once: count with INCRBY or CL.THROTTLE"},
	unknownCommandRefusal, "WATCH",
}

// runWatch refuses WATCH, and with it the transaction that relies on it.
func runWatch(c *conn, _ string, _ [][]byte) {
	c.multi.refused = true
	c.became(c.fail(errWatch))
}

func doUnwatch(c *conn, _ []string, _ [][]byte) error {
	c.multi.refused = false
	c.out.ok()
	return nil
}

// enqueue adds a permitted command to the transaction.
func (c *conn) enqueue(cmd *command, keys []string, args [][]byte) {
	m := &c.multi
	if cmd.do == nil {
		c.reject("%s cannot be part of a transaction: send it on its own", args[0])
		return
	}
	size := m.bytes
	for _, arg := range args {
		size += len(arg) + queuedOverhead
	}
	for _, key := range keys {
		size += len(key)
	}
	switch more := beyondSmall(size) - beyondSmall(m.bytes); {
	case m.refused:
	case size > maxQueuedBytes:
		c.refuse(errLongTransaction)
		return
	case more > 0 && !c.server.buffers.TakeAs(m.payer, more):
		c.refuse(errBusyQueues)
		return
	default:
		q := queued{cmd, slices.Clone(keys), make([][]byte, len(args))}
		for i, arg := range args {
			q.args[i] = bytes.Clone(arg)
		}
		m.commands, m.bytes = append(m.commands, q), size
	}
	c.out.simple("QUEUED")
}

// endMulti forgets the transaction.
func (c *conn) endMulti() {
	if paid := beyondSmall(c.multi.bytes); paid > 0 {
		c.server.buffers.Give(c.multi.payer.TenantName(), paid)
	}
	c.multi = multi{}
}

func runDiscard(c *conn, _ string, _ [][]byte) {
	if !c.multi.open {
		c.rejectAlone("DISCARD without MULTI")
		return
	}
	c.endMulti()
	c.out.ok()
}

func runExec(c *conn, _ string, _ [][]byte) {
	if !c.multi.open {
		c.rejectAlone("EXEC without MULTI")
		return
	}
	defer c.endMulti()
	if c.multi.refused {
		c.refuse(&codedError{"EXECABORT", "Transaction discarded because of previous errors."})
		return
	}
	if c.server.Edge != nil {
		c.forwardTransaction()
		return
	}
	err := c.identify() // the API key may have ended since MULTI
	if err == nil {
		err = c.server.Gateway.CheckLoaded()
	}
	if err != nil {
		c.refuse(err)
		return
	}
	c.deadline = time.Now().Add(maxScriptsTime) // placeTransaction compiles the scripts
	r, needsDecider := c.placeTransaction()
	switch {
	case c.isLate() && slices.ContainsFunc(c.multi.commands, func(q queued) bool { return isEval(q.args[0]) }):
		c.refuse(errSlowMulti)
	case !needsDecider:
		c.executeHereFirst()
	case len(r.commands.b) > maxProgramBytes:
		c.refuse(errLongProgram)
	default:
		c.queueDecision(decision{request: r})
		c.decideQueued()
	}
}

// executeHereFirst answers EXEC on this node, unless a script turns out to need a deciding node.
func (c *conn) executeHereFirst() {
	start := len(c.out.b)
	err := c.transactOrView(true, c.executeQueued)
	if errors.Is(err, errNeedsDecider) {
		if r := c.requestOfTransaction(); len(r.commands.b) <= maxProgramBytes && !c.transactionUsesBucket() {
			c.queueDecision(decision{request: r})
			c.decideQueued()
			return
		}
		c.multi.staysHere = true
		err = c.transactOrView(true, c.executeQueued)
	}
	c.finish(start, err)
}

func (c *conn) executeQueued() error {
	c.out.array(len(c.multi.commands))
	c.deadline = time.Now().Add(maxScriptsTime)
	for _, q := range c.multi.commands {
		if err := c.attempt(q.cmd, q.keys, q.args); err != nil {
			return err
		}
		if len(c.out.b) > maxReplyBytes {
			return errLongReply
		}
	}
	return nil
}

// maxWait bounds WAIT, during which the node does not notice that the client has gone.
const maxWait = time.Minute

// runWait answers WAIT replicas milliseconds: how many other nodes have on disk all that this node has written.
func runWait(c *conn, _ string, args [][]byte) {
	const mostReplicas, turn = 1 << 20, time.Second
	replicas, ok := parseInteger(args[1])
	ms, okTime := parseInteger(args[2])
	if !ok || !okTime || ms < 0 {
		c.reject("want WAIT replicas milliseconds, with whole numbers")
		return
	}
	if c.otherHome {
		c.reject("earlier commands of this connection have gone to another full node, so WAIT cannot confirm them: connect again")
		c.closes = true
		return
	}
	left := maxWait
	if ms > 0 && ms < maxWait.Milliseconds() {
		left = time.Duration(ms) * time.Millisecond
	}
	c.awaitDisk()
	for want := api.Replicas(1 + min(max(replicas, 0), mostReplicas)); ; left -= turn { // in turns, so that the node can stop
		have, err := c.server.Store.AwaitReplicas(c.server.ctx, want, min(left, turn))
		switch {
		case err != nil && !errors.Is(err, api.ErrUnavailable):
			c.refuse(err)
			return
		case err == nil || left <= turn || c.server.stops():
			c.out.integer(int64(max(have-1, 0)))
			return
		}
	}
}
