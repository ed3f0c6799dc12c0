package refill

import "slices"

// This file connects the transfers of a pool to the caller, which owns the network and the
// goroutines. transfer.go has the rules of a transfer. The asking node runs Collect, and the other
// nodes answer with Give. Collect releases the pool's lock while the questions travel, so that
// other requests can go on.

// EnableTransfers lets pools ask other nodes for tokens, from the next SetMembers on. A pool calls
// start, with its lock held, for each new transfer. The caller then calls [Pool.Collect] in another
// goroutine. start returns a channel that is closed afterwards; see [Ticket.Ended].
func (c *Controller) EnableTransfers(start func(*Pool, *Transfer) <-chan struct{}) {
	c.startTransfer.Store(&start)
}

// Ended returns the channel that the caller of EnableTransfers gave to the ticket's transfer.
func (k *Ticket) Ended() <-chan struct{} { return k.transfer.Load().wait }

func (p *Pool) startTransferLocked(t *Transfer) { t.wait = (*p.c.startTransfer.Load())(p, t) }

func (p *Pool) setPeersLocked(m *Members, now int64) {
	if p.c.startTransfer.Load() == nil {
		return
	}
	others := slices.DeleteFunc(slices.Clone(m.Ready), func(id uint64) bool { return id == p.c.opts.Self })
	p.part.roundTrip = m.RoundTrip
	// Ready has the reachable members, and serving counts all members that have not stopped
	// cleanly, this node included.
	reachesAll := len(others) >= m.serving()-1
	p.part.SetPeers(now, others, reachesAll)
}

// Collect runs a transfer as soon as the previous one of the pool has ended. ask sends the
// questions of a round at the same time, and stores the answers that arrive within the transfer's
// Timeout.
func (p *Pool) Collect(t *Transfer, now func() int64, ask func([]Question)) {
	if t.turn != nil {
		<-t.turn
	}
	for {
		questions := p.Step(now, t)
		if len(questions) == 0 {
			return
		}
		ask(questions)
	}
}

// Step is one round of Collect, for a caller that cannot block; see [Part.Step].
func (p *Pool) Step(now func() int64, t *Transfer) []Question {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.part.Step(now(), t)
}

// Give answers a valid Ask of another node. The answer may leave at once.
func (p *Pool) Give(now int64, ask Ask) Answer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.part.Give(now, ask)
}

// awaited lists the tickets of an agent. Its own buckets are charged only when a request is
// admitted, so without this list all of its waiting requests would count on the same tokens.
type awaited struct {
	tickets []*Ticket
	tokens  int64
}

func (w *awaited) add(k *Ticket) {
	w.tickets = append(w.tickets, k)
	w.tokens += k.tokens
}

// awaitedTokens returns the µtok for which requests of the agent wait. A ticket is decided when it
// was paid or refused. Tickets leave the list only from its front, so a decided one still counts
// while an older one waits.
func (a *Agent) awaitedTokens() int64 {
	w := a.awaited
	if w == nil {
		return 0
	}
	for len(w.tickets) > 0 && w.tickets[0].Decided() {
		w.tokens -= w.tickets[0].tokens
		w.tickets = w.tickets[1:]
	}
	if len(w.tickets) == 0 {
		a.awaited = nil
	}
	return w.tokens
}
