package bucket

import (
	"github.com/openclaw/clawd/crdt"
)

// This file applies refunds to strict limits. Under a strict limit, a node admits calls only with
// its rights, which are the tokens that it may spend without asking another node. The rows, which
// are the replicated counters of consumption, only record what has happened.
//
// Any node may book a refund in its rows, but rights return only to nodes that have spent them.
// Suppose that only B has spent tokens of a budget, namely 40, and that A and C each receive a
// refund of those 40. Both forward it to B, which takes back 40 once. If A and C had added it to
// their own rights, they would have created 40 tokens.

// refundRights gives n back to the rights of this node, as far as this node has spent them, and
// forwards the remainder to the other nodes.
func (t *Table) refundRights(now crdt.Instant, c *cell, n int64) {
	if c.policy == nil || !c.policy.Strict {
		return
	}
	s := t.binder.strictOf(c, now)
	// ownNet is what this process has consumed and not refunded, according to its row.
	rest := s.Refund(now.Mono, n, c.ownNet())
	// Requests is the queue of messages to the peers. Without a peer, or while that queue is not
	// enabled, the remainder returns to no node's rights.
	if rest == 0 || len(t.View().Peers) == 0 || !t.Requests.Enabled() {
		return
	}
	g := s.ForwardRefund(c.key(), rest)
	// The refund must be on this node's disk before the peers hear of it. If a crash lost the
	// refund here, the client would send it again, and the peers would regain the rights twice.
	g.After = t.node.RequestFlush()
	t.Requests.StartRefund(g)
}

// correctRights adds diff to what was spent of a strict limit, for a change that may reverse what
// another node has admitted. This node pays a positive diff from its own rights. A negative diff is
// a refund, and returns to the nodes that have spent the rights.
func (t *Table) correctRights(now crdt.Instant, key string, diff int64) error {
	if diff >= 0 || !t.Policies().Strict {
		return t.SpendRights(now, key, diff)
	}
	return t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
		t.editor.bindIfDueLocked(sh, c, now)
		t.refundRights(now, c, -diff)
		return c.policy.Strict
	})
}
