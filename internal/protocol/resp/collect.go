package resp

import "github.com/openclaw/clawd/api"

// This file keeps a job that collects a counter from erasing increments.
//
// Each node accepts increments alone, so the deciding node of a counter may lack some of them.
// Suppose that a job reads 70 there and deletes the key, while another node has counted 2 more. The
// deletion wins, and no job ever gets those 2. A cluster therefore refuses to delete a counter that
// the same request has read. A request that sets the counter subtracts instead; see replaceRead.
//
// A script that counts is exempt, because a limiter that deletes its own window wants to forget it.

var errCollection = &refusalError{
	&abortError{codedError{"ERR", "the key is a counter, and deleting it would lose the increments that other nodes have not delivered yet: " +
		"collect it with GETSET key 0"}},
	unknownCommandRefusal, "GETDEL of a counter, or GET and DEL in one request",
}

// noteValueRead records that a program on a deciding node has read a key.
func (c *conn) noteValueRead(key string) {
	isLimiter := c.running != nil && c.running.program.effects&limits != 0
	if c.remote == nil || isLimiter {
		return
	}
	if c.remote.read == nil {
		c.remote.read = make(map[string]bool)
	}
	c.remote.read[key] = true
}

func (c *conn) hasReadValue(key string) bool { return c.remote != nil && c.remote.read[key] }

// deleteRead deletes a key whose value the client gets. It leaves a missing key alone, because the
// deletion would also apply to a value or an increment that is still on its way.
func (c *conn) deleteRead(key string) (found bool, err error) {
	rec, found, err := c.tx.Get(key)
	if err != nil || !found {
		return false, err
	}
	if isCounter(&rec) && c.server.Store.Clustered() {
		return false, errCollection
	}
	return c.tx.Delete(key)
}

func isCounter(rec *api.Record) bool { return rec.Counter || rec.HasFraction }
