package bucket

import (
	"slices"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/peerqueue"
)

// This file applies refunds to strict limits. Under a strict limit, a node admits calls only with
// its rights. The rows only record what has happened.
//
// Any node may book a refund in its rows, but rights return only to nodes that have spent them. The
// invariant is that a refund of n returns at most n in total, and that no node takes back more than
// it has spent. Suppose that only B has spent tokens of a budget, namely 40, and that A and C each
// receive a refund of those 40. Both forward it to B. B takes back the first. No node has then
// spent anything, so the second is dropped. If A and C had added it to their own rights, they would have
// created 40 tokens.

// refundRights gives n back to the rights of this node, as far as this node has spent them, and
// forwards the remainder to the other nodes. isClaimed states that the nodes undo a duplicate of the
// refund.
func (t *Table) refundRights(sh *shard, c *cell, now crdt.Instant, n int64, isClaimed bool) {
	var claimed int64
	if isClaimed {
		claimed = n
	}
	// The agent's present plan lacks the budget. The refund returns when the budget does.
	if s := c.strict(); s != nil && s.Dormant() && !c.policy.Strict {
		s.Owe(n, claimed)
		return
	}
	if c.policy == nil || !c.policy.Strict {
		return
	}
	s := t.binder.strictOf(c, now)
	// Refund takes back at most what the account has spent, and returns the remainder. Of a rate,
	// that is the room in this node's bucket. If A has spent 10 and n is 30, A regains 10, and rest
	// is 20.
	//
	// ownNet is what this process has consumed and not refunded, according to its row. With it,
	// Refund also returns what this process consumed before a budget became strict, because that
	// has reduced the parts of the nodes. The row is this node's alone, so no other node claims the
	// same amount.
	rest := s.Refund(now.Mono, n, c.ownNet())
	if s.Kind() == escrow.Periodic {
		if rest > 0 && t.Requests.Enabled() {
			s.Owe(rest, claimed)
			t.forwardOwed(sh, c, s)
		}
		return
	}
	// Requests is the queue of messages to the peers. Without a peer, or while that queue is not
	// enabled, the remainder returns to no node's rights.
	if rest == 0 || len(t.View().Peers) == 0 || !t.Requests.Enabled() {
		return
	}
	// The message first asks what each peer has spent, and then divides rest among them: of 20, a
	// peer that has spent 15 gets 15, and the next one at most 5. It is never repeated, so a lost
	// message leaves too few rights until the refill has replaced them.
	g := s.ForwardRefund(c.key(), rest)
	// The refund must be on this node's disk before the peers hear of it. If a crash lost the
	// refund here, the client would send it again, and the peers would regain the rights twice.
	g.After = t.node.RequestFlush()
	t.Requests.StartRefund(g)
}

// correctRights adds diff to what was spent of a strict limit, for a change that may reverse what
// another node has admitted. This node pays a positive diff from its own rights, into debt if
// necessary. A negative diff is a refund, and returns to the nodes that have spent the rights. A charge first
// offsets the refunds that this node still owes.
func (t *Table) correctRights(now crdt.Instant, key string, diff int64) error {
	if diff == 0 || !t.Policies().Strict {
		return nil
	}
	return t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
		t.editor.bindIfDueLocked(sh, c, now)
		if diff < 0 {
			t.refundRights(sh, c, now, -diff, true)
		} else if s := c.strict(); s != nil {
			t.adjustRights(now, c, s.OffsetOwed(diff))
		} else {
			t.adjustRights(now, c, diff)
		}
		// true makes the next flush store the changed rights.
		return c.policy.Strict || c.strict() != nil
	})
}

// RefundBudgetRights returns the rights to n that the caller has booked as a refund, if the bucket
// belongs to a strict budget. A rate needs none, because its refill has replaced them.
func (t *Table) RefundBudgetRights(now crdt.Instant, key string, n int64) error {
	if rule := t.Policies().Of(key).Rule; rule != nil && rule.Budget == nil {
		return nil
	}
	return t.correctRights(now, key, -n)
}

const (
	// maxOwing bounds the budgets whose refunds a node repeats by itself. A further budget waits
	// until some node asks for its rights.
	maxOwing = peerqueue.MaxOpenRefunds
	// owedPerTick bounds the repetitions of one second.
	owedPerTick = 256
)

// owingBudgets has the keys of the budgets of which this node owes refunds, the longest waiting
// first.
type owingBudgets struct {
	mu   sync.Mutex // after that of a shard
	keys []string
	has  map[string]bool
}

// noteOwing lists a budget for RepeatRefunds if it owes a refund.
func (t *Table) noteOwing(c *cell, s *escrow.Account) {
	if s.Owes() {
		t.strict.owing.add(c.key())
	}
}

// OwingBudgets returns the smallest keys of the budgets that RepeatRefunds will look at.
func (t *Table) OwingBudgets(most int) (keys [][]byte) {
	l := &t.strict.owing
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range slices.Sorted(slices.Values(l.keys))[:min(most, len(l.keys))] {
		keys = append(keys, []byte(key))
	}
	return keys
}

// ResumeRefunds takes a result of OwingBudgets from before the start.
func (t *Table) ResumeRefunds(keys [][]byte) {
	for _, key := range keys {
		if _, err := crdt.ParseBucketKey(string(key)); err == nil {
			t.strict.owing.add(string(key))
		}
	}
}

func (l *owingBudgets) add(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.has[key] || len(l.keys) >= maxOwing {
		return
	}
	if l.has == nil {
		l.has = make(map[string]bool)
	}
	l.has[key] = true
	l.keys = append(l.keys, key)
}

func (l *owingBudgets) take(most int) (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := min(most, len(l.keys))
	keys, l.keys = l.keys[:n:n], l.keys[n:]
	for _, key := range keys {
		delete(l.has, key)
	}
	return keys
}

// forwardOwed sends what this node owes of a budget.
func (t *Table) forwardOwed(sh *shard, c *cell, s *escrow.Account) {
	t.noteOwing(c, s)
	if g := s.ForwardOwed(c.key()); g != nil {
		t.Cells.markDirtyLocked(sh, c)
		g.After = t.node.RequestFlush()
		t.Requests.StartRefund(g)
	}
}

// RepeatRefunds sends the refunds that have not reached their nodes yet. Call it once a second.
func (t *Table) RepeatRefunds(now crdt.Instant) {
	for _, key := range t.strict.owing.take(owedPerTick) {
		// After an error, the next question about the budget lists it again.
		_ = t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
			t.editor.bindIfDueLocked(sh, c, now)
			switch {
			case !c.policy.Strict:
			case t.Requests.Enabled():
				t.forwardOwed(sh, c, t.binder.strictOf(c, now))
			default: // The node is still starting.
				t.noteOwing(c, t.binder.strictOf(c, now))
			}
			return false
		})
	}
}
