// Package service implements the interfaces of package api on top of the replica: it translates requests, applies the
// bounds of the node, waits until writes are on disk, and translates answers and errors.
//
// The packages decide, kvstore, statements and admin below this one do so for calls, for the store, for bills, and for policies,
// teams and keys.
//
// A [Process] exists from the start of a node, and a [Service] from the moment at which its replica is loaded. Package api
// admits no call of a Service before that.
//
// A [Service] is safe for concurrent use. It has no goroutines of its own; change streams run as tasks of the node. What a
// call has written is on disk when the call returns.
package service
