package bucket

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
)

// A request under a strict limit may lack rights on this node, while other nodes have some. A
// decision cannot wait for them under the lock of its shard. So it prepares a transfer for each
// such limit, returns a wait, and the caller repeats the request when the answers have arrived.
// The request keeps its transfers in Pending from one attempt to the next.
//
// A transfer starts only if the request lacks nothing but rights. Suppose that a call at A lacks
// 20 tokens of a strict budget, and also exceeds its rate. It is denied at once, because fetching
// the 20 from B would only delay that denial.
//
// The invariant is that a transfer creates no rights. A peer deducts them, and stores that, before
// it answers; see GiveRights. This node adds them only in Account.Receive. An answer that is lost
// or ignored can thus leave the nodes too few rights, but never too many. The estimates and pauses
// in this file only decide whether asking is worth while.
//
// The rows show, with a delay, what the whole limit has left.

// transferOf returns the last transfer of a request for a bucket, or nil.
func transferOf(q *ratelimit.Request, c *cell) *escrow.Transfer {
	for _, p := range q.Pending {
		if g, ok := p.(*escrow.Transfer); ok && g.Bucket == c.borrowKey() {
			return g
		}
	}
	return nil
}

// prepareTransfer returns a transfer for what a request lacks, or nil if the request must be
// denied. A new transfer has no effect until requestRights starts it.
func (t *Table) prepareTransfer(c *cell, d *debit, now crdt.Instant, q *ratelimit.Request, missing int64) *escrow.Transfer {
	// before is the request's previous transfer for this limit. It is nil in the first attempt,
	// which InFlight and GiveUp allow.
	before := d.transfer
	// The request was repeated because the transfer of another limit has ended, while this one
	// still runs. It waits again, but only a bounded number of times, because a node that stops
	// sends no transfers.
	if before.InFlight() {
		if !before.WaitAgain() {
			return nil
		}
		return before
	}
	s := c.strict()
	var call int64
	// A limit that holds only a few calls moves each call as a whole, so that its tokens are not
	// scattered over the nodes.
	if c.movesWholeCalls(s, now.Mono, d.amount, d.size) {
		call = d.amount
	}
	// The request has used all its tries. If the replicated rows still say that the call fits, this
	// node corrects its estimate of the whole limit by the answers of the peers.
	if before.GiveUp() {
		// The rows can show too much: a node whose part is full loses its refill, and no row
		// records that. Suppose that the rows show 12 for a call of 10, while this node has 3 and
		// the peers have answered 4. The estimate becomes 7. With 12, it would end each pause
		// below, and every further call would ask in vain.
		if c.fitsElsewhere(s, now.Mono, call) {
			c.setWholeLeft(now.Mono, s.Left(now.Mono)+s.LeftElsewhere())
		}
		return nil
	}
	// After questions that brought too little, the account pauses. A refund shortens that pause,
	// and rows that show room for the call end it.
	s.ReviewBackoff(c.refunded, c.fitsElsewhere(s, now.Mono, call))
	if !t.mayTransfer(s, now) {
		return nil
	}
	g := s.Prepare(c.key(), missing, call, before)
	if before == nil {
		q.Pending = append(q.Pending, g)
		return g
	}
	q.Pending[slices.Index(q.Pending, ratelimit.Pending(before))] = g
	return g
}

// collectDebt asks the other nodes to pay what this node has charged beyond its rights. Otherwise
// they would admit requests with rights that are spent. Suppose that A has 10 and B has 50, and A
// must charge 30 for a call that has run. The limit has 30 left, but B would admit 50. So A, at
// −20, fetches 20 from B, which leaves 0 and 30.
func (t *Table) collectDebt(c *cell, now crdt.Instant) {
	if s := c.strict(); s != nil && c.policy.Strict && s.Kind() != escrow.Concurrent {
		if debt := -t.binder.strictOf(c, now).Left(now.Mono); debt > 0 {
			t.askForDebt(c, s, now, debt)
		}
	}
}

func (t *Table) askForDebt(c *cell, s *escrow.Account, now crdt.Instant, debt int64) {
	if !s.Busy() && t.mayTransfer(s, now) {
		t.Requests.Start(s.AskForDebt(c.key(), debt))
	}
}

