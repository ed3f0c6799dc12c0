// Package escrow keeps one node's rights to one strict limit in an [Account], and moves rights
// between nodes with a [Transfer]. Rights are the tokens that a node may spend without asking
// another node. Package rights decides which part each node has.
//
// The invariant is that rights are never created: a node deducts rights on its disk before another
// node adds them, and a refund returns rights only to a node that has spent them.
//
// The package knows no cell, and takes what it needs of one as [Terms]. The caller serialises the
// calls to an account and to its transfers. [Transfer.Collect] and [Answers] need no such lock.
package escrow
