package resp

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Most limiter libraries allow a request when Redis answers with an error, and log nothing. So what this listener refuses although Redis
// would execute it means a missing limit, and only the node can tell the operator.

// refusalKind is why a command or a script does not run here.
type refusalKind string

const (
	unknownCommandRefusal refusalKind = "command"   // a command that does not exist here, or not in scripts or transactions
	overwriteRefusal      refusalKind = "overwrite" // a script writes back what it has read
	scriptRefusal         refusalKind = "script"    // a script does not compile, or fails
	budgetRefusal         refusalKind = "budget"    // a script needs too much time or memory
)

// refusalError is an error reply that the operator has to know of.
type refusalError struct {
	error
	kind refusalKind
	// subject divides a kind for the log. It is one of a fixed set of texts, such as the names of well-known commands.
	subject string
}

func (e *refusalError) Unwrap() error { return e.error }

// warnedFor is how long the status of the node shows a refusal.
const warnedFor = time.Hour

// Refusals records the refusals of the Redis listeners of a node. It is safe for concurrent use, and nil records nothing.
type Refusals struct {
	log   *slog.Logger
	count func(kind string)

	mu     sync.Mutex
	logged map[[2]string]bool // by kind and subject
	lastAt time.Time
	last   string
}

// RefusalKinds returns the kinds that Refusals counts.
func RefusalKinds() []string {
	return []string{string(unknownCommandRefusal), string(overwriteRefusal), string(scriptRefusal), string(budgetRefusal)}
}

// NewRefusals returns a record without refusals, which calls count with the kind of each one.
func NewRefusals(log *slog.Logger, count func(kind string)) *Refusals {
	return &Refusals{log: log, count: count, logged: make(map[[2]string]bool)}
}

// Warning returns a sentence about the last refusal, or "" if there was none within an hour.
func (r *Refusals) Warning(now time.Time) string {
	if r == nil {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.lastAt) >= warnedFor {
		return ""
	}
	return r.last
}

// explanations are for the operator. The reply itself may contain data of a tenant.
var explanations = map[refusalKind]string{
	unknownCommandRefusal: "a command that clawd does not support",
	overwriteRefusal:      "a script that overwrites what it has read, in a way that a cluster cannot order",
	scriptRefusal:         "a script that does not compile or that fails",
	budgetRefusal:         "a script that needs too much time or memory",
}

// note records an error reply to a connection, if it is a refusal.
func (r *Refusals) note(c *conn, err error) {
	refusal, refused := errors.AsType[*refusalError](err)
	if refused && c.remote != nil { // the node that has the client records it
		c.remote.report.Refusal, c.remote.report.Subject = refusal.kind, refusal.subject
	}
	if r == nil || !refused || !c.known {
		return
	}
	r.count(string(refusal.kind))
	what, client := explanations[refusal.kind], c.RemoteAddr().String()
	if refusal.subject != "" {
		what += " (" + refusal.subject + ")"
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastAt = c.now
	r.last = fmt.Sprintf("the Redis client %s has sent %s, so its limiter, lock or cache may not work: see the guide for Redis clients", client, what)
	if key := [2]string{string(refusal.kind), refusal.subject}; !r.logged[key] {
		r.logged[key] = true
		r.log.Warn("refused a Redis client, whose limiter, lock or cache may not work", "kind", refusal.kind, "cause", what, "client", client)
	}
}

// unsupported returns the refusal of a command. Clients also probe for commands of Redis that no limiter needs, so only the others
// concern the operator.
func unsupported(name []byte, reply error) error {
	if _, known := alternatives[string(name)]; !known && commands[string(name)] == nil {
		return reply
	}
	return &refusalError{reply, unknownCommandRefusal, string(name)}
}
