package peering

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Everybody with the gossip key can add members to gossip, including invented ones. So a
// member becomes a peer only after it has authenticated itself: before that, it gets no data
// and does not count for majorities and shares.

// The intervals between attempts to authenticate a member; they double from the first to the
// last.
const (
	firstGreeting = 50 * time.Millisecond
	lastGreeting  = 10 * time.Second
)

// ready implements delivery.
func (p *peer) ready(ctx context.Context) {
	t := p.table
	if !t.client.Authenticates() {
		return
	}
	for wait := firstGreeting; ctx.Err() == nil; wait = min(2*wait, lastGreeting) {
		to := p.member.Load()
		err := t.client.Greet(ctx, *to)
		if ctx.Err() != nil {
			return
		}
		p.note(err)
		if err == nil {
			p.address.Store(&to.Peer)
			t.authenticated(p)
			return
		}
		task.Sleep(ctx, wait)
	}
}

// authenticated makes a member a peer.
func (t *Peers) authenticated(p *peer) {
	if !p.authentic.Swap(true) {
		t.assess()
		t.OnAuthenticated()
	}
}

// heardFrom notes that the process of a run has authenticated itself by a signed push.
func (t *Peers) heardFrom(run crdt.Origin) {
	t.Mu.RLock()
	p := t.Live[run]
	t.Mu.RUnlock()
	if p != nil && !p.authentic.Load() {
		t.authenticated(p)
	}
}

// note records whether the peer rejects this node, and logs changes with the answer of the
// peer.
func (p *peer) note(err error) {
	t := p.table
	if errors.Is(err, api.ErrGone) {
		t.OnForgotten(err)
		return
	}
	refuses := isRefusal(err)
	if err != nil && !refuses || p.refuses.Swap(refuses) == refuses {
		return
	}
	if refuses {
		t.Log.Warn("a member refuses this node or is not of this cluster", "peer", p.member.Load().Name, "error", err)
	}
	t.assess()
}

// isRefusal reports whether the server rejects this node or is not the peer. Other errors
// mean that the peer is unreachable.
func isRefusal(err error) bool {
	var (
		certificate *tls.CertificateVerificationError
		alert       tls.AlertError
	)
	return errors.Is(err, api.ErrForbidden) || errors.Is(err, errAnswerNotSigned) || errors.Is(err, errMisdirected) ||
		errors.As(err, &certificate) || errors.As(err, &alert)
}

// assess reports the number of reachable peers, and whether peers reject this node: some of
// them, or all members that gossip knows. Members that never authenticated themselves matter
// only in the second case: then this node may have the wrong secret.
func (t *Peers) assess() {
	t.assessing.Lock() // the last report must be the newest
	defer t.assessing.Unlock()
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	authentic := t.authenticLocked()
	refusing := 0
	strangers := 0
	for _, p := range t.Live {
		switch {
		case !p.refuses.Load():
		case p.authentic.Load():
			refusing++
		default:
			strangers++
		}
	}
	t.metrics.peersAlive.Set(float64(authentic))
	switch {
	case refusing > 0:
		t.OnRejected(fmt.Sprintf("%d of %d peers refuse what this node sends; the log has their reasons", refusing, authentic))
	case authentic == 0 && strangers > 0:
		t.OnRejected("no other member has the peer secret or authority of this node; the log names them")
	default:
		t.OnRejected("")
	}
}

// IsAuthentic reports whether the process of a run has authenticated itself.
func (t *Peers) IsAuthentic(run crdt.Origin) bool {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	p := t.Live[run]
	return p != nil && p.authentic.Load()
}
