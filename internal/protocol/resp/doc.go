// Package resp serves clients of Redis: it translates commands in the protocol of Redis (RESP2 and RESP3) into
// operations of the API. CL.THROTTLE is the command of the module redis-cell; the other commands read and write the
// key-value store.
//
// Every write runs in a transaction of the store: one for a command, for EXEC, or for a script. A transaction that fails changes nothing.
// On a cluster, a write that depends on a read runs on the deciding node of its first key.
//
// Each connection has a goroutine. Stop waits for commands in progress. The replies to writes are sent when the writes are on
// disk; the writes that a client sends together share one wait.
package resp
