package replication

import (
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A node that shuts down cleanly may restart in a minute, or may have been replaced for good. If
// it went on counting, majorities would depend on nodes that never return. If it simply stopped
// counting, it could take with it a write that no other node has.
//
// So the node announces its stop in a register, in its last flush. The invariant is that a member
// which has this announcement also has all writes of the node, because a run's changes arrive in
// order. The node then counts as stopped. A crashed node has announced nothing, and goes on
// counting.
//
// Suppose that D and E of five nodes stop. A majority is then two of A, B and C, so writes go on
// if C crashes, too. If D and E still counted, a majority would need three nodes, and the writes
// would fail. When D returns, it withdraws the announcement, and waits for its vote.
//
// A vote is the right to count for the majorities that confirm writes. D must first catch up with
// enough voters, or it could help to form a majority that lacks a confirmed write; see votes.go.
//
// A second majority concerns revoked API keys: a node that does not reach it may have missed a
// revocation. It is counted separately because it keeps minVoters members even if they stop, so
// that it never depends on the return of one particular node. A member that does not count for it
// is said to abstain.
//
// A member states all this in three registers, whose names are its ID and a suffix. It passes
// through these states:
//
//   - It serves and votes, and has none of the registers.
//   - It is Stopped, and counts for no majority of writes. Stop has written ".away", which
//     announces that state. Stop has also written ".stopped", which despite its name means that the
//     member abstains, if more than minVoters members count for revocation and it reaches a
//     majority of them.
//   - It has returned. Resume has deleted ".away" and written ".new". The member is Serving again,
//     but still counts for no majority of writes.
//   - It votes again, after admit has deleted ".new". Independently, endAbstention deletes
//     ".stopped" when the member reaches a majority for revocation.

// Participation is how a node counts in the cluster:
//
//	         majorities and copies   a read that needs its writes    collection
//	Serving  counts                  waits for them                  waits for it
//	Stopped  does not count          finds them                      waits for it
//	Former   does not count          finds them, or they are lost    does not wait
//
// The copies are the nodes that must have a write before it is confirmed. Collection deletes the
// records of ended processes once all members have them. A serving member counts for majorities
// only once it has its vote.
//
// A serving member keeps its rights to strict limits and its open holds. A member that stops or
// leaves hands them to another node if it can; see package rights.
//
// Two floors apply, so that stops cannot shrink a quorum to one node. minVoters members keep
// counting for revocation, and a majority write needs minCopies copies if there are as many
// members, stopped ones included.
type Participation uint8

const (
	// Serving members run, or have crashed.
	Serving Participation = iota
	// Stopped members have shut down cleanly, and have handed over their data. They may return
	// with their disks.
	Stopped
	// Former members have left permanently, or were forgotten.
	Former
)

// String returns the name that operators see.
func (s Participation) String() string { return [...]string{"serving", "stopped", "removed"}[s] }

// A member writes up to two registers about its own stop. The third register, for the wait for a
// vote, has newSuffix.
const (
	// awaySuffix follows the node ID in the name of the register that a member writes with its
	// last flush.
	awaySuffix = ".away"
	// stoppedSuffix does the same for the register that exists while a member abstains. Earlier
	// versions know only this one.
	stoppedSuffix = ".stopped"
)

// stopRecord has the registers that one member writes about itself.
//
// While returnedAt is set, the Census, which lists the members for all majorities, counts the
// member as reachable although gossip still lists it as left. overdue makes a member Serving
// although its registers say that it has stopped; see returnTimeout.
type stopRecord struct {
	away, abstains stopFlag
	waitsAs        string // why the member waits for its vote, or ""; see votes.go
	returnedAt     int64  // mono ns when this node learned that the member is back; 0 = longer ago than gossipDelay
	overdue        bool   // the member has run for returnTimeout since it wrote the registers
}

type stopFlag struct {
	set     bool
	version crdt.HLC
}

// last returns the register that describes the last stop or return. That is normally away. A member
// that has returned may still abstain, but its deletion of away is then the later write. An earlier
// version of clawd announces a stop with abstains alone, so abstains counts if it is set and later.
func (r stopRecord) last() stopFlag {
	if r.abstains.set && r.abstains.version > r.away.version {
		return r.abstains
	}
	return r.away
}

func stopKey(n crdt.NodeID, suffix string) string {
	return crdt.RegisterKey{Space: crdt.SpaceMember, Name: n.String() + suffix}.Encode()
}

// followStop applies a register in which a member announces its stop, its abstention or its wait
// for a vote. It returns false if the name belongs to another kind of register.
func (s *State) followStop(tx commit.Tx, name string, reg *crdt.Register) bool {
	id, suffix, _ := strings.Cut(name, ".")
	n, err := crdt.ParseNodeID(id)
	if err != nil {
		return false
	}
	record, flag := s.stops[n], stopFlag{set: !reg.Deleted, version: reg.Version}
	switch "." + suffix {
	case awaySuffix:
		record.away = flag
		// A deletion that is read from the disk at the start is no recent return.
		if reg.Deleted && s.regs.Loaded() {
			record.returnedAt = tx.Now.Mono
		}
	case newSuffix:
		record.waitsAs = ""
		if flag.set {
			record.waitsAs = string(reg.Value)
		}
	case stoppedSuffix:
		record.abstains = flag
	default:
		return false
	}
	record.overdue = false
	s.stops[n] = record
	return true
}

// returnTimeout is how long after its start a member counts again although it has not said that it
// is back. A member that was downgraded never says so. Unless it has written ".new", such a member
// then counts as a voter, without a check that it has caught up.
const returnTimeout = time.Minute

// ageStops applies the two timeouts of members that have stopped or returned: gossipDelay and
// returnTimeout.
func (s *State) ageStops(tx commit.Tx) {
	for n, record := range s.stops {
		if tx.Now.Mono-record.returnedAt >= gossipDelay.Nanoseconds() {
			record.returnedAt = 0
		}
		if p := s.peers[n]; p != nil && p.state == PeerAlive {
			started := s.runs.of(p.run).Started
			// The member is overdue if its running process began after the announcement, and so is
			// not the one that stopped, and has had returnTimeout to withdraw the announcement.
			record.overdue = started > record.last().version && tx.Now.Wall-started.WallMS() >= returnTimeout.Milliseconds()
		}
		s.stops[n] = record
	}
}

// Participation returns how a node counts.
func (s *State) Participation(_ commit.Tx, n crdt.NodeID) Participation {
	record := s.stops[n]
	switch {
	case s.former.has(n):
		return Former
	case record.last().set && !record.overdue:
		return Stopped
	}
	return Serving
}

// Serving returns the other members that run or have crashed, in the order of their IDs.
func (s *State) Serving(tx commit.Tx) []crdt.NodeID {
	return slices.DeleteFunc(s.otherMembers(), func(n crdt.NodeID) bool { return s.Participation(tx, n) != Serving })
}

// gossipDelay is how long gossip may still list a member as left after the member has said that it
// is back.
const gossipDelay = 3 * time.Second

// Lost reports whether the changes of a run up to a seq can never arrive. That is so if all of the
// following hold:
//
//   - The node of the run is a former member. An unknown run counts as such if the cluster has
//     forgotten any node.
//   - This node lacks the changes.
//   - The serving members lack them, too: each has sent an acknowledgement at the instant since,
//     in mono ns, or later, and this node has everything that those acknowledgements name.
func (s *State) Lost(tx commit.Tx, run crdt.Origin, seq uint64, since int64) bool {
	writer := s.runs.of(run).Node
	forgotten := s.former.has(writer) || writer == 0 && len(s.former.forgotten) > 0
	if !forgotten || s.Reached(tx, run, seq) {
		return false
	}
	caughtUp, known := s.CaughtUp(tx, s.Serving(tx)...)
	return known && caughtUp >= since
}

// Stop announces in the next flush that this node shuts down cleanly. It returns false, and
// announces nothing, if this node has left or reaches no other member. That flush must be the last
// one, so that a member which has the announcement also has all writes of this node. The node may
// never return.
func (s *State) Stop(now crdt.Instant) (stated bool, err error) {
	tx := s.node.Begin(now)
	defer tx.End()
	s.stopping = true
	// Reachable includes this node.
	if s.former.has(s.self) || s.Census(tx).Reachable() == 1 {
		return false, nil
	}
	if err := s.abstain(tx); err != nil {
		return false, err
	}
	return true, s.regs.Put(tx, stopKey(s.self, awaySuffix), crdt.Register{Value: []byte("away")}, 0)
}

// BeginCatchUp tells the buckets since when this node has missed the rows of its peers. Resume
// ends the catch-up. After a crash, the last time on the disk stands for the end of the previous
// process.
//
// All rows of the missed time arrive at once, and would put the buckets into debt, so the buckets
// also credit the refill of that time; see bucket.Absence. ranUntil is 0 on a node that has never
// run.
func (s *State) BeginCatchUp(now crdt.Instant) {
	tx := s.node.Begin(now)
	defer tx.End()
	if s.ranUntil != 0 {
		stopped := s.stops[s.self].away.version.WallMS()
		s.buckets.Absence().Begin(max(s.ranUntil, stopped), now)
	}
}

// Resume announces that this node is back after a clean stop, and that it waits for its vote. It
// returns the wait for the flush with that announcement, or no wait if there was no such stop. The
// caller has tried to catch up with a peer.
func (s *State) Resume(now crdt.Instant) (wait commit.Wait, err error) {
	tx := s.node.Begin(now)
	defer tx.End()
	s.buckets.Absence().End(now)
	if s.stopping || s.Participation(tx, s.self) != Stopped {
		return wait, nil
	}
	if !s.awaitsVote() {
		if err := s.regs.Put(tx, stopKey(s.self, newSuffix), crdt.Register{Value: []byte(waitsAsReturned)}, 0); err != nil {
			return wait, err
		}
	}
	if err := s.regs.Put(tx, stopKey(s.self, awaySuffix), crdt.Register{Deleted: true}, 0); err != nil {
		return wait, err
	}
	return s.node.RequestFlush(), nil
}
