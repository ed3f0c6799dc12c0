package resp

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/protocol/resp/script"
)

var (
	errNoScript  = &codedError{"NOSCRIPT", "No matching script. Please use EVAL."}
	errKeyCount  = api.Invalid("number of keys", "must be between 0 and the number of arguments")
	errReadOnly  = api.Invalid("command", "writes, which EVAL_RO and the flag no-writes do not allow: use EVAL without the flag")
	errSlowMulti = &refusalError{
		tooLarge("transaction", "has scripts that ran for more than %v, and changed nothing: divide it", maxScriptsTime), budgetRefusal, "",
	}
	errOverwrite = &refusalError{&abortError{codedError{"ERR", "the script overwrites a value that it has read, which needs a deciding node, " +
		"and its transaction is too long for that or uses a key of CL.THROTTLE: send the script on its own"}}, overwriteRefusal, ""}
)

// maxScriptsTime, from the start of an EXEC, is the deadline of all its scripts, including the time to compile them.
const maxScriptsTime = time.Second

// evaluation is a script while it runs. It implements script.Host.
type evaluation struct {
	c        *conn
	program  *program
	readOnly bool
	wrote    bool
	requests int      // the keys of its commands
	read     []string // the keys on whose values its writes may depend
	missed   []string // the keys that it has found absent, if it counts
	windows  []window
	// rehearsesZero is set for the last run of shareWindows.
	rehearsesZero bool
	lastSum       int64 // the reply to its last increment, if hasSum
	hasSum        bool
	taken         []string // see noteTaken
	updates       updates  // on a deciding node
	keys          []string // of the present command
	out           reply    // of the present command
}

func isEval(name []byte) bool { return bytes.HasPrefix(name, []byte("EVAL")) }

func isReadOnlyEval(name []byte) bool { return bytes.HasSuffix(name, []byte("_RO")) }

// runEval answers EVAL, EVALSHA and their variants with _RO: script numkeys key... arg...
func runEval(c *conn, _ string, args [][]byte) {
	p, keys, argv, err := c.parseEval(args)
	if err == nil && p.effectsOfCall(args[0]).needDecider() && c.mayUseDecider() {
		if !c.answerIfNumberExists(p, keys, argv) {
			c.queueScript(p, args, keys)
		}
		return
	}
	c.decideQueued()
	start := len(c.out.b)
	readOnly := isReadOnlyEval(args[0])
	switch {
	case err != nil:
	case p.native != nil && readOnly:
		err = errReadOnly
	case p.native != nil:
		err = p.native(c, keys, argv)
	default:
		c.deadline = time.Time{}
		err = c.transactOrView(!readOnly && !p.script.ReadOnly(), func() error { return c.evaluate(p, keys, argv, readOnly) })
	}
	if errors.Is(err, errNeedsDecider) {
		c.queueScript(p, args, keys)
		return
	}
	c.finish(start, err)
}

func (c *conn) queueScript(p *program, args, keys [][]byte) {
	var r request
	c.addScript(&r, p, args, keys)
	c.queueDecision(decision{request: r})
}

// isLate reports whether the scripts of the present EXEC have used their time.
func (c *conn) isLate() bool { return time.Now().After(c.deadline) }

// doEval is runEval within EXEC. A script that fails after a write ends the transaction, which undoes the write.
func doEval(c *conn, _ []string, args [][]byte) error {
	if c.isLate() {
		return errSlowMulti
	}
	c.evaluation.wrote = false
	err := c.evaluateCall(args)
	if coded, ok := errors.AsType[*codedError](err); ok && c.evaluation.wrote {
		return &abortError{codedError{"EXECABORT", "Transaction discarded because a script failed: " + coded.text}}
	}
	return err
}

// evaluateCall answers one of the commands of runEval in the present transaction.
func (c *conn) evaluateCall(args [][]byte) error {
	p, keys, argv, err := c.parseEval(args)
	if err != nil {
		return err
	}
	if p.native != nil {
		return &abortError{codedError{"ERR", "this script uses a token bucket, which cannot be part of a transaction: send it on its own"}}
	}
	return c.evaluate(p, keys, argv, isReadOnlyEval(args[0]))
}

func (c *conn) parseEval(args [][]byte) (p *program, keys, argv [][]byte, err error) {
	n, ok := parseInteger(args[2])
	if !ok || n < 0 || n > int64(len(args)-3) {
		return nil, nil, nil, errKeyCount
	}
	if bytes.HasPrefix(args[0], []byte("EVALSHA")) {
		p, err = c.findScript(args[1])
	} else {
		p, err = c.loadScript(args[1])
	}
	if err == nil {
		err = p.refusal
	}
	return p, args[3 : 3+n], args[3+n:], err
}

