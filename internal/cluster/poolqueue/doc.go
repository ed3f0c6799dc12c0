// Package poolqueue keeps the queue of each pool with an upstream on the deciding node of that pool.
//
// Any node passes on the state of a call, and no request between nodes waits for a slot: the deciding
// node tells the others when their calls can start. Nothing is durable. Callers repeat the state of
// each call, from which the next node rebuilds the queue of a failed one. A standby has a copy of the
// slots that the queue has learned for middlewares. All methods are safe for concurrent use.
package poolqueue
