package replication

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/ratelimit"
)

// Under an eventual limit, a bucket predicts what a silent peer consumes, and holds that share of
// the limit back. If the peer has crashed, the share is wasted, so the other nodes release it
// after Options.ReleaseAfter, 10 s by default. But a node cannot tell a crash from a partition.
//
// The rule is that only the side with the majority releases shares. Suppose that C is cut off from
// A and B. Ten seconds after gossip has reported the failure, A and B, which are two of three,
// release C's share. C reaches only itself, and goes on holding back the shares of A and B. If C
// released them, too, each side would admit the whole limit.
//
// Of two equal sides, the one with the smallest node ID has the majority. The rule has two
// exceptions. A peer that has stopped cleanly consumes nothing, so every node releases its share as
// soon as gossip reports that. And a peer that has not been alive for a day does not count for the
// majority, so after a day of partition, C releases the shares, too.
//
// A share is held back again when gossip reports the peer as alive.
//
// This does not concern strict limits, whose parts never move because of silence; see package
// rights.

// ExpiryTime returns the wall time by which expired values become tombstones. That is the time of
// this node, but no later than the time that more than half of the members' clocks have reached.
// If the clocks of three nodes show 12:00, 12:00 and 13:00, all three use 12:00. The third node
// would otherwise replace a value that expires at 12:30 by a tombstone, and the others could
// receive that tombstone and never the value.
//
// A member whose clock is unknown counts with the time 0 after a start, so that nothing expires
// before enough members have been heard. After MessageLife, the longest time for which a message
// can be on its way, such a member is left out.
func (s *State) ExpiryTime(tx commit.Tx) int64 {
	starting := tx.Now.Mono-s.startMono < s.opts.MessageLife.Nanoseconds()
	clocks := []int64{tx.Now.Wall}
	for _, n := range s.otherMembers() {
		if p := s.peers[n]; p.clock != 0 {
			clocks = append(clocks, p.clock+tx.Now.Mono/int64(time.Millisecond))
		} else if starting {
			clocks = append(clocks, 0) // its clock is unknown until its first message
		}
	}
	slices.Sort(clocks)
	// This is the lower median. Of four clocks, it is the second, which three of them have reached.
	return min(tx.Now.Wall, clocks[(len(clocks)-1)/2])
}

// held is the release time of a share that is not released.
const held = math.MaxInt64

// PeerState is the state of a peer according to the membership protocol.
type PeerState int

// The states of a peer.
const (
	PeerUnknown PeerState = iota // known from the store only, not seen since the start
	PeerAlive
	PeerFailed // unreachable; its share of every bucket is held for a while
	PeerLeft   // stopped cleanly, or is a former member; its share is released at once
)

func (s PeerState) String() string {
	return [...]string{"unknown", "alive", "failed", "left"}[s]
}

// PeerStatus is one entry of the membership protocol's list.
type PeerStatus struct {
	Node  crdt.NodeID
	Name  string
	Run   crdt.Origin
	State PeerState
}

// peer is what a replica knows of another one.
type peer struct {
	node      crdt.NodeID
	name      string
	run       crdt.Origin
	state     PeerState
	index     int             // its place in the view
	facts     *ratelimit.Peer // shared with all buckets
	lastHeard int64           // wall ms of the last complete page
	lastAlive int64           // wall ms when it was last seen alive
	failedAt  int64           // mono ns
	skew      int64           // its clock minus ours, ms, as of the last message
	clock     int64           // its wall clock minus our monotonic one, ms, likewise; 0 = not heard since the start
	backlog   backlog

	isIntroduced bool // this node knows whether the peer is a newcomer, which has never had a vote
}

// setState follows the membership protocol.
func (p *peer) setState(s PeerState, now crdt.Instant) {
	if s == PeerAlive {
		p.lastAlive = now.Wall
	}
	if p.state == s {
		return
	}
	p.state = s
	switch s {
	case PeerAlive:
		p.facts.Hold()
	case PeerLeft:
		p.facts.Leave()
	case PeerFailed, PeerUnknown:
		p.failedAt = now.Mono
	}
}

// memberTable has the other nodes, former members among them. A former member has left the cluster
// for good, or the cluster has forgotten it.
type memberTable struct {
	self    crdt.NodeID
	buckets *bucket.Table // gets a view of the peers
	peers   map[crdt.NodeID]*peer
	former  formerMembers

	stops    map[crdt.NodeID]stopRecord
	stopping bool
}

func (t *memberTable) addPeer(node crdt.NodeID, now crdt.Instant) *peer {
	v := t.buckets.View()
	heard := now.Mono
	// A new peer normally counts as just heard. But while this node catches up after an absence,
	// the peer may have joined long ago, and counts as never heard.
	if t.buckets.Absence().IsCatchingUp(now.Mono) {
		heard = 0
	}
	p := &peer{node: node, index: len(v.Peers), facts: ratelimit.NewPeer(uint64(node), heard)}
	t.buckets.SetView(&ratelimit.View{Peers: append(slices.Clip(v.Peers), p.facts), Members: v.Members})
	t.peers[node] = p
	t.setPeerState(p, p.state, now) // a former member's runs may become known after its removal
	t.countMembers()
	return p
}

