package replication

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// This file decides which members count for a majority. Some actions are safe only if at most one
// side of a partition takes them: if C is cut off from A and B, only A and B may act. It uses these
// terms:
//
//   - A serving member runs or has crashed. A stopped member has shut down cleanly, and may return.
//     A former member has left for good, or an operator has had the cluster forget it.
//   - A voter is a serving member that does not wait for its vote, as a new or returning one does;
//     see votes.go.
//   - The store is the replicated key-value store, whose writes can wait for a majority of copies.
//   - Collection deletes the rows that all members have, and revocation withdraws API keys.
//   - A share is the part of a limit that the nodes keep free for a silent peer; see peers.go.

// Census lists members as one node sees them, that node first. It is the one place that says who
// counts. There are three majorities, because their purposes differ:
//
//   - The store, the admission of voters, and collection count the members that vote. A stopped
//     member does not, or the store would wait for replaced nodes. Only collection breaks a tie.
//   - Revocation keeps minVoters members, even stopped ones.
//   - Shares also ignore a member after a day of absence, so that the survivors regain its capacity.
type Census []MemberInfo

// MemberInfo is one member as this node sees it.
type MemberInfo struct {
	Node          crdt.NodeID
	Name          string
	Run           crdt.Origin
	Self          bool
	State         PeerState
	Participation Participation
	Gone          string // "left" or "forgotten" if it is a former member
	GoneAt        int64  // unix ms; 0 for a member

	Newcomer bool // it has never had a vote
	Returned bool // it is back from a stop, and waits for its vote
	Abstains bool // since a stop, it does not count for revocation and shares

	Heard     bool // since this process began
	Staleness time.Duration
	Behind    time.Duration // how long its changes wait before this node has merged them
	ClockSkew time.Duration
	Lag       uint64 // own rows it has not acknowledged
	Released  bool   // its share of the buckets was released

	isStranger   bool // none of its changes have arrived, so it may be a newcomer
	justReturned bool // gossip still lists it as left
	wasAlive     bool // within quorumMemory
}

// Serves reports whether the member runs or has crashed.
func (m *MemberInfo) Serves() bool { return m.Participation == Serving }

// Votes reports whether the member counts for the majorities of the store.
func (m *MemberInfo) Votes() bool { return m.Serves() && !m.Newcomer && !m.Returned }

// IsReachable reports whether the member serves, and is alive according to gossip.
func (m *MemberInfo) IsReachable() bool {
	return m.Serves() && (m.State == PeerAlive || m.justReturned)
}

// Members lists all members and former members.
func (s *State) Members(now crdt.Instant) Census {
	tx := s.node.Begin(now)
	defer tx.End()
	return s.censusOf(tx, sortedKeys(s.peers))
}

// Census lists the members without the former ones.
func (s *State) Census(tx commit.Tx) Census { return s.censusOf(tx, s.otherMembers()) }

func (s *State) censusOf(tx commit.Tx, peers []crdt.NodeID) Census {
	self := s.recordedInfo(tx, s.self)
	self.Name = s.opts.Name
	self.Run = s.node.Run
	self.Self = true
	self.State = PeerAlive
	self.wasAlive = true
	if self.Participation == Stopped { // a node answers calls before it has said that it is back
		self.Participation = Serving
		self.Returned = self.Returned || !s.stopping
	}
	c := append(make(Census, 0, 1+len(peers)), self)
	for _, n := range peers {
		c = append(c, s.peerInfo(tx, s.peers[n]))
	}
	return c
}

// recordedInfo returns what the registers say about a member.
func (s *State) recordedInfo(tx commit.Tx, n crdt.NodeID) MemberInfo {
	record := s.stops[n]
	return MemberInfo{
		Node: n, Participation: s.Participation(tx, n), Gone: s.former.reason(n), GoneAt: s.former.since(n),
		Newcomer: record.waitsAs == waitsAsNew, Returned: record.waitsAs == waitsAsReturned, Abstains: record.abstains.set,
	}
}

func (s *State) peerInfo(tx commit.Tx, p *peer) MemberInfo {
	m := s.recordedInfo(tx, p.node)
	m.Name = p.name
	m.Run = p.run
	m.State = p.state
	m.ClockSkew = time.Duration(p.skew) * time.Millisecond
	m.Behind = p.behind(tx.Now)
	m.Released = p.facts.Released.Load() != held
	heard := p.facts.Heard.Load()
	m.Heard = heard > 0
	m.Staleness = time.Duration(tx.Now.Mono - max(heard, 0))
	if acked := s.acks.Of(p.node, s.node.Run); acked < s.own.pushed {
		m.Lag = s.own.pushed - acked
	}
	if !p.isIntroduced {
		_, isCaughtUp := s.CaughtUp(tx, p.node)
		m.isStranger = !isCaughtUp
	}
	m.justReturned = p.state == PeerLeft && s.stops[p.node].returnedAt != 0
	m.wasAlive = p.lastAlive != 0 && tx.Now.Wall-p.lastAlive <= quorumMemory.Milliseconds()
	return m
}

