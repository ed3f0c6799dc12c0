package resp

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// This file has the form in which a request travels to its deciding node, and runs it there.
//
// A program is a line of JSON with the state of the client's connection, followed by commands in
// the protocol of Redis. Its result is a line of JSON with a report, followed by the reply.
//
// The node that has the client authenticates it, and sends only what the client may do. It sends no
// API key, because peers may talk without encryption, and may not know a new key yet.

// maxProgramBytes bounds a program and its reply, so that each fits into a message between peers.
const maxProgramBytes = 2 << 20

var (
	errLongProgram = tooLarge("transaction", "both reads and writes, and is longer than the %d MiB that a cluster allows for that: divide it",
		maxProgramBytes>>20)
	errLongProgramReply = tooLarge("reply", "is longer than the %d MiB that a cluster allows if a request both reads and writes: "+
		"read fewer values at a time", maxProgramBytes>>20)

	programBounds = bounds{args: maxArguments, arg: full.arg, total: maxProgramBytes}
)

// request is a command, a script or a transaction for a deciding node.
type request struct {
	commands      reply
	keys          []string // the names in the store; the first one chooses the deciding node
	isTransaction bool
	asLimiter     bool // it has a script that has not turned out to need a majority; see majority.go
}

func (r *request) add(keys []string, args [][]byte) {
	r.keys = append(r.keys, keys...)
	r.commands.array(len(args))
	for _, arg := range args {
		r.commands.bulk(arg)
	}
}

func (r *request) isProgram() bool { return len(r.commands.b) > 0 }

// programHeader is the first line of a program.
type programHeader struct {
	IsTransaction bool   `json:"transaction,omitempty"`
	Database      string `json:"database,omitempty"`
	Protocol      int    `json:"protocol"`
	ReplyBytes    int    `json:"reply_bytes"`
	AsLimiter     bool   `json:"as_limiter,omitempty"`
	// Scope begins all keys that the client may use. Only a client that Manages may delete the keys
	// of the nodes.
	Scope   []byte `json:"scope,omitempty"`
	Manages bool   `json:"manages,omitempty"`
}

// programReport is the first line of the result of a program.
type programReport struct {
	// NeedsBytes is the length of a reply that was too long. The program has then had no effect.
	NeedsBytes int `json:"needs_bytes,omitempty"`
	// NeedsMajority reports that a program is not a limiter. The deciding node has then undone it.
	NeedsMajority bool `json:"needs_majority,omitempty"`

	Requests int               `json:"requests,omitempty"` // of scripts, beyond the first of each
	Result   api.GatewayResult `json:"result,omitempty"`
	Delay    time.Duration     `json:"delay,omitempty"`
	Refusal  refusalKind       `json:"refusal,omitempty"`
	Subject  string            `json:"subject,omitempty"`
}

func withFirstLine(first any, rest []byte) []byte {
	line, _ := json.Marshal(first) // both types have only strings and numbers
	return slices.Concat(line, []byte{'\n'}, rest)
}

func cutFirstLine(b []byte, first any) (rest []byte, err error) {
	line, rest, _ := bytes.Cut(b, []byte{'\n'})
	return rest, json.Unmarshal(line, first)
}

// writeOf returns the write for a request whose reply may have replyBytes. All scripts that name no
// key share one deciding node.
func (c *conn) writeOf(r *request, replyBytes int) api.DecidedWrite {
	header := programHeader{
		IsTransaction: r.isTransaction, Database: c.database, Protocol: c.out.resp, ReplyBytes: replyBytes,
		Scope: []byte(c.caller.Scope().KVPrefix), Manages: c.caller == nil || c.caller.May(access.Manage), AsLimiter: r.asLimiter,
	}
	w := api.DecidedWrite{Program: withFirstLine(header, r.commands.b), Keys: r.keys, ReplyBytes: replyBytes}
	if len(r.keys) > 0 {
		w.Put.Key = r.keys[0]
	}
	if r.asLimiter {
		w.Replicas = limiterReplicas
	}
	return w
}

func parseOutcome(o api.DecidedOutcome) (report programReport, reply []byte, err error) {
	if o.Err != nil {
		return report, nil, o.Err
	}
	reply, err = cutFirstLine(o.Reply, &report)
	if err != nil || report.Result < api.GatewayAnswered || report.Result > api.GatewayFailed {
		return report, nil, fmt.Errorf("%w: the answer of the deciding node is malformed", api.ErrOutcomeUnknown)
	}
	return report, reply, nil
}

// remoteClient is the client of another node, for which a connection runs a program.
type remoteClient struct {
	programHeader
	report programReport
	read   map[string]bool // see noteValueRead
}

func (r *remoteClient) reaches(key string) bool { return strings.HasPrefix(key, alias(r.Scope)) }

