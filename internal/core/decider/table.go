package decider

import (
	"slices"
	"time"
)

// The table follows which members are alive, which of them answer, and which want to decide. From
// that, it derives the order of the deciding nodes. A member that gossip lists as alive, but that
// does not answer, is passed over: the next member in the order gets its names.
//
// The invariant is that every such change ends this node's lease, by raising view. Suppose that
// the order for a name is A, B, C, and that B passes over A. B is now first, but may lack A's last
// decisions. So B needs a new lease, for which it fetches the decisions of the members that it
// reaches; see lease.go.
//
// The file uses these terms:
//
//   - A name is what one node at a time decides about, such as a key or a pool. A hash of the name
//     gives the order of the members.
//   - A lease is this node's right to decide for a short time. The members grant it by promising
//     not to go on without this node until some time after its end.
//   - An epoch is a number that this node keeps for each peer, and sends with each write to it. It
//     rises when this node goes on without the peer. The peer learns the new epoch with its next
//     lease, and then refuses the earlier writes.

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
	next.Phase = max(p.candidacy.Phase, s.Phase)
	if next != p.candidacy {
		p.candidacy = next
		t.view++
	}
	// A member that does not want to decide releases this node from its promise.
	if !next.Claims() {
		p.promisedUntil = 0
	}
}

// PassOver notes that a member has not answered. From the returned time on, the member executes no
// write that this node has sent so far: its lease ends before this node's promise does, and its
// next lease has the new epoch.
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

// Candidates returns the members to ask about a name, in their order. They include this node.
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

// IsFirst reports whether no member before this node claims a name.
func (t *Table) IsFirst(name string) bool {
	return !slices.ContainsFunc(t.peers, func(p *peer) bool {
		return p.reachable() && p.candidacy.Claims() && compare(p.Node, t.self.Node, name) < 0
	})
}

// HasMajority reports whether this node reaches most of the live members that have not stopped.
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
