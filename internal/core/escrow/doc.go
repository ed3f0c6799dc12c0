// Package escrow keeps one node's rights to one strict limit in an [Account], and moves rights
// between nodes with a [Transfer]. Package rights decides which part each node has. See
// docs/internals/glossary.md for the common terms.
//
// An account has the kind Refilling for a rate, Periodic for a budget, and Concurrent for a limit
// of concurrency. An account is closed if this node has no part of the limit at present, and
// unanswered if a node with a part did not answer the last transfer. A budget is paused while it is
// not strict, after it has been strict in this period.
//
// The invariant is that rights are never created: a node deducts rights on its disk before another
// node adds them, and a refund returns rights only to a node that has spent them.
//
// The package knows no cell, and takes what it needs of one as [Terms]. The caller serialises the
// calls to an account and to its transfers. [Transfer.Collect] and [Answers] need no such lock.
package escrow