// poll counts the members that take part, and how many of them are reached. Former members never
// take part.
//
// The result has two tests. most needs more than half of the members. Majority also accepts exactly
// half, if that half has the smallest node ID. If A and B are cut off from C and D, neither side
// has most, and only A and B have the Majority.
func (c Census) poll(takesPart, isReached func(*MemberInfo) bool) (q Quorum) {
	for i := range c {
		if m := &c[i]; m.Participation != Former && takesPart(m) {
			q.Add(m.Node, isReached(m))
		}
	}
	return q
}

func anyMember(*MemberInfo) bool { return true }

func (c Census) count(counts func(*MemberInfo) bool) int { return c.poll(counts, anyMember).members }

// Members counts the serving and the stopped members.
func (c Census) Members() int { return c.count(anyMember) }

// Serving counts the members that run or have crashed.
func (c Census) Serving() int { return c.count((*MemberInfo).Serves) }

// Reachable counts the serving members that are alive.
func (c Census) Reachable() int { return c.count((*MemberInfo).IsReachable) }

// Voters counts the members that vote, and those of them that are alive.
func (c Census) Voters() (all, alive int) {
	q := c.poll((*MemberInfo).Votes, (*MemberInfo).IsReachable)
	return q.members, q.reached
}

// minCopies makes a confirmed write survive the loss of any one disk, however many members have stopped.
const minCopies = 2

// Majority returns the number of copies that replicas=majority needs. With five voters, that is 3,
// all on voters. If four of them stop, it is 2: one on the remaining voter, and one on any other
// member, such as one that has returned and waits for its vote.
func (c Census) Majority() int { return max(c.Votes(), min(c.Members(), minCopies)) }

// Votes returns how many of those copies must be on voters.
func (c Census) Votes() int { return c.count((*MemberInfo).Votes)/2 + 1 }

// Quorate returns the number of copies that a conditional write needs by default. That is Majority,
// except in a cluster of two, whose nodes must be able to restart in turn: the only voter needs no
// second copy, because the other member gets no vote without it (see admits).
//
// A larger cluster has no such exception. Suppose that A and B stop, and that C confirms a write
// alone before it stops, too. A and B can then get their votes without C, and lack the write.
//
// The voter must have heard the other member since its own start. Two nodes that stop at once each
// record the other as stopped. If they then ran without contact, each would be the only voter.
func (c Census) Quorate() int {
	isPair := c.Members() == minCopies
	hasHeardOther := c.count(func(m *MemberInfo) bool { return !m.Self && m.Heard }) > 0
	if isPair && hasHeardOther {
		return c.Votes()
	}
	return c.Majority()
}

// All returns the number of copies that replicas=all needs.
func (c Census) All() int { return max(c.Serving(), c.Majority()) }

// MissingVotes returns how many more voters a majority needs, beside this node and the peers that
// have something.
//
// A stranger counts among the voters, but its copy does not: the register in which it waits for its
// vote may not have arrived yet. Both choices can only make a write wait for more copies.
func (c Census) MissingVotes(has func(crdt.NodeID) bool) int {
	return c.Votes() - c.count(func(m *MemberInfo) bool { return m.Votes() && !m.isStranger && (m.Self || has(m.Node)) })
}

// Tolerated returns how many further members may fail before majority writes do. It is negative
// while they fail.
func (c Census) Tolerated() int {
	_, alive := c.Voters()
	return min(alive-c.Votes(), c.Reachable()-c.Majority())
}

// admits reports whether this node may vote. It must know every confirmed write, and it must not
// give a second group of nodes a majority. Having caught up with most voters ensures both, because
// a confirmed write is on most voters, too, and the two sets have a voter in common.
//
// This node, c[0], is not a voter yet. isCaughtUp is true for this node, and for a member that has
// lately named its changes, all of which this node has. mayBeAhead is true for a member that is in
// contact, and may have changes that this node lacks.
//
// A node that returns with its data needs less in two cases:
//
//   - Only one voter is missing, and it has caught up with most of the members that serve and have
//     data. A confirmed write has at least two copies, so any two of three nodes can start after a
//     full stop.
//   - It has caught up with half of the voters, which have every confirmed write between them, and its
//     group has most of all members. Suppose that two of five nodes are down, and a third restarts.
//     The remaining two are half of the four voters, and the three together are most of five.
//
// In the second case, stopped members count. Suppose that two of six nodes stop, a partition divides
// the four voters evenly, and one stopped node returns on each side. Each returning node takes the
// other for stopped. If it left that one out, it would count three of five members, and both sides
// would get a majority, and grant the same lock. Three of six is not enough.
//
// A node that has caught up with no voter also waits for each member that has come back with changes
// that it may lack. Suppose that five nodes stop in turn, that the last two confirm a lock, and that
// all but the very last start again. The first three may hear that the fourth has stopped before they
// get the lock from it. They would be most of the members that serve, and would grant the lock again.
func (c Census) admits(isCaughtUp, mayBeAhead func(*MemberInfo) bool) bool {
	voters := c.poll((*MemberInfo).Votes, isCaughtUp)
	hasUnseenData := func(m *MemberInfo) bool { return !m.Self && !m.Newcomer && mayBeAhead(m) }
	if voters.reached == 0 && c.count(hasUnseenData) > 0 {
		return false
	}
	// A cluster has no voters at its first start, and after all members have stopped. Only the test
	// above then delays the vote.
	if voters.members == 0 || voters.most() {
		return true
	}
	hadData := func(m *MemberInfo) bool { return m.Serves() && !m.Newcomer }
	if !hadData(&c[0]) {
		return false // A blank node cannot have the second copy of a write.
	}
	// serving has the voters and the members that have returned with their data, this node among
	// them.
	//
	// With two or more voters, a confirmed write is on two of them, so one may be missing. With a
	// single voter, the second copy is on a member without a vote. Suppose that A confirms a write
	// with a copy on C, while B and C wait for their votes. B is then cut off from both. It lacks
	// only one voter, but also lacks the write. B is one of three serving members, so it waits.
	//
	// That test does not prove that the group has the copy: if D and E wait beside B, they are
	// three of five. The manual therefore asks for full contact between the nodes that return to a
	// cluster with only one or two voters; see "Votes" in docs/reference/clusters.md.
	serving := c.poll(hadData, isCaughtUp)
	lacksOneVoter := voters.reached == voters.members-1
	hasHalfOfVoters := 2*voters.reached >= voters.members
	hasMostMembers := 2*serving.reached > c.Members()
	return lacksOneVoter && serving.most() || hasHalfOfVoters && hasMostMembers
}

