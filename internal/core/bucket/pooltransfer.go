package bucket

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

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

// drawOf describes the i-th debit of a call to its pool.
func drawOf(q *ratelimit.Request, p *refill.Pool, i int, tokens, level int64) refill.Draw {
	d := refill.Draw{Tokens: tokens, Fits: level >= tokens, Spare: level - tokens, Retry: q.Retry}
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

// repeatAfter makes the caller repeat a call after the transfer that its i-th debit waits for.
func repeatAfter(q *ratelimit.Request, p *refill.Pool, i int, k *refill.Ticket, out *Outcome) {
	q.Pending = append(q.Pending, &ticket{Ticket: k, pool: p, counted: i + 1})
	out.Again, out.Wait = true, out.Wait.Join(commit.Wait{Peers: k.Ended()})
}

// repeatedTooEarly reports whether a ticket of a call is still undecided, and then makes the
// caller wait again. That happens in a batch, which waits for only one of its transfers. A node
// that stops runs no transfers, so the number of waits is limited.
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
