package replica

import (
	"slices"

	"github.com/openclaw/clawd/node/refill"
)

// PoolGather is what a Gather of a pool has in addition. The requests of a pool share a transfer, so one
// Gather is started for the transfer, and each call keeps another one with its ticket.
type PoolGather struct {
	*refill.Pool
	Transfer *refill.Transfer

	ticket  *refill.Ticket
	counted int // debits of the call that were counted as demand
	waits   int
}

// EnablePoolTransfers makes pools ask the other nodes for tokens. Gathers returns these transfers, too,
// and the caller runs each with CollectPool.
func (lim *limiter) EnablePoolTransfers() {
	lim.opts.Refill.EnableTransfers(func(p *refill.Pool, t *refill.Transfer) uint64 {
		return lim.strict.gathers.start(&Gather{Pool: &PoolGather{Pool: p, Transfer: t}})
	})
}

// CollectPool runs the transfer of a pool and wakes its requests; see [refill.Pool.Collect].
func (lim *limiter) CollectPool(g *Gather, now func() Instant, ask func([]refill.Question)) {
	defer lim.strict.gathers.end(g)
	g.Pool.Collect(g.Pool.Transfer, func() int64 { return now().Mono }, ask)
}

// GivePoolTokens answers the valid question of another node. A pool that this node does not know has no tokens.
func (lim *limiter) GivePoolTokens(now Instant, tenant, name string, ask refill.Ask) refill.Answer {
	if p := lim.opts.Refill.Pool(tenant, name); p != nil {
		return p.Give(now.Mono, ask)
	}
	return refill.Answer{}
}

// noPoolWaits marks a request that does not wait for transfers of pools.
var (
	noPoolWaits         = &Gather{Pool: new(PoolGather)}
	onlyNoPoolWaits any = pendingRights{noPoolWaits} // saves an allocation per request
)

func forbidPoolWaits(q *Request) {
	if list, _ := q.Pending.(pendingRights); len(list) == 0 {
		q.Pending = onlyNoPoolWaits
	} else if !slices.Contains(list, noPoolWaits) {
		q.Pending = append(list, noPoolWaits)
	}
}

// drawOf describes the i-th debit of a call to its pool.
func drawOf(q *Request, p *refill.Pool, i int, tokens, level int64) refill.Draw {
	d := refill.Draw{Tokens: tokens, Fits: level >= tokens, Spare: level - tokens, Retry: q.Retry, Await: tokens}
	list, _ := q.Pending.(pendingRights)
	for _, g := range list {
		switch {
		case g.Pool == nil:
			continue
		case g == noPoolWaits:
			d.Await = 0
		case g.Pool.Pool == p:
			d.Ticket = g.Pool.ticket
		}
		d.Counted = d.Counted || i < g.Pool.counted
	}
	return d
}

// awaitTicket makes the caller repeat a call after the transfer that its i-th debit waits for.
func awaitTicket(q *Request, p *refill.Pool, i int, k *refill.Ticket, out *Outcome) {
	list, _ := q.Pending.(pendingRights)
	q.Pending = append(list, &Gather{Pool: &PoolGather{Pool: p, ticket: k, counted: i + 1}})
	out.Again, out.Wait = true, joinWaits(out.Wait, k.Wait())
}

func hasTicket(g *Gather) bool { return g.Pool != nil && g.Pool.ticket != nil }

// awaitOpenTicket makes a call wait again if it was repeated too early, because a batch waits for only one
// transfer. A node that stops runs no transfers, so the number of waits is limited.
func awaitOpenTicket(q *Request, out *Outcome) bool {
	list, _ := q.Pending.(pendingRights)
	for _, g := range list {
		if hasTicket(g) && !g.Pool.ticket.Decided() && g.Pool.waits < maxTries {
			g.Pool.waits++
			out.Again, out.Wait = true, joinWaits(out.Wait, g.Pool.ticket.Wait())
		}
	}
	return out.Again
}

// dropTickets ends the waits of a call that the pools have decided. If its caller tries again, it may wait again.
func dropTickets(q *Request) {
	if list, _ := q.Pending.(pendingRights); slices.ContainsFunc(list, hasTicket) {
		q.Pending = slices.DeleteFunc(list, hasTicket)
	}
}