// mayTransfer reports whether it is useful to ask the other nodes.
func (t *Table) mayTransfer(s *escrow.Account, now crdt.Instant) bool {
	return s.MayAsk(now.Mono) && len(t.View().Peers) > 0 && t.Requests.Available()
}

// transferAll starts the questions for all debits that were denied, if all of them lack rights
// only. It reports whether the call is to be repeated after out.Wait. With false, the denial
// stands.
func (t *Table) transferAll(debits []debit, now crdt.Instant, out *Outcome) bool {
	for i := range debits {
		if d := &debits[i]; d.verdict == denied && !d.mayWait() {
			t.noteDenial(debits)
			return false
		}
	}
	for i := range debits {
		if d := &debits[i]; d.verdict == denied {
			out.Again, out.Wait = true, out.Wait.Join(t.requestRights(d, now))
		}
	}
	// A bucket with the durability `reserve` needs a mark on the disk before it admits the call.
	// Asking for it during the transfer saves the repeated call a second wait.
	var marks Outcome
	for i := range debits {
		if d := &debits[i]; d.amount > 0 && d.c != nil && d.c.limit().Durability == ratelimit.Reserve {
			t.coverLocked(d.sh, d.c, d.amount, &marks)
		}
	}
	out.Wait = out.Wait.Join(marks.Wait)
	return out.Again
}

// mayWait reports whether a denied debit lacks only rights that a transfer or a flush can bring.
// awaitsFlush means that the rights were just carried over from the previous period, and may be
// spent only when that is on the disk.
func (d *debit) mayWait() bool { return d.transfer != nil || d.awaitsFlush }

// requestRights starts the prepared transfer of a debit, and returns what the request waits for.
func (t *Table) requestRights(d *debit, now crdt.Instant) commit.Wait {
	s, g := d.rights, d.transfer
	switch {
	case d.awaitsFlush:
		return t.node.RequestFlush()
	case g.Started():
		return commit.Wait{Peers: g.Ended()}
	}
	s.Begin(g, now.Mono)
	return t.Requests.Start(g)
}

// noteDenial counts the limits that deny for lack of rights. Only their debits have d.rights set.
// d.left is the remainder that the answer reports. It is cut to less than the request needs, so
// that a denial does not report enough tokens because other nodes have them.
func (t *Table) noteDenial(debits []debit) {
	for i := range debits {
		d := &debits[i]
		if d.rights == nil {
			continue
		}
		d.left = min(d.left, d.amount-1)
		if d.rights.Closed() {
			t.strict.deniedNoRights.Add(1)
		} else if d.rights.Unanswered() {
			t.strict.deniedElsewhere.Add(1)
		}
	}
}

// EndTransfer adds the rights that have arrived, and wakes the caller of the request.
func (t *Table) EndTransfer(now crdt.Instant, g *escrow.Transfer, results []escrow.Result) {
	defer t.Requests.EndTransfer(g)
	sh, c, _ := t.editor.lockCell(now, crdt.KindBucket, g.Bucket, lookup{}) // the transfer ends even if there is no cell
	defer sh.mu.Unlock()
	g.End()
	if c == nil {
		return
	}
	t.editor.bindIfDueLocked(sh, c, now)
	// The policy has changed during the transfer, so nothing needs the rights any more. Abandon
	// frees the room that Begin has reserved for them in this node's bucket, and adds no tokens.
	if !c.policy.Strict {
		g.Abandon(now.Mono)
		return
	}
	s := t.binder.strictOf(c, now)
	// The reserved room may have stopped the refill, which the record does not show.
	if g.Room > 0 {
		t.Cells.markDirtyLocked(sh, c)
	}
	// Receive reports whether rights have arrived. It ignores answers that belong to an earlier
	// division of the limit, or to another kind of limit. The rights pay a debt first, and the node
	// asks again if some of the debt remains.
	hasChanged := s.Receive(now, g, results)
	hasNewRefund := s.AddressOwed(now.Mono, g, results)
	if hasChanged {
		t.Cells.markDirtyLocked(sh, c)
		t.collectDebt(c, now)
	}
	if hasNewRefund {
		t.forwardOwed(sh, c, s)
	}
	t.noteOwing(c, s)
	// The answers have just told what the other nodes have left. observeRights checks whether the
	// rights of all nodes still add up to the remainder of a budget.
	if s.AnsweredAt(now.Mono) {
		t.observeRights(c, s, now)
	}
}
