package replication

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/storage"
)

// Collection waits until every member has acknowledged a row, so a member that never returns would
// delay it. A membership therefore ends explicitly: the node leaves, or an operator has the
// cluster forget it. Either is one register under the node's ID, which replicates like any other.
//
// The invariant is that a former member never returns under its identity, because no node has kept
// rows for it since. Its runs are sealed, and its peers refuse its pages and its pulls. Only the
// process that has left may go on, so that it can hand over its last changes.
//
// Suppose that C has 30 tokens in a row of A, and is then cut off and forgotten. A raises the row
// to 50. A day after B has acknowledged that, A and B delete the row, and keep the 50 in their
// totals. If C came back with its disk, no pull could bring it the missing 20. So C gets
// ErrForgotten, and must start again with empty data and a new identity.

// ErrSelf reports that an operation is not possible on the node itself.
var ErrSelf = errkind.New(errkind.Conflict, "cannot be done to the node itself")

// Values of a member's control register.
const (
	memberLeft      = "left"
	memberForgotten = "forgotten"
)

// formerMembers has the nodes that have left or were forgotten, according to their registers.
type formerMembers struct {
	left      map[crdt.NodeID]crdt.HLC // when
	forgotten map[crdt.NodeID]crdt.HLC
	learned   map[crdt.NodeID]int64 // mono ns when this process first knew that
	changedAt int64                 // mono ns when this node last learned of a former member
}

// has reports whether a node has left permanently or was forgotten.
func (m *formerMembers) has(n crdt.NodeID) bool { return m.left[n] != 0 || m.forgotten[n] != 0 }

// since is when a former member left or was forgotten, unix ms.
func (m *formerMembers) since(n crdt.NodeID) int64 { return max(m.left[n], m.forgotten[n]).WallMS() }

// refuses reports whether a run belongs to a node that may not come back: one that was
// forgotten, or that was started again on its data after it had left. No member has waited
// for its acknowledgements since, so it may lack what was collected.
//
// Suppose that a process of C starts at 9:00, and leaves at 10:00. That run began before the leave,
// so it may still deliver its last rows. A process that starts on the same disk at 11:00 is
// refused. If C was forgotten, both are refused.
func (m *formerMembers) refuses(run crdt.Run) bool {
	left := m.left[run.Node]
	return m.forgotten[run.Node] != 0 || left != 0 && run.Started > left
}

// reason is how a former member ended; "" for a member.
func (m *formerMembers) reason(n crdt.NodeID) string {
	switch {
	case m.forgotten[n] != 0:
		return memberForgotten
	case m.left[n] != 0:
		return memberLeft
	}
	return ""
}

// follow applies the register of a member, and reports whether it ends the membership.
//
// The invariant rests on the writers: only Leave and Forget write this register, and neither
// deletes it. So the two returns of false, for a tombstone and for an unknown value, do not occur
// for a node that has left, and the deletion from m.left resumes no membership.
//
// That deletion matters if a node leaves and is then forgotten: it moves from m.left to
// m.forgotten. In the opposite order, it stays in m.forgotten, so this process goes on refusing all
// its runs.
func (m *formerMembers) follow(n crdt.NodeID, reg *crdt.Register, now crdt.Instant) (ended bool) {
	delete(m.left, n)
	if reg.Deleted {
		return false
	}
	switch string(reg.Value) {
	case memberLeft:
		m.left[n] = reg.Version
	case memberForgotten:
		m.forgotten[n] = reg.Version
	default:
		return false
	}
	m.changedAt = now.Mono
	m.learned[n] = cmp.Or(m.learned[n], now.Mono)
	return true
}

func memberKey(n crdt.NodeID) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceMember, Name: n.String()}
}

// IsFormer reports whether, according to a store, a node has left permanently or was forgotten.
// Both values of the register end the membership, so it only checks that the register exists.
func IsFormer(s *storage.Store, n crdt.NodeID) (bool, error) {
	control, found, err := s.Register(memberKey(n).Encode())
	return found && !control.Deleted, err
}

// KnownMembers lists the other members that a store knows of.
func KnownMembers(s *storage.Store, self crdt.NodeID) ([]crdt.NodeID, error) {
	runs, err := s.Runs()
	if err != nil {
		return nil, err
	}
	var nodes []crdt.NodeID
	for _, run := range runs {
		if run.Node == self || slices.Contains(nodes, run.Node) {
			continue
		}
		former, err := IsFormer(s, run.Node)
		if err != nil {
			return nil, err
		}
		if !former {
			nodes = append(nodes, run.Node)
		}
	}
	return nodes, nil
}

// Forget removes a member that is permanently lost: collection no longer waits for it, and it may
// not return under its identity. Its rows stay until they are idle.
func (s *State) Forget(now crdt.Instant, n crdt.NodeID) (wait commit.Wait, err error) {
	if n == s.self {
		return commit.Wait{}, fmt.Errorf("forget: %w", ErrSelf)
	}
	tx := s.node.Begin(now)
	_, known := s.peers[n]
	tx.End()
	if !known {
		return commit.Wait{}, fmt.Errorf("member %s: %w", n, errkind.NotFound)
	}
	return s.regs.Set(now, memberKey(n), crdt.Register{Value: []byte(memberForgotten)})
}

// Leave declares that this node leaves permanently. A node that only restarts must not call it:
// its data would have to start again under a new identity.
func (s *State) Leave(now crdt.Instant) (wait commit.Wait, err error) {
	return s.regs.Set(now, memberKey(s.self), crdt.Register{Value: []byte(memberLeft)})
}

