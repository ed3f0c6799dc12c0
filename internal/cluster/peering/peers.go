package peering

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Peers is the table of the nodes that this one synchronises with, each with its queue of
// pushes. A member becomes a peer when it has authenticated itself, see peer.authentic.
type Peers struct {
	client          *Client
	group           *task.Group
	OnAck           func(*antientropy.Ack)      // a peer reported what it has
	OnForgotten     func(error)                 // a peer reported that the cluster has forgotten this node
	OnLostPush      func()                      // a push may not have arrived; optional
	OnAuthenticated func()                      // a peer has authenticated itself
	OnRejected      func(string)                // peers refuse this node, "" = they no longer do
	Stored          func() map[crdt.NodeID]bool // the nodes of which the store has rows
	Log             *slog.Logger
	// AckInterval is the time after which a push asks for an acknowledgement. 0 = every push asks.
	AckInterval time.Duration
	metrics     *Metrics

	urgent atomic.Int64 // mono ns of the last push for whose acknowledgement something may wait

	confirmations confirmations

	assessing sync.Mutex // taken before mu

	Mu     sync.RWMutex
	Live   map[crdt.Origin]*peer // by run: each process has rows of its own, also two on copies of one data directory
	silent []membership.Member   // of which the store has rows, neither alive nor left
}

// peer is one live process.
type peer struct {
	table     *Peers
	outbox    *outbox
	member    atomic.Pointer[membership.Member] // its phase and its addresses change
	sent      atomic.Int64                      // mono ns of the last page offered
	address   atomic.Pointer[string]            // where it has answered authentically; nil = nowhere yet
	authentic atomic.Bool                       // it has proved to be a node of this cluster, by an answer or by a push
	refuses   atomic.Bool                       // its last answer to a push, or to the first request, was a refusal

	confirming   atomic.Bool  // a push with flagConfirm awaits its answer
	confirmsFrom atomic.Int64 // mono ns before which no push has that flag, because the last one was not confirmed

	delay delayMeter

	// Only the goroutine of the outbox uses these.
	stream *stream // nil = pushes are requests
	asked  int64   // the value of sent at the last acknowledgement
}

// NewPeers returns an empty table. Set its fields before the first Update.
func NewPeers(client *Client, g *task.Group, m *Metrics) *Peers {
	return &Peers{
		client: client, group: g, metrics: m, Live: make(map[crdt.Origin]*peer),
		Log: slog.New(slog.DiscardHandler), OnAuthenticated: func() {}, OnRejected: func(string) {},
		Stored: func() map[crdt.NodeID]bool { return nil },
	}
}

// Update replaces the members of the table.
func (t *Peers) Update(members []membership.Member) {
	gone := t.exchange(members)
	for _, p := range gone {
		p.outbox.close()
	}
	t.assess()
}

func (t *Peers) exchange(members []membership.Member) (gone []*peer) {
	stored := t.Stored()
	t.Mu.Lock()
	defer t.Mu.Unlock()
	t.silent = t.silent[:0]
	stays := make(map[crdt.Origin]bool, len(members))
	for i := range members {
		m := &members[i]
		if t.isImpostorLocked(m, members) {
			continue
		}
		switch m.Presence {
		case membership.Failed:
			if stored[m.Node] || !t.client.Authenticates() {
				t.silent = append(t.silent, *m)
			}
		case membership.Alive:
			stays[m.Run] = true
			p := t.Live[m.Run]
			if p == nil {
				p = &peer{table: t}
				p.authentic.Store(!t.client.Authenticates())
				p.member.Store(m)
				p.outbox = newOutbox(t.group, "push to "+m.Name, p)
				t.Live[m.Run] = p
			}
			p.member.Store(m)
		}
	}
	for run, p := range t.Live {
		if !stays[run] {
			delete(t.Live, run)
			gone = append(gone, p)
		}
	}
	return gone
}

// isImpostorLocked reports whether a member claims the run of a peer that has authenticated
// itself at another address and is still listed there. The caller holds mu.
func (t *Peers) isImpostorLocked(m *membership.Member, members []membership.Member) bool {
	p := t.Live[m.Run]
	if p == nil || m.Presence != membership.Alive {
		return false
	}
	at := p.address.Load()
	return at != nil && *at != m.Peer && slices.ContainsFunc(members, func(o membership.Member) bool {
		return o.Run == m.Run && o.Peer == *at && o.Presence == membership.Alive
	})
}

// broadcast queues framed pages for every authenticated peer.
func (t *Peers) broadcast(next push, mono int64) {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	for _, p := range t.Live {
		if p.authentic.Load() {
			p.offer(next, mono)
		}
	}
}

// Remind queues framed pages for the peers that got none since the given time.
func (t *Peers) Remind(frames []byte, since, mono int64) {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	for _, p := range t.Live {
		if p.authentic.Load() && p.sent.Load() <= since {
			p.offer(push{frames: frames}, mono)
		}
	}
}

// Alive lists the authentic peers that are alive, in no order.
func (t *Peers) Alive() []membership.Member {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	list := make([]membership.Member, 0, len(t.Live))
	for _, p := range t.Live {
		if p.authentic.Load() {
			list = append(list, *p.member.Load())
		}
	}
	return list
}

