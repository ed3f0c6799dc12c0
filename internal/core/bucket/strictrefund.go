package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
)

// Any node may book a refund in its rows, but rights return only to nodes that have spent them. Otherwise, two nodes that refund the
// same consumption without knowing of each other would create rights.

// refundable is what a refund can return to this node.
func (s *strictCell) refundable(mono int64) int64 {
	switch s.kind {
	case refilling:
		return max(s.bucket.Room(mono), 0)
	case periodic:
		return max(s.stock.Used, 0)
	}
	return 0
}

// maxOpenRefunds bounds the transfers that are open when a refund is forwarded. Further refunds wait.
const maxOpenRefunds = 32 * maxOpenTransfers

// waitingRefunds are the refunds that have yet to be forwarded. Those of one bucket add up, so there is at most one for each bucket.
type waitingRefunds struct {
	order    []*Transfer
	byBucket map[refundTarget]*Transfer
}

type refundTarget struct {
	bucket string
	roster uint64
}

func (w *waitingRefunds) add(g *Transfer) {
	target := refundTarget{g.Bucket, g.roster}
	if earlier := w.byBucket[target]; earlier != nil {
		earlier.Need += g.Need
		earlier.After = earlier.After.Join(g.After)
		return
	}
	if w.byBucket == nil {
		w.byBucket = make(map[refundTarget]*Transfer)
	}
	w.byBucket[target] = g
	w.order = append(w.order, g)
}

// take removes the oldest refund. It returns nil if none waits.
func (w *waitingRefunds) take() *Transfer {
	if len(w.order) == 0 {
		return nil
	}
	g := w.order[0]
	w.order[0] = nil
	w.order = w.order[1:]
	delete(w.byBucket, refundTarget{g.Bucket, g.roster})
	return g
}

// refundRights returns n to the rights of this node as far as it has spent them, and forwards the rest to the other nodes.
func (t *Table) refundRights(now crdt.Instant, c *cell, n int64) {
	if c.policy == nil || !c.policy.Strict {
		return
	}
	s := t.strictOf(c, now)
	here := s.refundable(now.Mono)
	if s.kind == periodic && !t.WithholdsRests() { // this run may have consumed before the budget became strict
		here = max(here, min(c.ownNet(), s.stock.Used+s.before))
	}
	s.giveBack(now.Mono, min(n, here))
	if n <= here || len(t.view.Load().Peers) == 0 || !t.transfers.enabled.Load() {
		return
	}
	g := s.newTransfer(c, forRefund, n-here)
	g.After = t.node.RequestFlush() // a client would repeat a refund that a crash has lost
	t.transfers.startRefund(g)
}

// correctRights is SpendRights for a change that may reverse what another node has admitted.
func (t *Table) correctRights(now crdt.Instant, key string, diff int64) error {
	if diff >= 0 || !t.policies.Load().Strict {
		return t.SpendRights(now, key, diff)
	}
	return t.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
		t.bindIfDueLocked(sh, c, now)
		t.refundRights(now, c, -diff)
		return c.policy.Strict
	})
}

// forwardRefund asks what the nodes have spent, and then divides the refund among them. It sends each part once, because a node
// would return it again.
func (g *Transfer) forwardRefund(results []TransferResult, ask func([]TransferQuestion)) {
	g.round(results, ask, func(*TransferResult) (need, wish int64) { return 0, 0 })
	var list []TransferQuestion
	rest := g.Need
	for i := range results {
		if a := &results[i]; !a.Silent && min(a.Spent, rest) > 0 {
			q := TransferQuestion{Node: a.Node, Ask: rights.Ask{Bucket: []byte(g.Bucket), Roster: g.roster, Refund: min(a.Spent, rest)}}
			list, rest = append(list, q), rest-q.Ask.Refund
		}
	}
	ask(list)
}
