package peering

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

// A write that asks for replicas waits until peers have it on their disks. While such writes occur, each push on a stream asks the
// peer for a confirmation: an acknowledgement after a flush. Confirmations only save pulls. If none comes, the write pulls as well.
const (
	// confirmFor is how long pushes ask for confirmations after a write has wanted one. The push of a write leaves before the write
	// begins to wait, so the time has to reach to the next write of the client.
	confirmFor = 200 * time.Millisecond
	// confirmTimeout is how long a receiver waits for its disk. Meanwhile, the pushes of the sender fill its outbox.
	confirmTimeout = 200 * time.Millisecond
	// confirmRest is how long a peer is not asked again after it has not confirmed a push, for example because its stream has failed.
	confirmRest = time.Second
)

// confirmations is what the writes that wait share with the outboxes.
type confirmations struct {
	until atomic.Int64 // mono ns

	mu       sync.Mutex
	answered chan struct{} // nil if no write waits for it
}

// WantConfirmations makes the next pushes ask for confirmations. It returns the peers from which one is on its way, and a channel
// that is closed when any peer has answered such a push. The acknowledgements of all other peers have been passed to OnAck.
func (t *Peers) WantConfirmations(mono int64) (coming []crdt.NodeID, answered <-chan struct{}) {
	c := &t.confirmations
	c.until.Store(mono + confirmFor.Nanoseconds())
	c.mu.Lock()
	if c.answered == nil {
		c.answered = make(chan struct{})
	}
	answered = c.answered
	c.mu.Unlock()

	t.Mu.RLock()
	defer t.Mu.RUnlock()
	for _, p := range t.Live {
		p.outbox.hurry()
		if p.outbox.waits() && p.shouldConfirm() || p.confirming.Load() {
			coming = append(coming, p.member.Load().Node)
		}
	}
	return coming, answered
}

func (p *peer) shouldConfirm() bool {
	now := p.sent.Load()
	return now >= p.confirmsFrom.Load() && now < p.table.confirmations.until.Load()
}

// beginConfirming reports whether the next push asks for a confirmation.
func (p *peer) beginConfirming() bool {
	confirm := p.shouldConfirm()
	p.confirming.Store(confirm)
	return confirm
}

// endConfirming wakes the writes that wait, also after a push that has failed.
func (p *peer) endConfirming(confirmed bool) {
	if !confirmed {
		p.confirmsFrom.Store(p.sent.Load() + confirmRest.Nanoseconds())
	}
	p.confirming.Store(false)
	c := &p.table.confirmations
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answered != nil {
		close(c.answered)
		c.answered = nil
	}
}

// fetchRelayed gets the last changes of a failed node from a peer that pulls. A write of that peer
// may wait for their acknowledgement, and the next periodic pull from it could come too late.
func (x *Exchange) fetchRelayed(ctx context.Context, q *antientropy.Pull) {
	m, alive := x.Peers.Find(q.Run.Origin)
	isUseful := alive && !x.isFetchingFrom(q.Run.Origin) && x.Replica.Peers.CanRelay(x.Now(), q)
	if !isUseful || !x.fetchingRelayed.CompareAndSwap(false, true) {
		return
	}
	defer x.fetchingRelayed.Store(false)
	ctx, cancel := context.WithTimeout(ctx, x.Client.Distances.Timeout(m.Node, shortPull))
	defer cancel()
	if x.Pull(ctx, m) == nil {
		x.storeMerged()
	}
}

// isFetchingFrom reports whether a pull is under way that a further pull from a peer would repeat.
func (x *Exchange) isFetchingFrom(peer crdt.Origin) bool {
	current := x.closingGap.Load()
	return x.catchingUp.Load() || current != nil && *current == peer
}

// storeMerged writes what this node has merged to its disk. It returns earlier if that takes too long.
func (x *Exchange) storeMerged() {
	ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
	defer cancel()
	x.Replica.Node.RequestFull()
	_ = x.Wait(ctx, x.Replica.Node.RequestFlush()) // after an error, the acknowledgement names less
}
