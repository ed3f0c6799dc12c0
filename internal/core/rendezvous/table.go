package rendezvous

import (
	"slices"
	"time"
)

// The table follows which members are alive, which of them answer, and which want to decide. From
// that, it derives the order of the deciding nodes. A member that gossip lists as alive, but that
// does not answer, is passed over: the next member in the order gets its names.
//
// The invariant is that every such change ends this node's lease, by raising view: a lease is valid
// only in the view in which its round of greetings began. Suppose that the order for a name is A,
// B, C, and that B passes over A. B is now first, but may lack A's last decisions. So B needs a new
// lease, for which it fetches the decisions of the members that it reaches. B and C refuse that
// lease while their promises to A run, so A's lease has ended by then; see lease.go.
//
// A hash of a name gives the order of the members. This node's lease lasts 1 s. Each member grants
// it by promising not to go on without this node for 2 s. An epoch is a number that this node keeps
// for each peer, and sends with each write to it. It rises when this node goes on without the peer.
// The peer learns the new epoch with its next lease, and then refuses the earlier writes.

// Phase is a step in the life of a process. It never goes back.
type Phase int

// The phases.
const (
	Starting Phase = iota
	Deciding
	Stopped
)

// Candidacy says whether a process wants to decide the names for which it is first in the order.
type Candidacy struct {
	Phase Phase `json:"phase"`
	// Rests is set while the process leaves its names to the next members.
	Rests bool `json:"rests,omitempty"`
	// Stamp orders the candidacies of one process.
	Stamp uint64 `json:"stamp,omitempty"`
}

// Claims reports whether the process wants to decide.
func (s Candidacy) Claims() bool { return s.Phase == Deciding && !s.Rests }

// Table is what one node knows about who decides. All times are monotonic ns.
type Table struct {
	self      Member
	candidacy Candidacy
	peers     []*peer
	epochs    uint64 // the last epoch that this node has issued

	// view counts the changes of the members and of their candidacies. Each change ends the lease.
	view  uint64
	lease *Lease
}

type peer struct {
	Member
	candidacy Candidacy
	alive     bool // according to gossip

	silent      bool // the peer is passed over until it answers again
	silentSince int64

	// epoch rises when this node goes on without the peer, or gives its promise to a member that
	// does.
	epoch         uint64
	promised      bool // in this epoch
	promisedUntil int64
	givenEpoch    uint64 // the peer's epoch for this node
}

func (p *peer) reachable() bool { return p.alive && !p.silent }

// NewTable returns the table of a starting process.
func NewTable(self Member) *Table { return &Table{self: self, candidacy: Candidacy{Stamp: 1}} }

func (t *Table) peer(m Member) *peer {
	for _, p := range t.peers {
		if p.Member == m {
			return p
		}
	}
	p := &peer{Member: m}
	t.beginEpoch(p)
	t.peers = append(t.peers, p)
	return p
}

// beginEpoch gives a peer an epoch that this node has never issued, so even a peer that was dropped
// from the table and returns cannot get an earlier one. A running promise stays in promisedUntil.
func (t *Table) beginEpoch(p *peer) {
	t.epochs++
	p.epoch = t.epochs
	p.promised = false
}

// SetAlive takes the other live members.
func (t *Table) SetAlive(now int64, alive []Member) {
	for _, m := range alive {
		t.peer(m)
	}
	for _, p := range t.peers {
		if listed := slices.Contains(alive, p.Member); listed != p.alive {
			p.alive = listed
			t.view++
		}
	}
	// A dead peer stays while this node's promise to it runs. The promise is not to decide without
	// that peer, which may still have a lease.
	t.peers = slices.DeleteFunc(t.peers, func(p *peer) bool { return !p.alive && now >= p.promisedUntil })
}

// Candidacy returns the candidacy of this node.
func (t *Table) Candidacy() Candidacy { return t.candidacy }

// SetCandidacy changes the candidacy of this node.
func (t *Table) SetCandidacy(phase Phase, rests bool) {
	if t.candidacy.Phase != phase || t.candidacy.Rests != rests {
		t.candidacy = Candidacy{Phase: phase, Rests: rests, Stamp: t.candidacy.Stamp + 1}
		t.view++
	}
}