// evaluate runs a script in the present transaction.
func (c *conn) evaluate(p *program, keys, argv [][]byte, readOnly bool) error {
	e := &c.evaluation
	*e = evaluation{
		c: c, program: p, readOnly: readOnly || p.script.ReadOnly(), read: e.read[:0], missed: e.missed[:0], windows: e.windows[:0],
		keys: e.keys[:0], out: reply{b: e.out.b[:0], resp: 2},
	}
	c.running = e
	q := script.Request{Host: e, Keys: keys, Args: argv, RESP3: c.out.resp == 3, Deadline: c.deadline}
	out, err := p.script.Run(q, c.out.b)
	if err == nil {
		err = e.shareWindows(q)
	}
	if err == nil && len(e.taken) > 0 {
		err = e.checkTaken()
	}
	c.running = nil
	e.taken = nil
	if err != nil && errors.Is(err, errNeedsDecider) {
		return err // the deciding node reports the requests
	}
	if c.remote != nil {
		c.remote.report.Requests += max(e.requests-1, 0)
	}
	if cap(e.out.b) > smallBuffer || cap(e.read)+cap(e.keys)+cap(e.missed)+cap(e.windows) > greeting.args {
		e.missed = nil
		e.windows = nil
		e.out.b = nil
		e.read = nil
		e.keys = nil
	}
	if overQuota := c.admitScriptRequests(e.requests - 1); err == nil {
		c.out.b = out
		return overQuota
	}
	if raised, ok := errors.AsType[*script.Error](err); ok {
		code, text, _ := strings.Cut(raised.Reply, " ")
		if !raised.Fault {
			return &codedError{code, text}
		}
		return &refusalError{&codedError{code, text}, scriptRefusal, ""}
	}
	if errors.Is(err, script.ErrSteps) || errors.Is(err, script.ErrMemory) {
		return &refusalError{&abortError{codedError{"ERR", err.Error()}}, budgetRefusal, ""}
	}
	return err
}

// Call implements script.Host.
func (e *evaluation) Call(args [][]byte) (_ []byte, err error) {
	c, client := e.c, e.c.out
	c.out = reply{b: e.out.b[:0], resp: 2}
	if cmd, refusal := e.permit(args); refusal != nil {
		c.fail(refusal)
	} else {
		e.requests += max(len(e.keys), 1)
		e.wrote = e.wrote || cmd.writes()
		if c.remote != nil && e.program.effects&limits == 0 {
			err = e.updates.note(effectsOf(cmd, args), e.keys)
		}
		if err == nil {
			err = c.attempt(cmd, e.keys, args)
		}
	}
	e.out, c.out = c.out, client
	return e.out.b, err
}

// permit makes the checks of a command that a client sends, and finds its keys.
func (e *evaluation) permit(args [][]byte) (cmd *command, err error) {
	upper(args[0])
	c := e.c
	switch cmd = commands[string(args[0])]; {
	case !cmd.inScripts():
		return nil, notInScripts(args[0])
	case e.readOnly && cmd.writes():
		return nil, errReadOnly
	case c.caller != nil && !c.caller.May(cmd.needs):
		_, err = c.server.Gateway.Admit(c.caller, cmd.needs, c.now)
		return nil, err
	}
	e.keys, err = c.keysOf(cmd, args, e.keys[:0])
	return cmd, err
}

func notInScripts(name []byte) error {
	if commands[string(name)] == nil {
		reply := &codedError{"ERR", "the script needs an " + unknownCommand(name)}
		if _, known := alternatives[string(name)]; !known {
			return &refusalError{reply, unknownCommandRefusal, ""}
		}
		return unsupported(name, reply)
	}
	return unsupported(name, &codedError{"ERR", fmt.Sprintf("a script cannot call %s: send the command on its own", name)})
}

// noteRead records that a script, if one runs, knows the value of a key. A script that counts may create a key that it has missed.
func (e *evaluation) noteRead(key string, found bool) {
	if e != nil && (found || !e.program.counts) {
		e.read = append(e.read, key)
	}
}

// overwrites reports whether a script runs that has read a key. Of two nodes that write back what they have read, one loses its write.
func (e *evaluation) overwrites(key string) bool { return e != nil && slices.Contains(e.read, key) }

// overwriteError ends a script that is about to overwrite what it has read on the receiving node.
func (e *evaluation) overwriteError() error {
	if e.c.mayForwardAfterAll() {
		return errNeedsDecider
	}
	return errOverwrite
}
