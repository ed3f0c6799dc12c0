package resp

import (
	"bytes"
	"errors"
	"slices"

	"github.com/openclaw/clawd/internal/protocol/resp/script"
)

// This file chooses the node on which a command, a script or a transaction runs.
//
// Each node has its own copy of a key. Suppose that two clients send the script "if the lock does
// not exist, set it" to the nodes a and b. If each node ran the script on its copy, both would find
// no lock, and both clients would own it.
//
// The invariant is therefore: whatever can both read and write runs on the deciding node of its
// first key, which runs one such request after the other. The choice depends on the text of the
// request, and not on what the request then does. A script that finds no reason to write on a stale
// copy has given a wrong answer, too.
//
// A request that contains an increment is the exception, and runs on the node that receives it.
// Increments of all nodes add up, and a limiter must neither wait for another node nor pause when
// one fails.
//
// Some calls of such a script do more than count: they overwrite what they have read, or take a
// lock. Only the run shows that. The node then undoes the run, and forwards the request after all.
// For example, a limiter that replaces the start of its window needs the deciding node once per
// window, and counts all other calls alone.

// effects says what a request can do to the store.
type effects uint8

const (
	reads effects = 1 << iota
	writes
	limits // it increments a key, or uses a token bucket
)

func (e effects) needDecider() bool { return e == reads|writes }

// effectsOf returns the effects of a command. An argument that is not known yet is empty.
func effectsOf(cmd *command, args [][]byte) effects {
	switch {
	case cmd == nil:
		return 0
	case alias(args[0]) == "SET" && hasCondition(args[min(len(args), 3):]):
		return reads | writes
	}
	return cmd.effects
}

// hasCondition reports whether the options of SET may include NX, XX or GET.
func hasCondition(options [][]byte) bool {
	for i := 0; i < len(options); i++ {
		upper(options[i])
		switch alias(options[i]) {
		case "EX", "PX", "EXAT", "PXAT":
			i++ // the time
		case "NX", "XX", "GET", "":
			return true
		}
	}
	return false
}

// effectsOfScript returns the effects of all commands that a script may call.
func effectsOfScript(s *script.Script) (all effects) {
	outline := s.Outline()
	for _, call := range outline.Calls {
		args := make([][]byte, len(call.Words))
		for i, word := range call.Words {
			args[i] = []byte(word)
		}
		if call.Open {
			args = append(args, nil, nil, nil) // enough to reach the options of SET
		}
		all |= effectsOf(commands[call.Words[0]], args)
	}
	if outline.Indirect {
		all |= reads | writes
	}
	for _, word := range outline.Words {
		if cmd := commands[word]; cmd != nil {
			all |= cmd.effects & limits
		}
	}
	if s.ReadOnly() {
		all &^= writes
	}
	return all
}

// mayUseDecider reports whether a request that needs a deciding node can be sent to one. A caller
// that cannot write needs none.
func (c *conn) mayUseDecider() bool {
	mayWrite := c.mayStore() && c.caller.SuspendedAt() == 0
	return mayWrite && c.server.hasDeciders()
}

// placeCommand returns the request for the deciding node if a single command that reads and writes
// needs one. newKeySetting has the rule for a plain NX.
func (c *conn) placeCommand(keys []string, args [][]byte) (r request, needed bool) {
	switch alias(args[0]) {
	case "GETEX": // It only changes an expiry, as EXPIRE does.
		return r, false
	case "SET":
		if s, err := c.parseSetting("SET", setOptions, args[3:]); err != nil || !s.xx && !s.replies {
			return r, false
		}
	}
	if !c.mayUseDecider() {
		return r, false
	}
	r.add(keys, args)
	return r, true
}

// addScript adds a call of a script. It sends the source, which the deciding node may not have.
func (c *conn) addScript(r *request, p *program, args, keys [][]byte) {
	name := "EVAL"
	if isReadOnlyEval(args[0]) {
		name = "EVAL_RO"
	}
	r.asLimiter = true
	r.add(c.namesOf(keys), append([][]byte{[]byte(name), p.source}, args[2:]...))
}

func (c *conn) namesOf(keys [][]byte) []string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = storeNames.name(string(key), c.database)
	}
	return names
}

// placeTransaction returns the request for the deciding node if the commands after MULTI need one.
func (c *conn) placeTransaction() (r request, needed bool) {
	if !c.server.hasDeciders() || !c.effectsOfTransaction().needDecider() {
		return r, false
	}
	if !c.mayUseDecider() || c.transactionUsesBucket() {
		return r, false
	}
	return c.requestOfTransaction(), true
}

func (c *conn) requestOfTransaction() (r request) {
	r.isTransaction = true
	hasConditionalCommand := false
	for _, q := range c.multi.commands {
		if p, keys := c.scriptOf(&q); p != nil {
			c.addScript(&r, p, q.args, keys)
		} else {
			r.add(q.keys, q.args)
			hasConditionalCommand = hasConditionalCommand || effectsOf(q.cmd, q.args).needDecider()
		}
		if len(r.commands.b) > maxProgramBytes {
			break // the caller does not send the request
		}
	}
	r.asLimiter = r.asLimiter && !hasConditionalCommand
	return r
}

