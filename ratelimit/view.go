package ratelimit

import (
	"math"
	"sync/atomic"
)

// Peer is the state of one other node that all buckets share. It outlives a restart of that node, so buckets keep the
// rate that they have learned.
type Peer struct {
	ID uint64
	// Heard is the time of the last complete page from this peer; all its earlier consumption has been applied. The
	// caller sets it after Observe has seen every row of the page. Otherwise, buckets would take their rows in that page
	// for absent. 0 = never.
	Heard atomic.Int64
	// Released is the time since which nothing is predicted for this peer; math.MaxInt64 while its share is held.
	Released atomic.Int64
}

// NewPeer returns a peer whose share is held. heard is 0 for a peer from before the start of the process, and now for
// one that has just joined, because it cannot have consumed anything earlier.
func NewPeer(id uint64, heard int64) *Peer {
	p := &Peer{ID: id}
	p.Heard.Store(heard)
	p.Hold()
	return p
}

// Hold holds the peer's share again.
func (p *Peer) Hold() { p.Released.Store(math.MaxInt64) }

// Release releases the share of a failed peer, because this side of the cluster takes it over.
func (p *Peer) Release(now int64) { p.Released.Store(now) }

// Leave releases the share of a peer that has left in order. Unlike a failed peer, it has no unreported consumption.
func (p *Peer) Leave() { p.Released.Store(0) }

// left reports that the peer has no unreported consumption.
func (p *Peer) left() bool { return p.Released.Load() == 0 }

// View lists the peers of a node. It is immutable: a new peer needs a longer copy of Peers with the same pointers. A nil
// or empty View means a single node, whose buckets have no state about peers.
type View struct {
	Peers   []*Peer // the index is the peer's slot; append-only
	Members int     // N: members of the cluster, this node included
}

// never is the time of the last page if there was none. It is before all other times.
const never = math.MinInt64

func (v *View) alone() bool { return v == nil || len(v.Peers) == 0 }

// heard and released return the state of a slot. An outdated view may lack a slot that the bucket knows: that peer then
// counts as silent, and its share as held.
func (v *View) heard(slot int) int64 {
	if v == nil || slot >= len(v.Peers) {
		return never
	}
	return v.Peers[slot].heard()
}

func (v *View) released(slot int) int64 {
	if v == nil || slot >= len(v.Peers) {
		return math.MaxInt64
	}
	return v.Peers[slot].Released.Load()
}

func (v *View) left(slot int) bool {
	return v != nil && slot < len(v.Peers) && v.Peers[slot].left()
}

func (p *Peer) heard() int64 {
	if h := p.Heard.Load(); h != 0 {
		return h
	}
	return never
}

// members returns N. It is at least 2, because the callers have a peer.
func (v *View) members() int {
	if v == nil {
		return 2
	}
	return max(v.Members, 2)
}

// oldest returns the time of the oldest last page: among the peers whose share is held, and among all that have not
// left. Both are at most now.
func (v *View) oldest(now int64) (held, all int64) {
	held, all = now, now
	if v == nil {
		return never, never
	}
	for _, p := range v.Peers {
		switch p.Released.Load() {
		case 0:
		case math.MaxInt64:
			h := p.heard()
			held, all = min(held, h), min(all, h)
		default:
			all = min(all, p.heard())
		}
	}
	return held, all
}

// Staleness is the maximum time since the last complete page of a peer that has not left.
func (v *View) Staleness(now int64) int64 {
	var worst int64
	if v == nil {
		return 0
	}
	for _, p := range v.Peers {
		if !p.left() {
			worst = max(worst, now-p.Heard.Load())
		}
	}
	return worst
}
