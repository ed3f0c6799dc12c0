package resp

import (
	"bytes"
	"slices"

	"github.com/openclaw/clawd/api"
)

// This file decides which requests for a deciding node need a majority of the nodes.
//
// Without a majority, each side of a partition has its own deciding nodes, and grants the same lock.
// With one, the smaller side refuses the request, and most limiters then allow every call. So a
// request needs a majority unless it is the work of a limiter.
//
// A command, or a transaction of commands, always needs one, unless it opens a window at 0. The text
// of a script does not tell: Laravel adds both counters and locks with the same script. A script
// therefore first runs as a limiter, which may only write numbers and change their expiries. If it
// does anything else, the deciding node undoes the run, and the client's node sends the script
// again, now with a majority.

// limiterReplicas is api.DecidedWrite.Replicas for the work of a limiter.
const limiterReplicas api.Replicas = 1

// replicasOfNewKey returns the replicas for SET with NX. A limiter creates its counter with 0, and
// increments it with its next command. Any other number may be a lock.
func replicasOfNewKey(value []byte) api.Replicas {
	if string(value) == "0" {
		return limiterReplicas
	}
	return 0
}

// noteNewKey records that a script that does not count has created a key with NX.
func (c *conn) noteNewKey(value []byte) {
	if replicasOfNewKey(value) != limiterReplicas {
		c.needMajority()
	}
}

// needMajority records that the running program, if it runs as a limiter, has turned out to be none.
func (c *conn) needMajority() {
	if c.remote != nil && c.remote.AsLimiter {
		c.remote.report.NeedsMajority = true
	}
}

// limiterTransaction is the transaction of a program that runs as a limiter.
type limiterTransaction struct {
	api.Transaction
	c *conn
}

// Set implements api.Transaction.
func (t limiterTransaction) Set(key string, value []byte, expiresAt int64) error {
	if !isNumber(value) || t.holdsText(key) {
		t.c.needMajority()
	}
	return t.Transaction.Set(key, value, expiresAt)
}

// Expire implements api.Transaction. A holder that extended its lock on the smaller side would not
// learn that the lock has expired on the larger one.
func (t limiterTransaction) Expire(key string, at int64) (bool, error) {
	if t.holdsText(key) {
		t.c.needMajority()
	}
	return t.Transaction.Expire(key, at)
}

// Delete implements api.Transaction. A number, too, may be a code that only one client may use.
func (t limiterTransaction) Delete(key string) (bool, error) {
	found, err := t.Transaction.Delete(key)
	if found {
		t.c.needMajority()
	}
	return found, err
}

func (t limiterTransaction) holdsText(key string) bool {
	rec, found, _ := t.Get(key) // the write reports a failure of the store
	return found && !rec.Counter && !isNumber(rec.Value)
}

// isNumber reports a number as Lua prints it, such as 7, 0.25 or 2.5e-05. The exponent must have a
// sign, because a random token of hex digits can look like a number without one.
func isNumber(value []byte) bool {
	if at := max(bytes.Index(value, []byte("e-")), bytes.Index(value, []byte("e+"))); at > 0 {
		exponent := value[at+2:]
		if len(exponent) == 0 || slices.ContainsFunc(exponent, func(b byte) bool { return b < '0' || b > '9' }) {
			return false
		}
		value = value[:at]
	}
	_, isWhole := parseInteger(value)
	return isWhole || isDecimal(value)
}
