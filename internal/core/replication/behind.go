package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A node that merges more slowly than a peer writes still hears from that peer all the time, so the
// peer's staleness stays low. The times in its pages cannot show the backlog either, because the
// clocks may differ. But acknowledgements travel apart from the pushes, and overtake the backlog.
//
// Suppose that A acknowledges its own seq 900 while B has merged up to 500. B notes the time, and
// reaches 900 eight seconds later. B is then at least 8 s behind A. It keeps reporting that while it
// waits for the seq of A's next acknowledgement, unless that wait has already taken longer.

// backlog measures how far this node is behind the changes of one peer.
type backlog struct {
	run     crdt.Origin
	awaited uint64        // a seq of run that this node lacks; 0 = none
	since   int64         // mono ns at which the peer named it
	last    time.Duration // how long the previous seq was awaited
}

// followBacklog takes the seq up to which a peer has stored its present run, or 0 if only this node
// has made progress.
func (s *State) followBacklog(tx commit.Tx, p *peer, stored uint64) {
	b := &p.backlog
	if b.run != p.run {
		*b = backlog{run: p.run}
	}
	have := s.knownUpTo(tx, b.run)
	if b.awaited != 0 && have >= b.awaited {
		b.awaited, b.last = 0, time.Duration(tx.Now.Mono-b.since)
	}
	switch {
	case b.awaited != 0 || stored == 0:
	case stored > have:
		b.awaited, b.since = stored, tx.Now.Mono
	default:
		b.last = 0
	}
}

// behind returns for how long the changes of a peer wait before this node has them. Nothing is
// known about a peer that is not alive.
func (p *peer) behind(now crdt.Instant) time.Duration {
	b := &p.backlog
	switch {
	case p.state != PeerAlive || b.run != p.run:
		return 0
	case b.awaited == 0:
		return b.last
	}
	return max(b.last, time.Duration(now.Mono-b.since))
}
