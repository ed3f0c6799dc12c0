package decider

import (
	"slices"
	"time"
)

// Phase says whether a process decides. It never goes back.
type Phase int

// The phases.
const (
	Starting Phase = iota
	Deciding
	Stopped
)

// gossipDelay is how long direct contact with a process overrules the list of live members.
const gossipDelay = int64(3 * time.Second)

// Table is what one node knows about who decides.
//
// Before a node decides anything, it greets every live member. From then on, that member leaves the
// node its names. The answer has the member's phase, and the node fetches all that the member has
// decided so far. A node takes over a name only after a further greeting has shown that the member
// before it has stopped or failed.
type Table struct {
	Self  Member
	peers []*peer
	round uint64
}

type peer struct {
	Member
	phase       Phase
	greeted     bool
	aliveUntil  int64 // mono ns; the process has sent a greeting
	failedUntil int64 // mono ns; the process has refused a connection
}

func (t *Table) peer(m Member) *peer {
	for _, p := range t.peers {
		if p.Member == m {
			return p
		}
	}
	p := &peer{Member: m}
	t.peers = append(t.peers, p)
	return p
}

// Due takes the other live members, and returns those that this node must greet before it decides.
func (t *Table) Due(now int64, alive []Member) (due []Member) {
	gone := func(p *peer) bool { return now >= p.aliveUntil && !slices.Contains(alive, p.Member) }
	if slices.ContainsFunc(t.peers, func(p *peer) bool { return gone(p) && p.phase != Stopped }) {
		t.greetAgain()
	}
	t.peers = slices.DeleteFunc(t.peers, gone)
	for _, m := range alive {
		if p := t.peer(m); !p.greeted && p.phase != Stopped && now >= p.failedUntil {
			due = append(due, m)
		}
	}
	return due
}

// greetAgain follows the loss of a member, whose last decisions any of the others may have.
func (t *Table) greetAgain() {
	t.round++
	for _, p := range t.peers {
		p.greeted = false
	}
}

// Round identifies the greetings that begin now.
func (t *Table) Round() uint64 { return t.round }

// Hear notes the greeting of a member. The caller answers after its running decisions have ended.
func (t *Table) Hear(now int64, from Member) {
	p := t.peer(from)
	p.phase = max(p.phase, Deciding)
	p.aliveUntil = now + gossipDelay
	p.failedUntil = 0
}

// Greeted notes the answer of a member, once this node has what that member had decided.
func (t *Table) Greeted(m Member, phase Phase, round uint64) {
	p := t.peer(m)
	p.phase = max(p.phase, phase)
	p.greeted = round == t.round
}

// Failed notes that the process of a member does not exist any more.
func (t *Table) Failed(now int64, m Member) {
	t.peer(m).failedUntil = now + gossipDelay
	t.greetAgain()
}

// Before returns a member that decides a name instead of this node.
func (t *Table) Before(now int64, name string) (m Member, found bool) {
	for _, p := range t.peers {
		if p.phase == Deciding && now >= p.failedUntil && compare(p.Node, t.Self.Node, name) < 0 {
			return p.Member, true
		}
	}
	return Member{}, false
}