// memberChanged follows a register of a member. followStop handles the registers about stops and
// votes, and the remainder of the function handles the end of a membership.
func (s *State) memberChanged(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
	if s.followStop(tx, key.Name, &reg) {
		return
	}
	n, err := crdt.ParseNodeID(key.Name)
	if err != nil || !s.former.follow(n, &reg, tx.Now) {
		return
	}
	if n == s.self {
		s.call(tx, func(h *Hooks) func(commit.Tx) { return h.Left })
	}
	// From here on, Others omits n, so collection does not wait for its acknowledgements. All its
	// runs count as ended, and learnRun seals any that become known later. PeerLeft releases the
	// share of each limit that the buckets have held back for n.
	s.acks.Forget(n)
	s.runs.sealAll(n, tx.Now.Wall)
	if p := s.peers[n]; p != nil && n != s.self {
		p.setState(PeerLeft, tx.Now)
	}
	s.countMembers()
}

// Forgotten reports whether the cluster has forgotten this node, or this node had left the
// cluster before this process began. It must then start again with empty data and a new
// identity.
func (s *State) Forgotten() bool {
	defer s.node.Read().End()
	return s.former.refuses(s.runs.of(s.node.Run))
}

// IsForgotten reports whether the cluster has forgotten a node.
func (s *State) IsForgotten(n crdt.NodeID) bool {
	defer s.node.Read().End()
	return s.former.forgotten[n] != 0
}

// learnRun records the description of a run, and notices if that run replaces this process.
func (s *State) learnRun(tx commit.Tx, run crdt.Run) {
	if !s.runs.learn(run) {
		return
	}
	known := s.runs.all[run.Origin]
	known.learned = cmp.Or(known.learned, tx.Now.Mono)
	// startedAfter is a total order, so of two processes under one identity, exactly one is
	// replaced.
	if run.Node == s.self && startedAfter(s.runs.of(run.Origin), s.runs.of(s.node.Run)) {
		s.replaced.Store(true)
	}
	if s.former.has(run.Node) {
		s.runs.sealAll(run.Node, tx.Now.Wall) // this run was learned after its node had ended
	}
}

// Replaced reports whether a newer process runs under the same identity, on a copy of the
// data. All members take this process for dead and ignore what it consumes, so it must stop.
func (s *State) Replaced() bool { return s.replaced.Load() }

// WrittenOnCopy reports whether another process of this node has written a register after this
// process had started. An ordinary predecessor had ended by then, so the writer has run beside this
// process, on a copy of the data.
func (s *State) WrittenOnCopy(_ commit.Tx, reg *crdt.Register) bool {
	if reg.Origin == s.node.Run || s.runs.of(reg.Origin).Node != s.self {
		return false
	}
	return reg.Version > s.runs.of(s.node.Run).Started
}

// RefillMembers are the members with which the refill controller shares pools. Minority is set
// unless this node and the peers that it has heard lately are a majority. Such a node must not
// divide a pool anew.
func (s *State) RefillMembers(now crdt.Instant) refill.Members {
	census := s.Members(now)
	m := refill.Members{Minority: !census.mayTakeShares(heardLately)}
	for i := range census {
		info := &census[i]
		id := uint64(info.Node)
		if info.Participation == Former && !info.Self {
			m.Gone = append(m.Gone, id)
			continue
		}
		m.Nodes = append(m.Nodes, id)
		if info.State == PeerAlive {
			m.Ready = append(m.Ready, id)
		}
		if info.Participation == Stopped {
			m.Stopped = append(m.Stopped, id)
		}
	}
	return m
}

// PresentRuns returns the last known process of this node and of each peer, by node. It is 0 if it
// is unknown.
func (s *State) PresentRuns(commit.Tx) map[uint64]uint64 {
	runs := map[uint64]uint64{uint64(s.self): uint64(s.node.Run)}
	for id, p := range s.peers {
		runs[uint64(id)] = uint64(p.run)
	}
	return runs
}

// heardLately is the maximum age of a peer's last page at which the peer counts as seen.
const heardLately = 10 * time.Second

// Others returns the other members in the order of their IDs: serving and stopped ones. Collection
// waits for all of them.
func (s *State) Others(commit.Tx) []crdt.NodeID { return s.otherMembers() }

// Peers returns all other nodes that this process knows in the order of their IDs, former members
// among them.
func (s *State) Peers(commit.Tx) []crdt.NodeID { return sortedKeys(s.peers) }

// Former returns the former members, also those that were never peers of this process.
func (s *State) Former(commit.Tx) []crdt.NodeID {
	return append(sortedKeys(s.former.left), sortedKeys(s.former.forgotten)...)
}

// Ended returns when a node left permanently or was forgotten, in unix ms. former is false for a
// member.
func (s *State) Ended(_ commit.Tx, n crdt.NodeID) (wall int64, former bool) {
	return s.former.since(n), s.former.has(n)
}

// Heard returns when this node last knew all changes of another member, in mono ns, and whether
// that member is alive. ok is false for all other nodes.
func (s *State) Heard(_ commit.Tx, n crdt.NodeID) (mono int64, alive, ok bool) {
	p := s.peers[n]
	if p == nil || s.former.has(n) {
		return 0, false, false
	}
	return p.facts.Heard.Load(), p.state == PeerAlive, true
}

// NodeOf returns the node of a run, or 0 if the run is unknown.
func (s *State) NodeOf(_ commit.Tx, run crdt.Origin) crdt.NodeID { return s.runs.of(run).Node }