// mayStopWaiting reports whether collection may pass over overdue members. Only one side of a
// partition does, so that the other side can hand its rows over when it returns.
func (c Census) mayStopWaiting() bool {
	q := c.poll((*MemberInfo).Votes, (*MemberInfo).IsReachable)
	return q.Majority()
}

// minVoters members keep counting for revocation when they stop, so that no majority depends on the
// return of one particular node. Each member decides that alone (mayAbstain), so fewer can remain
// if several stop at once.
const minVoters = 3

// guardsKeys reports whether a member counts for the majority of revocation.
func guardsKeys(m *MemberInfo) bool { return !m.Newcomer && !m.Abstains }

func heardWithin(maxSilence time.Duration) func(*MemberInfo) bool {
	return func(m *MemberInfo) bool { return m.Self || m.State == PeerAlive && m.Staleness <= maxSilence }
}

// ReachesMajority reports whether this node and the members that it heard from recently are a
// majority for revocation. The node that revokes a key also reaches one. Two majorities of the same
// members have a member in common, or are on the same side of a partition, where a push delivers
// the revocation.
//
// Fewer than minVoters members can be left after several have abstained at once. The others must still
// be able to form a majority when they return, and any two such groups must have a member in common. So
// a group then needs two members that count. Or else it needs a majority of all members that have had a
// vote, and may lack only one of those that count. Suppose that A, B and C abstain, and that D and E
// revoke a key. When the three return, they are most of five, but wait until they reach D or E.
func (c Census) ReachesMajority(maxSilence time.Duration) bool {
	voters := c.poll(guardsKeys, heardWithin(maxSilence))
	all := c.poll(func(m *MemberInfo) bool { return !m.Newcomer }, heardWithin(maxSilence))
	if voters.members >= minVoters || voters.members == all.members {
		return voters.Majority()
	}
	return voters.reached == minVoters-1 || all.Majority() && voters.members-voters.reached <= 1
}

// mayAbstain reports whether revocation can do without this node: at least minVoters other members
// go on counting, and this node reaches a majority at present.
func (c Census) mayAbstain() bool {
	voters := c.poll(guardsKeys, heardWithin(voteSilence))
	return voters.members > minVoters && voters.Majority()
}

// quorumMemory is how long a peer that was alive counts for the majority of shares.
const quorumMemory = 24 * time.Hour

// mayTakeShares reports whether this node is on the side that may release the share of a peer that
// failed some time ago. Only a peer that was heard since then counts as reached: when a partition
// begins, the peers of the other side are found to have failed one after the other, and each would
// vouch for the failure of those before it.
//
// Suppose that C is cut off from A and B, and that gossip has reported A as failed, but not B yet.
// If B counted, C would take itself and B for two of three, and release A's share. But C has not
// heard B since A's failure, so C is one of three.
func (c Census) mayTakeShares(sinceFailure time.Duration) bool {
	// A member counts if it was alive within quorumMemory, has not left, and has had a vote. A peer
	// that abstains since a clean stop does not count, but this node always counts itself.
	takesPart := func(m *MemberInfo) bool {
		return m.wasAlive && m.State != PeerLeft && !m.Newcomer && (m.Self || !m.Abstains)
	}
	// One nanosecond less excludes a peer that was last heard at the very instant of the failure.
	q := c.poll(takesPart, heardWithin(sinceFailure-time.Nanosecond))
	return q.Majority()
}

// AbsentVoters returns the voters that are not reachable.
func (c Census) AbsentVoters() Census {
	return slices.DeleteFunc(slices.Clone(c), func(m MemberInfo) bool { return !m.Votes() || m.IsReachable() })
}
