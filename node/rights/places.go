package rights

import (
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// Places is what a node states about limits of concurrency. An open hold occupies a place of the node
// that opened it. Nodes transfer free places like a budget, in a [Stock].
//
// A new roster divides all places again and ends all transfers, but holds stay open. So a node first
// stops using the earlier division, and states the limits under which it has more open holds than its
// new part. The new division begins when all nodes have stated that. The crowded limits stay closed on
// all nodes until enough of their holds have ended.
type Places struct {
	// Roster is the version of the only roster by which the node opens holds.
	Roster uint64 `json:"roster"`
	// Crowded are the classes of the crowded limits, ascending.
	Crowded []uint16 `json:"crowded,omitempty"`
}

func (p Places) equal(q Places) bool {
	return p.Roster == q.Roster && slices.Equal(p.Crowded, q.Crowded)
}

// classOf bounds the size of a statement. A limit is closed together with all others of its class.
func classOf(seed uint64) uint16 { return uint16(seed >> 52) }

// Occupied are the places of one limit that the open holds of this node occupy. A place counts as a token.
type Occupied struct {
	Seed       uint64
	Open, Size int64
}

// StatePlaces moves this node to the last agreed roster, and updates its crowded limits. It calls
// occupied only if there is something to state. No hold may be opened until the caller has new shares.
func (r *Rosters) StatePlaces(occupied func() []Occupied) {
	if r.closed || !r.Agreed() {
		return
	}
	x, have := &r.own.inUse()[0], r.own.Places
	if have.Roster == x.Version && len(have.Crowded) == 0 {
		return
	}
	next := Places{Roster: x.Version}
	for _, o := range occupied() {
		// Under a limit that is open, a node may have received places.
		_, closed := slices.BinarySearch(have.Crowded, classOf(o.Seed))
		if (closed || have.Roster != x.Version) && o.Open > x.part(r.own.Node, o.Size, ratelimit.Token, o.Seed).amount {
			next.Crowded = append(next.Crowded, classOf(o.Seed))
		}
	}
	slices.Sort(next.Crowded)
	if next.Crowded = slices.Compact(next.Crowded); !next.equal(have) {
		r.own.Places = next
		r.changed()
	}
}

// places returns the roster by which all nodes open holds, or nil, and the crowded limits of all nodes.
func (r *Rosters) places() (x *Roster, crowded []uint16) {
	x = r.own.find(r.own.Places.Roster)
	if r.closed || x == nil || r.savedPlaces.Roster != x.Version || len(r.unplaced(x)) > 0 {
		return nil, nil
	}
	crowded = slices.Clone(r.savedPlaces.Crowded)
	for i := range r.peers {
		if p := &r.peers[i].Places; p.Roster == x.Version {
			crowded = append(crowded, p.Crowded...)
		}
	}
	slices.Sort(crowded)
	return &Roster{Version: x.Version, Nodes: x.Nodes}, crowded
}

// unplaced returns the other nodes that may open holds by another roster than x.
func (r *Rosters) unplaced(x *Roster) (nodes []uint64) {
	each := func(of *Statement) {
		for _, y := range of.Rosters {
			for _, id := range y.Nodes {
				if y.Version > x.Version || id == r.own.Node || slices.Contains(r.gone, id) && !slices.Contains(x.Nodes, id) {
					continue
				}
				if s := r.statement(id); (s == nil || s.Places.Roster != x.Version) && !slices.Contains(nodes, id) {
					nodes = append(nodes, id)
				}
			}
		}
	}
	each(&r.own)
	for i := range r.peers {
		each(&r.peers[i])
	}
	return nodes
}

// Places returns this node's part of a limit of concurrency, or Closed. Transfers count only within the
// roster that it returns.
func (s *Shares) Places(size int64, seed uint64) (part int64, roster uint64) {
	if _, crowded := slices.BinarySearch(s.crowded, classOf(seed)); crowded || !s.HasPlaces(s.self) {
		return Closed, 0
	}
	return s.places.part(s.self, size, ratelimit.Token, seed).amount, s.places.Version
}

// HasPlaces reports whether the open holds of a node occupy its own places. Those of a former member
// must count on every node.
func (s *Shares) HasPlaces(node uint64) bool {
	return s.places != nil && slices.Contains(s.places.Nodes, node)
}