// Count returns the number of peers, by whether they are alive.
func (t *Peers) Count() (alive, silent int) {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	return t.authenticLocked(), len(t.silent)
}

func (t *Peers) authenticLocked() (n int) {
	for _, p := range t.Live {
		if p.authentic.Load() {
			n++
		}
	}
	return n
}

// Names returns the names of all peers, including those that are not alive.
func (t *Peers) Names() map[string]bool {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	all := make(map[string]bool, len(t.Live)+len(t.silent))
	for _, p := range t.Live {
		if p.authentic.Load() {
			all[p.member.Load().Name] = true
		}
	}
	for i := range t.silent {
		all[t.silent[i].Name] = true
	}
	return all
}

// Find returns the live peer that writes the given run.
func (t *Peers) Find(run crdt.Origin) (membership.Member, bool) {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	p, ok := t.Live[run]
	if !ok {
		return membership.Member{}, false
	}
	return *p.member.Load(), true
}

// Random picks a live peer.
func (t *Peers) Random() (membership.Member, bool) { return membership.Pick(t.Alive()) }

// randomSilent returns a random peer that gossip takes for failed. A pull can reach it before
// gossip notices that a partition has healed.
func (t *Peers) randomSilent() (membership.Member, bool) {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	return membership.Pick(t.silent)
}

// isSilent reports whether gossip takes a node for failed.
func (t *Peers) isSilent(node crdt.NodeID) bool {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	return slices.ContainsFunc(t.silent, func(m membership.Member) bool { return m.Node == node })
}

func (p *peer) offer(next push, mono int64) {
	p.sent.Store(mono)
	if !p.outbox.offer(next) {
		p.dropped(1)
	}
}

// dropped implements delivery.
func (p *peer) dropped(pushes int) {
	p.table.metrics.pushDropped.Add(float64(pushes))
	if p.table.OnLostPush != nil {
		p.table.OnLostPush()
	}
}

// send implements delivery.
func (p *peer) send(ctx context.Context, next push) error {
	t, to := p.table, p.member.Load()
	confirm := p.beginConfirming()
	flags := p.nextFlags(confirm, next.asks)
	if next.isCompressible() {
		flags |= flagCompressed
	}
	if flags&flagAsk != 0 {
		p.delay.asked(next.flushed)
	}
	ack, answer, err := p.push(ctx, to, next.frames, flags)
	if confirm {
		defer p.endConfirming(answer&flagConfirmed != 0) // after OnAck
	}
	if err == nil && ack != nil {
		err = AckOf(ack, to)
	}
	p.note(err)
	if err != nil {
		t.metrics.pushErrors.Inc()
		return err
	}
	if answer&flagGap != 0 { // the peer pulls what it lacks
		t.metrics.pushGaps.Inc()
	} else if ack != nil {
		p.delay.merged(next.flushed)
	}
	if ack != nil {
		t.OnAck(ack)
	}
	return nil
}

// push sends framed pages on the stream, or in an HTTP request if it cannot use the stream. ack is nil if the peer sent none.
func (p *peer) push(ctx context.Context, to *membership.Member, frames []byte, flags byte) (ack *antientropy.Ack, answer byte, err error) {
	t := p.table
	if p.stream != nil {
		timeout := t.client.timeoutOfPush(to.Node, p.stream.unanswered+len(frames))
		ack, answer, err = p.stream.push(frames, flags, timeout)
		t.metrics.PushBytes.Add(float64(len(frames) - p.stream.saved))
		if err == nil {
			return ack, answer, nil
		}
		p.close()
		if errors.Is(err, errPushTimeout) {
			return nil, 0, err
		}
	}
	t.metrics.PushBytes.Add(float64(len(frames)))
	body, err := t.client.Merge(ctx, *to, frames)
	if errors.Is(err, api.ErrGap) {
		return nil, flagGap, nil
	}
	if err != nil {
		return nil, 0, err
	}
	p.stream, _ = t.client.openStream(ctx, *to) // after an error, the next push tries again
	ack, err = antientropy.DecodeAck(body)
	return ack, 0, err
}

// nextFlags returns the flags of a push on the stream, and notes if it asks for an acknowledgement.
func (p *peer) nextFlags(confirm, asks bool) (flags byte) {
	now, interval := p.sent.Load(), p.table.AckInterval.Nanoseconds()
	switch {
	case confirm:
		flags = flagAsk | flagConfirm
	case asks || now-p.asked >= interval || now-p.table.urgent.Load() < interval:
		flags = flagAsk
	default:
		return 0
	}
	p.asked = now
	return flags
}

// close implements delivery.
func (p *peer) close() {
	if p.stream != nil {
		p.stream.unhook()
		_ = p.stream.conn.Close()
		p.stream = nil
	}
}

// AckOf checks that an acknowledgement is from the node that was called. A node may only
// acknowledge for itself, since the others delete rows that it has.
func AckOf(a *antientropy.Ack, m *membership.Member) error {
	if a.From != m.Node {
		return fmt.Errorf("node %s acknowledges in the name of %s", m.Node, a.From)
	}
	return nil
}
