package rights

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// A strict limit of concurrency has places instead of tokens. An open hold occupies a place of the
// node that opened it, and nodes transfer free places like a budget, in an Allowance. The invariant
// is that no node opens a hold if all nodes together could then have more than the limit.
//
// A new roster divides all places again and ends all transfers, but holds stay open. Suppose that
// A and B have 3 places each of a limit of 6, A has 3 open holds, and C joins. If B and C each
// used their new part of 2, there would be 7 holds.
//
// So a node first stops using the earlier roster, and states its excess: by how much its open
// holds exceed its new part. The new parts apply when all nodes have stated that, and each
// node subtracts the excess of the others from its part. In the example, A states 1, and B and C
// each have 1 place to use until one of A's holds has ended.
//
// A node outside the roster may stop, and could then never withdraw an excess. It lists its holds
// instead, as strays, which the others count until each has ended or run out. If C leaves with 1
// open hold, A's part grows to 3, but A uses only 2 of these places meanwhile.
//
// A new node that waits for its first roster has no part either. It may borrow: it uses the roster
// of a peer, with a part of zero, and opens holds only on places that others transfer to it; see
// borrow.go. Each node publishes its Places in its declaration.
//
// A seed is the hash of a limit's key, and identifies the limit in a declaration. A closed limit
// admits no hold.

// Places is what a node states about the limits of concurrency: the roster by which it opens
// holds, and the open holds that do not fit into its part.
type Places struct {
	// Roster is the version of the only roster by which the node opens holds.
	Roster uint64 `json:"roster"`
	// Crowded are the classes of the limits with an excess, in ascending order; see classOf. If the
	// excesses or strays are too many to list, all nodes close all limits of these classes.
	Crowded []uint16 `json:"crowded,omitempty"`
	Excess  []Excess `json:"excess,omitempty"`
	Strays  []Stray  `json:"leases,omitempty"`
}

// Excess is what the open holds of a node occupy of one limit beyond its part.
type Excess struct {
	Seed   uint64 `json:"seed"`
	Amount int64  `json:"amount"`
}

// Stray is an open hold of a node outside the roster, under one limit.
type Stray struct {
	Seed    uint64 `json:"seed"`
	Hold    string `json:"hold"`
	Expires int64  `json:"expires"` // unix ms
	// Heard is when this process learned of the stray, mono ns.
	Heard int64 `json:"-"`
}

// MaxListed bounds the excesses and the strays in a declaration.
const MaxListed = 4096

func (p *Places) equal(q *Places) bool {
	return p.Roster == q.Roster && slices.Equal(p.Crowded, q.Crowded) && slices.Equal(p.Excess, q.Excess) && slices.Equal(p.Strays, q.Strays)
}

// closes returns the classes that no node may use. Crowded classes without any excess or stray mean
// that the lists were longer than MaxListed, and were left out.
func (p *Places) closes() []uint16 {
	if len(p.Excess)+len(p.Strays) > 0 {
		return nil
	}
	return p.Crowded
}

// classOf returns the class of a limit, which is 12 bits of its hash. A declaration thus has at
// most 4,096 classes, however many limits are crowded. A limit is closed together with all others
// of its class.
func classOf(seed uint64) uint16 { return uint16(seed >> 52) }

// Occupied are the places of one limit that the open holds of this node occupy. A place counts as
// a token.
type Occupied struct {
	Seed       uint64
	Open, Size int64
	Strays     []Stray
}