// NoteCandidacy takes the candidacy of a member from a message, which may be late.
func (t *Table) NoteCandidacy(m Member, s Candidacy) {
	p := t.peer(m)
	next := p.candidacy
	if s.Stamp > next.Stamp {
		next = s
	}
	// The phase counts even without a newer stamp. A process that has taken over the member's
	// address reports the member as Stopped, and does not know its stamp.
	next.Phase = max(p.candidacy.Phase, s.Phase)
	if next != p.candidacy {
		p.candidacy = next
		t.view++
	}
	// A member that does not want to decide releases this node from its promise: SetCandidacy has
	// ended its lease before it said so. A late message cannot release a newer promise. If the
	// member rested with stamp 3, and has greeted with stamp 4 since, next stays the candidacy with
	// stamp 4.
	if !next.Claims() {
		p.promisedUntil = 0
	}
}

// PassOver notes that a member has not answered. From the returned time on, which may be in the
// past, the member executes no write that this node has sent so far.
//
// Suppose that A has a lease until 1.0 s, for which this node has promised until 2.0 s, and that a
// write with epoch 4 is on its way to A. PassOver begins epoch 5, and returns 2.0 s. A executes a
// write only under a lease that has the write's epoch. Each lease with epoch 4 has ended by then,
// and each later reply of this node has epoch 5 or more.
func (t *Table) PassOver(now int64, m Member) (fenced int64) {
	p := t.peer(m)
	t.beginEpoch(p)
	if !p.silent {
		p.silent = true
		p.silentSince = now
		t.view++
	}
	return p.promisedUntil
}

// Readmit notes that a member answers again.
func (t *Table) Readmit(m Member) {
	if p := t.peer(m); p.silent {
		p.silent = false
		t.view++
	}
}

// IsSilent reports whether a member is passed over.
func (t *Table) IsSilent(m Member) bool { return t.peer(m).silent }

// LongestSilence returns for how long a live member has been passed over, or 0.
func (t *Table) LongestSilence(now int64) (longest time.Duration) {
	for _, p := range t.peers {
		if p.alive && p.silent {
			longest = max(longest, time.Duration(now-p.silentSince))
		}
	}
	return longest
}

// Epoch returns the epoch that a write to a member has to name.
func (t *Table) Epoch(m Member) uint64 { return t.peer(m).epoch }

// Candidates returns the members to ask about a name, in their order. They include this node, and
// members that start or rest. Such a member declines, and the caller asks the next one.
func (t *Table) Candidates(name string) []Member {
	members := make([]Member, 0, len(t.peers)+1)
	for _, p := range t.peers {
		if p.reachable() && p.candidacy.Phase != Stopped {
			members = append(members, p.Member)
		}
	}
	members = append(members, t.self)
	Sort(members, name)
	return members
}

// IsFirst reports whether no reachable member before this node claims a name. That can be true on
// two nodes at once, so a node decides only if it also has a lease.
func (t *Table) IsFirst(name string) bool {
	return !slices.ContainsFunc(t.peers, func(p *peer) bool {
		return p.reachable() && p.candidacy.Claims() && compare(p.Node, t.self.Node, name) < 0
	})
}

// HasMajority reports whether this node reaches most of the live members that have not stopped.
// lead is those that it reaches, itself included, minus the silent ones, so two of four are not
// enough.
//
// A member that gossip lists as dead counts for neither side. Once the sides of a partition list
// each other as dead, each side therefore has a majority of its own.
func (t *Table) HasMajority() bool {
	lead := 1
	for _, p := range t.peers {
		switch {
		case !p.alive || p.candidacy.Phase == Stopped:
		case p.silent:
			lead--
		default:
			lead++
		}
	}
	return lead > 0
}

func (t *Table) reachable() (members []Member) {
	for _, p := range t.peers {
		if p.reachable() {
			members = append(members, p.Member)
		}
	}
	return members
}
