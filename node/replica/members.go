package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/refill"
	"github.com/openclaw/clawd/storage"
)

// Values of a member's control register.
const (
	memberLeft      = "left"
	memberForgotten = "forgotten"
)

// formerMembers has the former members, from the control registers.
type formerMembers struct {
	left      map[crdt.NodeID]crdt.HLC // when
	forgotten map[crdt.NodeID]crdt.HLC
	changedAt int64 // mono ns when this node last learned of a former member
}

// has reports whether a node has left permanently or was forgotten.
func (m *formerMembers) has(n crdt.NodeID) bool { return m.left[n] != 0 || m.forgotten[n] != 0 }

// since is when a former member left or was forgotten, unix ms.
func (m *formerMembers) since(n crdt.NodeID) int64 { return max(m.left[n], m.forgotten[n]).WallMS() }

// refuses reports whether a run belongs to a node that may not come back: one that was
// forgotten, or that was started again on its data after it had left. No member has waited
// for its acknowledgements since, so it may lack what was collected.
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

// follow takes a member's control register, and reports whether it ends a membership.
func (m *formerMembers) follow(n crdt.NodeID, reg *crdt.Register, now Instant) (ended bool) {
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
	return true
}

func memberKey(n crdt.NodeID) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceMember, Name: n.String()}
}

// GoneForGood reports whether, according to a store, a node has left permanently or was forgotten.
func GoneForGood(s *storage.Store, n crdt.NodeID) (bool, error) {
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
		former, err := GoneForGood(s, run.Node)
		if err != nil {
			return nil, err
		}
		if !former {
			nodes = append(nodes, run.Node)
		}
	}
	return nodes, nil
}

// Forget removes a member that is permanently lost: collection no longer waits for it, and it may not return under its
// identity. Its rows stay until they are idle.
func (r *Replica) Forget(now Instant, n crdt.NodeID) (wait uint64, err error) {
	if n == r.self {
		return 0, fmt.Errorf("forget: %w", ErrSelf)
	}
	r.merge.Lock()
	_, known := r.peers[n]
	r.merge.Unlock()
	if !known {
		return 0, fmt.Errorf("member %s: %w", n, ErrNotFound)
	}
	return r.setMember(now, n, memberForgotten)
}

// Leave declares that this node leaves permanently. A node that only restarts must not call it: its data would have to
// start again under a new identity.
func (r *Replica) Leave(now Instant) (wait uint64, err error) {
	return r.setMember(now, r.self, memberLeft)
}

func (s *registerStore) setMember(now Instant, n crdt.NodeID, value string) (uint64, error) {
	_, wait, err := s.writeRegister(now, memberKey(n), func(crdt.Register, bool) (crdt.Register, error) {
		return crdt.Register{Value: []byte(value)}, nil
	})
	return wait, err
}

// memberChanged follows a member's control register.
func (r *Replica) memberChanged(now Instant, key crdt.RegisterKey, reg crdt.Register) {
	n, err := crdt.ParseNodeID(key.Name)
	if err != nil || !r.former.follow(n, &reg, now) {
		return
	}
	if n == r.self {
		r.endRights(now) // the others take this node's part when they learn of it
	}
	r.acks.Forget(n)
	r.runs.sealAll(n, now.Wall)
	if p := r.peers[n]; p != nil && n != r.self {
		p.setState(PeerLeft, now)
	}
	r.countMembers()
}

// Forgotten reports whether the cluster has forgotten this node, or this node had left the
// cluster before this process began. It must then start again with empty data and a new
// identity.
func (rep *replication) Forgotten() bool {
	rep.merge.Lock()
	defer rep.merge.Unlock()
	return rep.former.refuses(rep.runs.of(rep.run))
}

// IsForgotten reports whether the cluster has forgotten a node.
func (rep *replication) IsForgotten(n crdt.NodeID) bool {
	rep.merge.Lock()
	defer rep.merge.Unlock()
	return rep.former.forgotten[n] != 0
}

// learnRun takes the description of a run. Called with the merge lock held.
func (rep *replication) learnRun(now Instant, run crdt.Run) {
	if !rep.runs.learn(run) {
		return
	}
	if run.Node == rep.self && startedAfter(rep.runs.of(run.Origin), rep.runs.of(rep.run)) {
		rep.replaced.Store(true)
	}
	if rep.former.has(run.Node) {
		rep.runs.sealAll(run.Node, now.Wall) // this run was learned after its node had ended
	}
}

// Replaced reports whether a newer process runs under the same identity, on a copy of the
// data. All members take this process for dead and ignore what it consumes, so it must stop.
func (rep *replication) Replaced() bool { return rep.replaced.Load() }

// MemberInfo is one member as this node sees it.
type MemberInfo struct {
	Node      crdt.NodeID
	Name      string
	Run       crdt.Origin
	Self      bool
	State     PeerState
	Gone      string // "left" or "forgotten" if it is a former member
	Heard     bool   // since this process began
	Staleness time.Duration
	ClockSkew time.Duration
	Lag       uint64 // own rows it has not acknowledged
	Released  bool   // its share of the buckets was released
}

// Members lists all members and former members, this node first.
func (rep *replication) Members(now Instant) []MemberInfo {
	rep.merge.Lock()
	defer rep.merge.Unlock()
	list := []MemberInfo{{Node: rep.self, Name: rep.opts.Name, Run: rep.run, Self: true, State: PeerAlive, Gone: rep.former.reason(rep.self)}}
	for _, n := range sortedKeys(rep.peers) {
		p := rep.peers[n]
		m := MemberInfo{
			Node: n, Name: p.name, Run: p.run, State: p.state, Gone: rep.former.reason(n),
			ClockSkew: time.Duration(p.skew) * time.Millisecond, Released: p.facts.Released.Load() != held,
		}
		heard := p.facts.Heard.Load()
		m.Heard, m.Staleness = heard > 0, time.Duration(now.Mono-max(heard, 0))
		if acked := rep.acks.Of(n, rep.run); acked < rep.own.pushed {
			m.Lag = rep.own.pushed - acked
		}
		list = append(list, m)
	}
	return list
}

// RefillMembers are the members with which the refill controller shares pools.
func (rep *replication) RefillMembers(now Instant) refill.Members {
	rep.merge.Lock()
	defer rep.merge.Unlock()
	m := refill.Members{Nodes: []uint64{uint64(rep.self)}, Ready: []uint64{uint64(rep.self)}, Minority: !rep.majority(now, now.Mono-heardLately)}
	for _, id := range sortedKeys(rep.peers) {
		p := rep.peers[id]
		switch {
		case rep.former.has(id):
			m.Gone = append(m.Gone, uint64(id))
			continue
		case p.state == PeerAlive:
			m.Ready = append(m.Ready, uint64(id))
		}
		m.Nodes = append(m.Nodes, uint64(id))
	}
	return m
}

// heardLately is the maximum age of a peer's last page at which the peer counts as seen.
const heardLately = int64(10 * time.Second)
