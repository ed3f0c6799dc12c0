package rendezvous

import (
	"slices"
	"time"
)

// Each node chooses the deciding node of a name from the members that it reaches, and two nodes
// may reach different members. Suppose that A decides the key "lock", and is paused for some
// seconds. B takes over, and grants the lock to one client. If A then went on where it had
// stopped, it would grant the lock to another.
//
// So a node decides only under a lease. It sends a greeting to all members that it reaches, and
// each promises not to go on without it for 2 s. If all of them promise, and they are a majority
// of the live members, the node may decide for 1 s from the start of that round. The invariant is
// that a lease ends before any promise for it does.
//
// In the example, A begins a round at 0.0 s, and is paused. B and C have promised until 2.0 s, so
// B gets no lease without A before then. A's lease has ended at 1.0 s. The second in between
// allows for clocks that differ, so that B's writes get later versions than A's. When A wakes, it
// needs a new lease, and fetches B's decisions first.
//
// Epochs keep a late write from taking effect. A member sends each write with its epoch for the
// deciding node, and raises that epoch when it gives up on the node. If B sent A a write with
// epoch 4, and its reply to A's next greeting has epoch 5, A refuses the write; see Lease.Admits.
//
// A member claims its names while it wants to decide, which its Candidacy says. A peer is reachable
// if gossip lists it as alive, and this node has not passed over it for failing to answer. The view
// counts the changes that end this node's lease: those of the members, of their candidacies and of
// the epochs in their replies. A round is current while the view is the one in which it began.

const (
	// Term is how long a node may decide after it has begun a round of greetings.
	Term = int64(time.Second)
	// Skew is the tolerated difference between the wall clocks, from which versions are taken.
	Skew = time.Second
	// promiseTerm makes the versions of the next deciding node later than all versions of this one.
	promiseTerm = Term + int64(Skew)
)

// Greeting asks a member for a promise: for promiseTerm, the member neither decides without the
// sender nor helps another member to do so. A greeting from a sender that does not claim its names
// releases the member from that promise instead.
type Greeting struct {
	Candidacy
	// With has the members that the sender greets. It takes over the names of all others.
	With []Member `json:"with,omitempty"`
	// Renewal is set if nothing has changed since the sender fetched the decisions of the members.
	Renewal bool `json:"renewal,omitempty"`
}

// Reply answers a Greeting.
type Reply struct {
	Candidacy
	Epoch   uint64 `json:"epoch,omitempty"`
	Refused bool   `json:"refused,omitempty"`
}

// Hear answers the greeting of a member. Unless the greeting is a renewal, the caller sends the
// reply after its running decisions have ended.
func (t *Table) Hear(now int64, from Member, g Greeting) Reply {
	p := t.peer(from)
	t.NoteCandidacy(from, g.Candidacy)
	with := append(slices.Clone(g.With), from)
	// This node refuses if it has gone on without the sender, or if the sender leaves out a member
	// to which a promise of this node still runs.
	refused := t.excludes(p) || t.hasPromiseBeyond(now, with)
	if !refused && p.candidacy.Claims() {
		p.promised = true
		p.promisedUntil = now + promiseTerm
		t.goOnWith(with)
		// This node's own lease leaves the sender out, which the new promise forbids.
		if !p.reachable() {
			t.view++
		}
	}
	return Reply{Candidacy: t.candidacy, Epoch: p.epoch, Refused: refused}
}

// excludes reports whether this node and others go on without a peer. A node that is alone or in
// a minority is probably the one that has failed, and must not hinder the rest.
func (t *Table) excludes(p *peer) bool {
	return !p.reachable() && t.HasMajority() && len(t.reachable()) > 0
}

func (t *Table) hasPromiseBeyond(now int64, with []Member) bool {
	return slices.ContainsFunc(t.peers, func(p *peer) bool {
		return now < p.promisedUntil && !slices.Contains(with, p.Member)
	})
}

// goOnWith begins a new epoch for each peer that has had a promise and is not in with. The next
// reply then tells that peer that it has missed decisions.
func (t *Table) goOnWith(with []Member) {
	for _, p := range t.peers {
		if p.promised && !slices.Contains(with, p.Member) {
			t.beginEpoch(p)
		}
	}
}

// Round is one greeting to each reachable member.
type Round struct {
	Greeting
	Began int64

	view    uint64
	epochs  map[Member]uint64 // of the members that have replied
	refused bool
}

// BeginRound returns a round without replies.
func (t *Table) BeginRound(now int64) *Round {
	g := Greeting{Candidacy: t.candidacy, With: t.reachable()}
	g.Renewal = !g.Claims() || (t.lease != nil && t.IsCurrent(t.lease.round))
	return &Round{Greeting: g, Began: now, view: t.view, epochs: make(map[Member]uint64)}
}

// NoteReply adds the reply of a member to a round.
func (t *Table) NoteReply(r *Round, from Member, reply Reply) {
	t.NoteCandidacy(from, reply.Candidacy)
	if p := t.peer(from); p.givenEpoch != reply.Epoch {
		p.givenEpoch = reply.Epoch
		t.view++
	}
	r.epochs[from] = reply.Epoch
	r.refused = r.refused || reply.Refused
}

// IsCurrent reports whether nothing has changed since a round began.
func (t *Table) IsCurrent(r *Round) bool { return r.view == t.view }

// IsAccepted reports whether the replies of a round allow this node to claim its names.
func (t *Table) IsAccepted(now int64, r *Round) bool {
	unanimous := !r.refused && len(r.epochs) == len(r.With)
	return unanimous && t.HasMajority() && !t.hasPromiseBeyond(now, r.With)
}

// Lease is the right of a node to decide the names for which it is first. It does not change.
type Lease struct{ round *Round }

// Grant ends an accepted round, once this node has all decisions of the greeted members.
func (t *Table) Grant(r *Round) {
	t.goOnWith(r.With)
	t.lease = &Lease{r}
}

// Revoke ends the lease.
func (t *Table) Revoke() { t.view++ }

// Lease returns the lease of this node, or nil.
func (t *Table) Lease(now int64) *Lease {
	if t.lease == nil || !t.IsCurrent(t.lease.round) || now >= t.lease.Until() {
		return nil
	}
	return t.lease
}

// Until returns the end of the lease.
func (l *Lease) Until() int64 { return l.round.Began + Term }

// Grantors returns the other members that have granted the lease. The caller must not change them.
func (l *Lease) Grantors() []Member { return l.round.With }

// Admits reports whether the sender of a write still waited for it when the lease began.
func (l *Lease) Admits(sender Member, epoch uint64) bool {
	return l.round.epochs[sender] == epoch
}

// LastsUntil reports whether it is certain that no majority has gone on without this node between
// the lease and a later round. That is so if this node and the grantors that still reply with the
// same epoch are at least half of the nodes of the lease.
func (l *Lease) LastsUntil(later *Round) bool {
	witnesses := 1
	for m, epoch := range l.round.epochs {
		if now, replied := later.epochs[m]; replied && now == epoch {
			witnesses++
		}
	}
	return 2*witnesses >= len(l.round.epochs)+1
}