// setPeerState keeps former members out: gossip may list them as failed for long.
func (t *memberTable) setPeerState(p *peer, s PeerState, now crdt.Instant) {
	if t.former.has(p.node) {
		s = PeerLeft
	}
	p.setState(s, now)
}

// countMembers publishes how many nodes share the buckets: this node, and each peer whose share is
// held.
func (t *memberTable) countMembers() {
	members := 1
	for _, p := range t.peers {
		if p.facts.Released.Load() == held {
			members++
		}
	}
	if v := t.buckets.View(); v.Members != members {
		t.buckets.SetView(&ratelimit.View{Peers: v.Peers, Members: members})
	}
}

// otherMembers returns the nodes whose acknowledgement collection waits for: all that have neither
// left permanently nor been forgotten.
func (t *memberTable) otherMembers() []crdt.NodeID {
	nodes := make([]crdt.NodeID, 0, len(t.peers))
	for n := range t.peers {
		if !t.former.has(n) {
			nodes = append(nodes, n)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// releaseShares releases the shares of the peers whose failure is at least as old as after, if this
// node has the majority. It returns how many it has released.
func (s *State) releaseShares(tx commit.Tx, after time.Duration) (released uint64) {
	now := tx.Now
	// A peer counts for the majority for a day after lastAlive, so that time must be current.
	for _, p := range s.peers {
		if p.state == PeerAlive {
			p.lastAlive = now.Wall
		}
	}
	for _, p := range s.peers {
		// A peer that is known only from the disk counts as failed since this process loaded it.
		// Otherwise, a peer that was already down at that time would keep its share.
		failed := p.state == PeerFailed || p.state == PeerUnknown
		due := failed && p.facts.Released.Load() == held && now.Mono-p.failedAt >= after.Nanoseconds()
		// mayTakeShares counts this node and the peers that it has heard since p failed. It is not
		// enough that gossip lists a peer as alive, because gossip reports the peers beyond a
		// partition one after the other.
		if due && s.Census(tx).mayTakeShares(time.Duration(now.Mono-p.failedAt)) {
			p.facts.Release(now.Mono)
			released++
		}
	}
	s.countMembers()
	return released
}

// isSuccessor reports whether this node must republish the registers of a node's collected runs.
// Each node does so for its own earlier runs. For a former member, the live member with the
// smallest ID does.
//
// A run is collected when it has ended and every member has all its changes. To republish a
// register is to give it a sequence number of the present run.
func (t *memberTable) isSuccessor(of crdt.NodeID) bool {
	if of == t.self {
		return true
	}
	if !t.former.has(of) {
		return false
	}
	for n, p := range t.peers {
		if p.state == PeerAlive && !t.former.has(n) && n < t.self {
			return false
		}
	}
	return true
}

// peerOf finds or makes the peer of node.
func (s *State) peerOf(tx commit.Tx, node crdt.NodeID, name string) *peer {
	p := s.peers[node]
	if p == nil {
		p = s.addPeer(node, tx.Now)
		s.call(tx, func(h *Hooks) func(commit.Tx) { return h.PeerAdded })
	}
	if name != "" {
		p.name = name
	}
	return p
}

// peerFromDisk makes a peer of the node of a stored run. The stable time of that run, up to which
// this node has all its changes, serves as the time at which the peer was last alive. That time
// decides whether the peer counts for the majority that releases shares.
func (s *State) peerFromDisk(tx commit.Tx, run crdt.Run) {
	p := s.peerOf(tx, run.Node, run.Name)
	p.facts.Heard.Store(0)
	p.isIntroduced = true
	p.failedAt = tx.Now.Mono
	p.lastAlive = max(p.lastAlive, min(s.recv.Vector(run.Origin).Stable, tx.Now.Wall))
}

// SetPeers takes the present list of the membership protocol. A peer that is missing there
// counts as failed.
func (s *State) SetPeers(now crdt.Instant, list []PeerStatus) {
	tx := s.node.Begin(now)
	defer tx.End()
	listed := make(map[crdt.NodeID]bool, len(list))
	for _, status := range list {
		if status.Node == s.self || status.Node == 0 {
			continue
		}
		listed[status.Node] = true
		p := s.peerOf(tx, status.Node, status.Name)
		s.setPeerState(p, status.State, now)
		if status.Run != 0 {
			p.run = status.Run
		}
	}
	for n, p := range s.peers {
		if !listed[n] && p.state == PeerAlive {
			s.setPeerState(p, PeerFailed, now)
		}
	}
	s.countMembers()
}
