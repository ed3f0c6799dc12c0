package refill

import (
	"slices"
	"time"
)

// This file tracks which nodes a Part may ask for tokens. Requests wait for the answers, so a node
// that does not answer would delay each of them by a timeout. Such a node is left out for a while:
// for 1 s after the first unanswered question, for 2 s after the second, and so on up to 32 s. One
// answer ends that.

// peer is a node that a Part may ask for tokens.
type peer struct {
	node    uint64
	silence backoff      // zero unless the last question got no answer
	had     [tiers]int64 // what each tier could draw there, before the peer gave its last answer
}

// backoff is a pause that doubles when it is repeated.
type backoff struct {
	until int64
	times int
}

func (b *backoff) extend(now int64, first time.Duration, doublings int) {
	b.until = now + int64(first)<<min(b.times, doublings)
	b.times++
}

// A node that does not answer, or runs a version without transfers, is left out for 1 to 32 s.
const (
	firstSilence     = time.Second
	silenceDoublings = 5
)

// SetPeers sets the other nodes that are reachable. complete reports that no member is missing.
func (p *Part) SetPeers(now int64, nodes []uint64, complete bool) {
	p.peers = slices.DeleteFunc(p.peers, func(x peer) bool { return !slices.Contains(nodes, x.node) })
	for _, node := range nodes {
		if p.peer(node) == nil {
			p.peers = append(p.peers, peer{node: node})
		}
	}
	p.complete = complete
	p.Resize(now, p.size)
}

func (x *transfers) peer(node uint64) *peer {
	for i := range x.peers {
		if x.peers[i].node == node {
			return &x.peers[i]
		}
	}
	return nil
}

// hasPeer reports whether some node may be asked now.
func (x *transfers) hasPeer(now int64) bool {
	return slices.ContainsFunc(x.peers, func(p peer) bool { return now >= p.silence.until })
}

// allAnswer reports whether there are other members, all of them are reachable, and none has left
// its last question unanswered. The end of a pause does not suffice: the node must answer again.
func (x *transfers) allAnswer() bool {
	return x.complete && len(x.peers) > 0 && !slices.ContainsFunc(x.peers, func(p peer) bool { return p.silence.times > 0 })
}

func (x *transfers) noteAnswer(now int64, q *Question) {
	switch p := x.peer(q.Node); {
	case p == nil: // it became unreachable meanwhile
	case q.answered():
		x.totals.Answered++
		p.silence = backoff{}
		for t, left := range q.Answer.Left {
			p.had[t] = left + q.Answer.Given
		}
	default:
		x.totals.Failed++
		p.silence.extend(now, firstSilence, silenceDoublings)
	}
}