// permitKey is api.PermitKey, which needs a caller that this node has authenticated.
func (r *remoteClient) permitKey(key string, use api.KeyUse) error {
	if !r.reaches(key) {
		return fmt.Errorf("%w: the scope of this API key has only the keys of the store that begin with %q", api.ErrForbidden, r.Scope)
	}
	if use == api.Deleting && !r.Manages {
		use = api.Writing // which is forbidden for the keys of the nodes
	}
	return api.PermitKey(nil, key, use)
}

// NewProgramRunner returns what runs programs on this node. Each full node needs one, even if it
// has no listener for clients of Redis.
func NewProgramRunner(ctx context.Context, o Options) api.ProgramRunner {
	s := newServer(ctx, o)
	return func(tenant string, program []byte, tx api.Transaction) ([]byte, bool, error) {
		client := new(remoteClient)
		text, err := cutFirstLine(program, &client.programHeader)
		if err != nil {
			return nil, false, fmt.Errorf("%w: the header of a program: %w", api.ErrInvalid, err)
		}
		c := &conn{
			server: s, remote: client, tx: tx, tenant: tenant, database: client.Database, out: reply{resp: client.Protocol},
			now: o.Gateway.Now(),
		}
		if client.AsLimiter {
			c.tx = limiterTransaction{tx, c}
		}
		defer c.releaseReplyMemory()
		commits := c.answerProgram(text)
		return withFirstLine(client.report, c.out.b), commits, nil
	}
}

// answerProgram writes the reply to a program, and reports whether its writes are to be committed.
func (c *conn) answerProgram(text []byte) (commits bool) {
	err := c.runProgram(text)
	if err == nil && len(c.out.b) > maxProgramBytes {
		err = errLongProgramReply
	}
	report := &c.remote.report
	switch {
	case err != nil:
		c.out.b = nil
		report.Result = c.fail(err)
		report.Delay = c.delay
		report.NeedsMajority = false // the failure has undone the writes
	case report.NeedsMajority:
		c.out.b = nil
	case len(c.out.b) > c.remote.ReplyBytes:
		report.NeedsBytes = len(c.out.b)
		c.out.b = nil
	default:
		return true
	}
	return false
}

var errProgram = errors.New("a peer has sent a malformed program")

func (c *conn) runProgram(text []byte) error {
	var list []queued
	for len(text) > 0 {
		args, size, _, err := new(parser).parse(text, nil, &programBounds)
		if err != nil || size == 0 || len(args) == 0 {
			return errProgram
		}
		q := queued{cmd: commands[string(args[0])], args: args}
		if q.cmd == nil || q.cmd.do == nil {
			return errProgram
		}
		if q.keys, err = c.keysOf(q.cmd, args, nil); err != nil {
			return err
		}
		list = append(list, q)
		text = text[size:]
	}
	switch {
	case c.remote.IsTransaction:
		c.multi.commands = list
		return c.executeQueued()
	case len(list) != 1:
		return errProgram
	case isEval(list[0].args[0]):
		return c.evaluateCall(list[0].args)
	}
	return list[0].cmd.do(c, list[0].keys, list[0].args)
}

var errSeveralKeys = &refusalError{
	&abortError{codedError{"ERR", "the script writes several of the keys that it has read, and on a cluster each of them has its own " +
		"deciding node: use one key per script, or give the keys a common hash tag, as in {user1}.a and {user1}.b, and always name the same one first"}},
	overwriteRefusal, "several keys",
}

// updates are the keys that a script on a deciding node has read, and then written.
//
// Only the first key of a script chooses its node. Suppose that one script locks a and b, while
// another one locks b and c. They run on different nodes, so both would get b. A common hash tag
// states that keys are parts of one object, whose scripts all begin with the same key.
//
// A script that counts is exempt. Limiters renew the windows of a user and of the user's team in one
// call, and such a script is accepted whenever it stays on its node.
type updates struct {
	read  map[string]bool
	first string // "" until the script has updated a key
}

// note records a command, and refuses the write of a second key with another tag.
func (u *updates) note(e effects, keys []string) error {
	if u.read == nil {
		u.read = make(map[string]bool)
	}
	for _, key := range keys {
		if e&reads != 0 {
			u.read[key] = true
		}
		switch {
		case e&writes == 0 || !u.read[key] || key == u.first:
		case u.first == "":
			u.first = key
		case hashTag(key) == "" || hashTag(key) != hashTag(u.first):
			return errSeveralKeys
		}
	}
	return nil
}

// hashTag returns the text between the first { of a key and the next }, or "".
func hashTag(key string) string {
	_, rest, _ := strings.Cut(key, "{")
	if tag, _, closed := strings.Cut(rest, "}"); closed {
		return tag
	}
	return ""
}