// StatePlaces moves this node to the last agreed roster, and updates its excess. It calls occupied
// only if there is something to state. No hold may be opened until the caller has new shares.
func (r *Rosters) StatePlaces(occupied func() []Occupied) {
	if r.closed || !r.Agreed() {
		return
	}
	x, have := &r.own.inUse()[0], &r.own.Places
	// The node has moved to x, and has no excess left. None can arise again; see mostExcess.
	if have.Roster == x.Version && len(have.Crowded) == 0 {
		return
	}
	next := Places{Roster: x.Version}
	for _, o := range occupied() {
		// The excess is the open holds minus the part, which is 0 outside the roster. The first
		// statement under x counts all holds, because x has ended all transfers. Later, a node that
		// x lists can only lower its excess.
		amount := o.Open - x.part(r.own.Node, o.Size, ratelimit.Token, o.Seed).amount
		if have.Roster == x.Version && x.lists(r.own.Node) {
			amount = min(amount, have.mostExcess(o.Seed))
		}
		if amount <= 0 {
			continue
		}
		next.Crowded = append(next.Crowded, classOf(o.Seed))
		if x.lists(r.own.Node) {
			next.Excess = append(next.Excess, Excess{o.Seed, amount})
		} else {
			next.Strays = append(next.Strays, o.Strays...)
		}
	}
	if len(next.Excess)+len(next.Strays) > MaxListed {
		next.Excess, next.Strays = nil, nil
	}
	slices.SortFunc(next.Excess, func(a, b Excess) int { return cmp.Compare(a.Seed, b.Seed) })
	slices.SortFunc(next.Strays, func(a, b Stray) int { return cmp.Or(cmp.Compare(a.Seed, b.Seed), cmp.Compare(a.Hold, b.Hold)) })
	slices.Sort(next.Crowded)
	next.Crowded = slices.Compact(next.Crowded)
	if !next.equal(have) {
		r.own.Places = next
		r.changed()
	}
}

// mostExcess returns the greatest excess that the node may state for a limit under its present
// roster. An excess never grows, because further holds occupy places that the node has received
// from others.
//
// Suppose that A has a part of 2 and 3 open holds, and has stated 1. It receives 2 places from B,
// which leaves it 1 free place, and opens a fourth hold. A's holds now exceed its part by 2, but it
// goes on stating 1. B has paid for the new hold, so the others need not subtract it again.
func (p *Places) mostExcess(seed uint64) int64 {
	// The node has stated no amount for a closed class, so it may state any.
	if _, closed := slices.BinarySearch(p.closes(), classOf(seed)); closed {
		return maxDebt
	}
	if at, found := slices.BinarySearchFunc(p.Excess, seed, func(e Excess, seed uint64) int { return cmp.Compare(e.Seed, seed) }); found {
		return p.Excess[at].Amount
	}
	return 0
}

// placement is how the nodes divide the limits of concurrency.
type placement struct {
	places     *Roster  // nil while the nodes change it
	borrowers  []uint64 // see borrow.go
	crowded    []uint16
	excess     map[uint64]int64   // of the other nodes, by seed
	strays     map[uint64][]Stray // of the other nodes, by seed
	strayNodes []uint64           // their nodes
}

// places returns the roster by which all nodes open holds, and what they have stated. It returns no
// roster, which closes all strict limits of concurrency on this node, in three cases:
//
//   - This node's move to its roster is not on disk. After a crash, it would not know of that move.
//   - This node may use no rights at all, because its disk may be a copy or may have gone back.
//   - Another node may still open holds by a different roster.
func (r *Rosters) places() (p placement) {
	// A borrower uses the roster of its lender. Any other node uses the roster that it has stated,
	// once that statement is on its disk.
	x := r.lentRoster()
	borrowers := r.borrowers()
	if x != nil {
		borrowers = append(borrowers, r.own.Node)
	} else if r.savedPlaces.Roster == r.own.Places.Roster {
		x = r.own.find(r.own.Places.Roster)
	}
	if r.closed || r.frozen || x == nil || len(r.unplaced(x)) > 0 {
		return p
	}
	p = placement{
		places: &Roster{Version: x.Version, Nodes: x.Nodes}, crowded: slices.Clone(r.savedPlaces.closes()),
		excess: make(map[uint64]int64), strays: make(map[uint64][]Stray), borrowers: borrowers,
	}
	for i := range r.peers {
		s := &r.peers[i]
		// An excess refers to the part in one roster, so it counts only if that is x.
		//
		// A placeless node states no excess, but it closes classes if its strays are too many to
		// list. These stand for whole holds, so they count under any roster. They stop counting
		// when the node is gone, because its open holds then count on every node; see HasPlaces.
		if s.Places.Roster == x.Version || !slices.Contains(r.gone, s.Node) && s.placeless() {
			p.crowded = append(p.crowded, s.Places.closes()...)
			for _, e := range s.Places.Excess {
				// The amount comes from a peer. The bounds keep it from adding places, and keep the
				// sum from overflowing.
				p.excess[e.Seed] += min(max(e.Amount, 0), maxDebt/MaxListed)
			}
		}
		// A stray is a whole hold, whatever the roster. It counts until it ends, even if its node
		// is gone.
		if len(s.Places.Strays) > 0 {
			p.strayNodes = append(p.strayNodes, s.Node)
		}
		for _, stray := range s.Places.Strays {
			stray.Heard = s.heard
			p.strays[stray.Seed] = append(p.strays[stray.Seed], stray)
		}
	}
	slices.Sort(p.crowded)
	return p
}