// effectsOfTransaction leaves out the reads of the key that the previous command has replaced,
// because those do not depend on any node's copy. Limiters block a user with SET and then PTTL.
func (c *conn) effectsOfTransaction() (all effects) {
	var replaced []string
	for _, q := range c.multi.commands {
		e := effectsOf(q.cmd, q.args)
		if p, _ := c.scriptOf(&q); p != nil {
			e = p.effectsOfCall(q.args[0])
		}
		if e == reads && len(replaced) > 0 && slices.Equal(q.keys, replaced) {
			continue
		}
		all |= e
		if all&limits != 0 {
			break
		}
		replaced = nil
		if e == writes && hasWord("SET SETEX PSETEX", alias(q.args[0])) {
			replaced = q.keys
		}
	}
	return all
}

// scriptOf returns the script that a queued command calls, or nil. It compiles no script twice,
// unless the cache has dropped it, and it gives up when the transaction has used its time.
func (c *conn) scriptOf(q *queued) (p *program, keys [][]byte) {
	if !isEval(q.args[0]) || c.isLate() {
		return nil, nil
	}
	p, keys, _, err := c.parseEval(q.args)
	if err != nil {
		return nil, nil // the transaction reports the error when it reaches the command
	}
	return p, keys
}

func (p *program) effectsOfCall(command []byte) effects {
	if isReadOnlyEval(command) {
		return p.effects &^ writes
	}
	return p.effects
}

// transactionUsesBucket reports whether a queued command reads or fills a bucket of CL.THROTTLE.
func (c *conn) transactionUsesBucket() bool {
	for _, q := range c.multi.commands {
		if q.cmd.keys < oneLimited {
			continue
		}
		for _, key := range q.args[1 : 1+len(q.keys)] {
			if agent, ok := c.throttledAgent(key); ok {
				if left, _ := c.server.Limiter.UntilFull(c.tenant, agent); left > 0 {
					return true
				}
			}
		}
	}
	return false
}

// errNeedsDecider ends the attempt to run a script on the receiving node.
var errNeedsDecider = errors.New("the script needs its deciding node")

// mayForwardAfterAll reports whether a request that has begun on this node can go to a deciding node.
func (c *conn) mayForwardAfterAll() bool {
	return c.remote == nil && !c.multi.staysHere && c.mayUseDecider()
}

// noteTaken records that a script, if one runs, has created a key with NX, and that the value may
// name the owner of a lock.
//
// In a script that counts, a number is usually the count or the start of a window, which must not
// depend on another node. The exception is the number that an increment has just returned, as in
// "number the attempt with INCR, and store that number in the lock".
func (e *evaluation) noteTaken(key string, value []byte) {
	if e == nil {
		return
	}
	if e.program.effects&limits == 0 {
		e.c.noteNewKey(value)
		return
	}
	n, isWhole := parseInteger(value)
	isFencingToken := isWhole && e.hasSum && n == e.lastSum
	if isFencingToken || !isWhole && !isDecimal(value) {
		e.taken = append(e.taken, key)
	}
}

// isDecimal reports a number such as 1700000000.25. It accepts no exponent, because a random token
// of hex digits can look like one.
func isDecimal(value []byte) bool {
	whole, fraction, _ := bytes.Cut(bytes.TrimPrefix(value, []byte{'-'}), []byte{'.'})
	return len(whole) > 0 && len(fraction) > 0 && len(bytes.Trim(slices.Concat(whole, fraction), "0123456789")) == 0
}

// checkTaken returns errNeedsDecider if the script has taken a lock. A key that has turned out to
// be a window is none.
func (e *evaluation) checkTaken() error {
	isLock := func(key string) bool {
		return !slices.ContainsFunc(e.windows, func(w window) bool { return w.key == key && w.isCounter })
	}
	if !slices.ContainsFunc(e.taken, isLock) {
		return nil
	}
	if e.c.mayForwardAfterAll() {
		return errNeedsDecider
	}
	e.c.needMajority()
	return nil
}

// answerIfNumberExists answers a script on this node if all that the script does is to find with
// EXISTS that its key exists, and that key holds a number. Laravel's limiter makes sure in this way
// before each increment that its window is open, so it needs the deciding node once per window.
//
// This node may not know yet that the key was deleted. That is harmless for a window, but a lock
// would seem taken after its release. Locks hold tokens, so they never take this path.
func (c *conn) answerIfNumberExists(p *program, keys, argv [][]byte) (answered bool) {
	if !p.checksExistence || len(keys) != 1 {
		return false
	}
	name := storeNames.name(string(keys[0]), c.database)
	if !c.holdsNumber(name) {
		return false
	}
	if len(c.decisions.list) > 0 {
		c.decideQueued()
		if !c.holdsNumber(name) { // an earlier request has changed the key
			return false
		}
	}
	q := script.Request{Host: existingKey(keys[0]), Keys: keys, Args: argv, RESP3: c.out.resp == 3}
	start := len(c.out.b)
	err := c.view(func() (err error) {
		c.out.b, err = p.script.Run(q, c.out.b)
		return err
	})
	if err == nil {
		c.finish(start, nil)
	}
	return err == nil
}

func (c *conn) holdsNumber(name string) bool {
	rec, found, err := c.readHead(name)
	_, isWhole := parseInteger(rec.Value)
	return err == nil && found && (isWhole || rec.Counter) && c.reachesKey(name)
}

// existingKey is the host of a script that may only ask whether this key exists.
type existingKey []byte

// Call implements script.Host.
func (key existingKey) Call(args [][]byte) ([]byte, error) {
	if len(args) != 2 || option(args[0]) != "EXISTS" || !bytes.Equal(args[1], key) {
		return nil, errNeedsDecider
	}
	return []byte(":1\r\n"), nil
}
