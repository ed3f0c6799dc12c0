// Package decide is the one path that a call takes through a node, whichever listener has received it.
// [Decider.Admit] allows or denies a call, and [Decider.End] settles or cancels its hold. A step for
// every call belongs into one of these two functions; docs/internals/architecture.md lists the steps.
//
// An attempt asks the limits once. A call that waits makes several attempts, and counts in the metrics
// only with the answer that its caller gets. A need is the limit, and the amount, for which it waits.
//
// A [Decider] is safe for concurrent use, and has no goroutines. When Admit returns, the call is as
// durable as its policy says. When End returns, the same holds for the settlement, unless its caller
// cannot wait: that caller gets the flush to wait for.
package decide