// placeless reports whether a node opens holds by a roster that gives it no places.
func (s *Declaration) placeless() bool {
	z := s.find(s.Places.Roster)
	return z != nil && !z.lists(s.Node)
}

// unplaced returns the other nodes that may open holds by another roster than x. It examines each
// node of each roster y up to x, because such a node may still use its places of y. A roster after
// x needs no test, because its nodes apply the same rule, and so wait for the nodes of x. Three
// kinds of nodes are safe:
//
//   - A node that has moved to x has stated its excess.
//   - A node that has moved past y, to a roster without it, has given up its places of y, and has
//     listed its holds as strays. If it were placeless only in a roster before y, it could yet move
//     to y, and get places there.
//   - A node that is gone, and that x does not list, opens no further holds. Its open ones count on
//     every node; see HasPlaces.
func (r *Rosters) unplaced(x *Roster) (nodes []uint64) {
	seen := make(map[uint64]bool)
	for of := range r.declarations {
		for _, y := range of.Rosters {
			if y.Version > x.Version || seen[y.Version] {
				continue
			}
			seen[y.Version] = true
			for _, id := range y.Nodes {
				if id == r.own.Node || slices.Contains(r.gone, id) && !x.lists(id) || slices.Contains(nodes, id) {
					continue
				}
				s := r.declaration(id)
				// Without a declaration, nothing is known of the node. Otherwise it is unsafe if it
				// has not moved to x, and either has not passed y, or has places in its own roster.
				if s == nil || s.Places.Roster != x.Version && (s.Places.Roster <= y.Version || !s.placeless()) {
					nodes = append(nodes, id)
				}
			}
		}
	}
	return nodes
}

// Places returns this node's part of a limit of concurrency, or Closed. Transfers count only within
// the roster that it returns.
//
// Each node subtracts the whole excess of all others, so the part can be negative. The node's own
// excess is not subtracted, because the caller counts the node's open holds, and the strays,
// against the part. In the example at the top, A gets 2 and has 3 holds, so it opens none. B and C
// get 2 − 1 each, and the nodes together have at most 5 of the 6 holds.
func (s *Shares) Places(size int64, seed uint64) (part int64, roster uint64) {
	if _, crowded := slices.BinarySearch(s.crowded, classOf(seed)); crowded || !s.HasPlaces(s.self) {
		return Closed, 0
	}
	return s.places.part(s.self, size, ratelimit.Token, seed).amount - s.excess[seed], s.places.Version
}

// HasPlaces reports whether the open holds of a node occupy its own or borrowed places. The holds
// of a former member do not, so they must count on every node.
func (s *Shares) HasPlaces(node uint64) bool {
	return s.places != nil && (s.places.lists(node) || slices.Contains(s.borrowers, node))
}

// Excess returns the excess of the other nodes under a limit, which Places has subtracted.
func (s *Shares) Excess(seed uint64) int64 { return s.excess[seed] }

// Strays returns the holds that nodes outside the roster have listed under a limit. They count on
// every node.
func (s *Shares) Strays(seed uint64) []Stray { return s.strays[seed] }

// HasStrays reports whether a node has listed its open holds.
func (s *Shares) HasStrays(node uint64) bool { return slices.Contains(s.strayNodes, node) }
