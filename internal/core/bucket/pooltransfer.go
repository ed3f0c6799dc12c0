package bucket

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file lets a call wait for tokens that other nodes have of a pool. Each node has only a part
// of a pool. Without the wait, a node would deny a burst that exceeds its own part, although the
// whole pool has room for it.
//
// A call can have several debits. Suppose that a call needs 40 tokens at A, which has 30, while B
// has plenty:
//
//  1. drawOf describes the debit to the pool. The pool returns a ticket instead of a decision.
//  2. repeatAfter stores the ticket in the request, and tells the caller to repeat the call when the
//     transfer has ended.
//  3. B answers in GivePoolTokens. The transfer decides the ticket: it pays the 40 tokens into the
//     ticket, or refuses it if the nodes have too few.
//  4. The repeated call presents its ticket through drawOf, and the pool admits or denies it without
//     a second wait. dropTickets then removes the ticket from the request.
//
// The invariant is that the pool pays for an admitted call once. In step 3, the 40 tokens leave the
// buckets of the pool, for example A's 30 and 10 from B. The repeated call spends them from the
// ticket, and not from the bucket. The call's own limits are charged only then. If one of those
// denies it, the tokens in the ticket expire, so the pool admits less, and never more.
//
// Demand is the number of tokens that calls ask for, from which the pool forecasts its load. A
// repeated call must not count as demand again, or the pool would see 80 tokens in the example.

// EnablePoolTransfers makes pools ask the other nodes for tokens.
func (t *Table) EnablePoolTransfers() { t.opts.Refill.EnableTransfers(t.Requests.StartPool) }

// GivePoolTokens answers the valid question of another node. A pool that this node does not know
// has no tokens.
func (t *Table) GivePoolTokens(now crdt.Instant, tenant, name string, ask refill.Ask) refill.Answer {
	if p := t.opts.Refill.Pool(tenant, name); p != nil {
		return p.Give(now.Mono, ask)
	}
	return refill.Answer{}
}

// ticket is the place of a call in the transfer of a pool. It implements ratelimit.Pending.
type ticket struct {
	*refill.Ticket
	pool    *refill.Pool
	counted int // debits of the call that were counted as demand
	waits   int
}

// drawOf describes the i-th debit of a call to its pool. tokens is the amount of the debit, and
// level is what the debit's own bucket holds. In the result:
//
//   - Tokens is what the pool pays. That is less than the debit if the caller has bounded it by
//     PoolTokens.
//   - Fits and Spare compare the whole debit with its own bucket. The pool denies a debit that does
//     not fit. It lets one wait only if Spare covers the agent's calls that wait already.
//   - Await is the amount for which the call may wait, and stays 0 if the request forbids waiting.
//     The pool ignores it if the debit has a ticket.
//   - Ticket is the call's ticket of this pool. It has the payment for all the call's debits of
//     that pool, and each spends its own amount.
//   - Counted is set if an earlier attempt of the call has already counted this debit as demand.
//     Retry means that the client has sent the request before, and was denied.
func drawOf(q *ratelimit.Request, p *refill.Pool, i int, tokens, level int64) refill.Draw {
	d := refill.Draw{Tokens: tokens, Fits: level >= tokens, Spare: level - tokens, Retry: q.Retry, Counted: q.Counted}
	if q.PoolTokens != 0 {
		d.Tokens = min(tokens, q.PoolTokens)
	}
	if !q.NoPoolWaits {
		d.Await = d.Tokens
	}
	for _, pending := range q.Pending {
		if k, ok := pending.(*ticket); ok {
			if k.pool == p {
				d.Ticket = k.Ticket
			}
			d.Counted = d.Counted || i < k.counted
		}
	}
	return d
}

// repeatAfter makes the caller repeat a call after the transfer that its i-th debit waits for. The
// caller has returned what the earlier debits have drawn, so the repetition draws them again. Their
// demand stays counted: if the debit 1 waits, counted is 2, and only the debits from 2 on add
// demand.
func repeatAfter(q *ratelimit.Request, p *refill.Pool, i int, k *refill.Ticket, out *Outcome) {
	q.Pending = append(q.Pending, &ticket{Ticket: k, pool: p, counted: i + 1})
	out.Again, out.Wait = true, out.Wait.Join(commit.Wait{Peers: k.Ended()})
}

// repeatedTooEarly reports whether a ticket of a call is still undecided, and then makes the caller
// wait again. That happens in a batch, which waits for only one of its transfers. A node that stops
// runs no transfers, so the number of waits is limited. After the last one, the undecided ticket
// pays nothing, and the pool decides by this node's bucket.
func repeatedTooEarly(q *ratelimit.Request, out *Outcome) bool {
	for _, pending := range q.Pending {
		if k, ok := pending.(*ticket); ok && !k.Decided() && k.waits < escrow.MaxTries {
			k.waits++
			out.Again, out.Wait = true, out.Wait.Join(commit.Wait{Peers: k.Ended()})
		}
	}
	return out.Again
}

// dropTickets ends the waits of a call that the pools have decided. If its caller tries again, it
// may wait again.
func dropTickets(q *ratelimit.Request) {
	q.Pending = slices.DeleteFunc(q.Pending, func(p ratelimit.Pending) bool {
		_, is := p.(*ticket)
		return is
	})
}
