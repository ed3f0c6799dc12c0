package refill

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// The bucket of a pool holds the refill of its queue delay, which may be less than a round trip to
// another region. Suppose that the delay is 50 ms, and B is 80 ms away from A. B's bucket is full
// again before A's next question arrives, and a round that only levels two equal buckets would
// fetch at most half of it.
//
// So a transfer across regions has one round, which also asks for what the waiting requests lack.
// The tickets of requests that are still unpaid move on to the next transfer, up to three times.

const (
	// farRoundTrip is the round trip from which a member counts as being in another region.
	farRoundTrip = 25 * time.Millisecond
	// maxMoves is how often a ticket moves on to the next transfer.
	maxMoves = 3
)

// askAtOnce returns the questions of the only round. Each node is asked in proportion to what it
// had last time.
func (p *Part) askAtOnce(now int64, t *Transfer) []Question {
	list := p.askToLevel(now, t)
	// A tier says how far a request may drain a bucket: guaranteed, planned and borrowed, from the
	// furthest to the least. The tickets are sorted in that order. The first attempt asks only for
	// spare tokens, which are those of the borrowed tier.
	tier := mlrefill.Borrowed
	if len(t.tickets) > 0 && t.tickets[0].moves > 0 {
		tier = t.tickets[0].tier // the spare tokens have not sufficed
	}
	var need int64
	for _, k := range t.tickets {
		if k.tier <= tier {
			need += k.lacks()
		}
	}
	weight := func(q *Question) float64 { return float64(max(p.peer(q.Node).had[tier], ratelimit.Token)) }
	total := 0.0
	for i := range list {
		total += weight(&list[i])
	}
	for i := 0; i < len(list) && need > 0; i++ {
		q := &list[i]
		if tier != mlrefill.Borrowed {
			q.Ask = Ask{Tier: tier} // levelling must not take a reserve
		}
		q.Ask.Need = min(scaled(need, weight(q)/total)+1, unlimitedDebt)
	}
	return list
}

// moveOn passes the tickets that further rounds like this one can pay to the next transfer. The
// first of them keeps the spare tokens, which have found no room in the bucket.
func (p *Part) moveOn(t *Transfer, spare int64) {
	var moved []*Ticket
	var wanted int64
	t.tickets = slices.DeleteFunc(t.tickets, func(k *Ticket) bool {
		// Assume that each remaining round brings what this one has brought, plus what the other
		// nodes still had for the tier.
		expected := int64(maxMoves-k.moves) * (t.received + max(t.elsewhere[k.tier], 0))
		if k.moves == maxMoves || wanted+k.lacks() > expected {
			return false
		}
		advance := min(spare, k.lacks())
		spare -= advance
		k.advance += advance
		k.moves++
		wanted += k.lacks()
		moved = append(moved, k)
		return true
	})
	if len(moved) == 0 {
		return
	}
	if p.next == nil {
		p.enqueue()
	}
	for _, k := range moved {
		k.transfer.Store(p.next)
	}
	p.next.tickets = append(moved, p.next.tickets...)
	p.next.wanted = min(p.next.wanted+wanted, unlimitedDebt)
}
