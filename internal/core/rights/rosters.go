package rights

import (
	"cmp"
	"slices"
)

// There is one roster for the cluster, and not one for each limit. Nodes learn of a new roster at
// different times. Suppose that C joins A and B under a limit of 600. If C used its new part of 200
// while A and B still used 300 each, they would admit 800.
//
// The invariant is that the parts in use never add up to more than the limit. So a node that adopts
// a roster announces it in its Declaration, and uses the smaller of its old and its new part. The
// roster is agreed, and the new parts apply, once every node that may use an earlier roster has
// announced it:
//
//	{1} ── adopts 2 ──► min(1, 2) ── all others have announced 2 ──► {2}
//
// In the example, A and B each go from 300 to 200 when they adopt the roster, and C goes from 0 to
// 200 when both have done so. A node that does not respond keeps its part until it returns, or
// until it is gone: it has left, or an operator has had the cluster forget it.
//
// Budgets need a further rule, because they do not refill. If A and B have spent their 300 of a
// daily budget, C must not get 200 for that day. So each node states a horizon, and uses only the
// budgets of periods that begin before it. A roster applies to the periods that begin at or after
// its From, and a node adopts it only if its horizon is not later than From.
//
// The parts of the running periods move by other means: a node hands them over (handover.go), or an
// operator has them divided again, which begins a new division (counting.go).
//
// These details matter below:
//
//   - A roster is First if its creator knew no earlier one, and Anew if it begins a new division.
//   - x.Agreed is set when the node that publishes x has ended its transition to x. The method
//     agreed tests whether it may do so.
//   - A node that is outside has given up its part, and later rosters can do without its
//     announcement; see leave.go.
//   - A closed node adopts and announces nothing.

// Declaration is what one node publishes about rosters. Only that node writes it, and it leaves the
// node only when it is on disk.
type Declaration struct {
	Node uint64 `json:"node"`
	// Epoch grows with every change.
	Epoch uint64 `json:"epoch"`
	// Rosters are the rosters that the node has adopted, in ascending order. The node uses at most
	// its smallest part in the last agreed roster and all later ones.
	Rosters []Roster `json:"rosters,omitempty"`
	// Horizon is a time in unix ms. The node uses only the budgets of periods that begin before
	// it.
	Horizon int64 `json:"horizon,omitempty"`
	// Awaits are the members that this node knows while no roster is agreed.
	Awaits []uint64 `json:"awaits,omitempty"`
	Places Places   `json:"places,omitzero"`

	// Entitlements are the node's parts of budgets beside Rosters: inherited ones, and those of
	// rosters that it no longer lists.
	Entitlements Entitlements `json:"seats,omitempty"`
	// Term grows with each handover of the node. It is 0 for versions of clawd that cannot inherit.
	Term uint64 `json:"term,omitempty"`
	// Revision tells which later parts of the protocol the node knows. An earlier version of clawd
	// drops it.
	Revision int `json:"revision,omitempty"`
	// Run is the last process of the node that had its rights. An earlier version of clawd drops
	// it.
	Run uint64 `json:"run,omitempty"`
	// Accepted has all handovers that the node has accepted in the terms after Unlisted.
	Accepted []Acceptance `json:"accepted,omitempty"`
	Unlisted uint64       `json:"unlisted,omitempty"`
	// Stopped is set if the process has shut down cleanly.
	Stopped bool `json:"stopped,omitempty"`
	// Leaving is the version of the newest roster that the node knew when it asked for one without
	// itself.
	Leaving uint64  `json:"leaving,omitempty"`
	Release Release `json:"release,omitzero"`
	// Starts are the starts of the long periods whose budgets the node has used, in unix ms. The
	// most recently noted start comes first.
	Starts []int64 `json:"starts,omitempty"`

	// Division is the division to which the node's entitlements and allowances belong. Redivide is
	// the division that the node asks for.
	Division uint64 `json:"division,omitempty"`
	Redivide uint64 `json:"redivide,omitempty"`
	// Counted is the last division for which the node has read the spending. HeardCounts is the
	// last division for which it knows that all nodes have read it.
	Counted     uint64 `json:"counted,omitempty"`
	HeardCounts uint64 `json:"heard_counts,omitempty"`
	// FinalCounts is the last division in which the rest of older holds returns to this node.
	FinalCounts uint64 `json:"final_counts,omitempty"`

	heard int64 // when this process received the declaration
}

// find returns a roster of the declaration, or nil.
func (s *Declaration) find(version uint64) *Roster {
	for i := range s.Rosters {
		if s.Rosters[i].Version == version {
			return &s.Rosters[i]
		}
	}
	return nil
}

// inUse returns the rosters by which the node may still determine its part.
func (s *Declaration) inUse() []Roster {
	for i := len(s.Rosters) - 1; i > 0; i-- {
		if s.Rosters[i].Agreed {
			return s.Rosters[i:]
		}
	}
	return s.Rosters
}

// maxRosters bounds the rosters in a declaration. Older ones become entitlements.
const maxRosters = 64

// Rosters is the protocol by which nodes agree on who has a part of the strict limits, from the
// view of one node. During a transition, each node uses the smaller of its old and its new part,
// until every node that may use an earlier roster has announced the new one.
//
// changes counts the changes that may affect the result of Shares. With frozen, the node uses no
// rights for the time being, and with withheld no budgets. It is declining when it accepts no more
// handovers because it is about to stop, and stopping when it has ended its use of budgets.
type Rosters struct {
	own     Declaration
	saved   int64 // the horizon on disk
	peers   []Declaration
	members []uint64
	gone    []uint64
	counted int64 // instant up to which the newest age is counted
	changes uint64
	closed  bool

	reachable   []uint64          // nil = all members
	lasting     []uint64          // nil = all members; see SetLasting
	runs        map[uint64]uint64 // the present processes of the nodes, this one included
	frozen      bool
	withheld    bool
	awaitedFrom uint64 // see AwaitCounts; 0 = no division
	movesTokens bool
	concludable Uptime // since when the newest roster waits for releases

	declining, stopping bool
	restored            []Roster // with their ages at the start of this process

	savedPlaces   Places // on disk
	savedAccepted []Acceptance
	history       []division
}

// NewRosters returns the state of a node that has no part yet.
func NewRosters(node uint64) *Rosters {
	return &Rosters{own: Declaration{Node: node}, members: []uint64{node}}
}

// Restore continues from this node's last declaration on disk.
func (r *Rosters) Restore(s Declaration) {
	r.own = s.clone()
	r.saved = s.Horizon
	r.savedPlaces = s.Places
	r.savedAccepted = s.Accepted
	r.restored = s.Rosters
	r.history = nil
	r.changes++
}

func (s *Declaration) clone() Declaration {
	c := *s
	c.Rosters, c.Accepted = slices.Clone(s.Rosters), slices.Clone(s.Accepted)
	return c
}

// Suspend ends all rights of this node, because another process may use them, or may have spent
// them since the backup was written. Suppose that A has 200 tokens at a backup, spends 150, and is
// restored. A must then use 0, and not 200. The node announces nothing, so its part stays
// reserved.
func (r *Rosters) Suspend() {
	r.closed = true
	r.changes++
}

// Suspended reports whether this node lost its rights.
func (r *Rosters) Suspended() bool { return r.closed }

// Freeze stops or resumes the use of all rights, which keep refilling. It is for a node that
// cannot know yet whether its disk went back in time.
func (r *Rosters) Freeze(frozen bool) {
	r.frozen = frozen
	r.changes++
}

// Frozen reports whether Freeze has stopped the use of all rights.
func (r *Rosters) Frozen() bool { return r.frozen }

// Alone reports whether no other member may have rights or may run. That is so if each is gone, or
// has stopped cleanly while it was outside.
func (r *Rosters) Alone() bool {
	others := r.members
	if x := r.newest(); x != nil {
		others = slices.Concat(others, x.Nodes)
	}
	return !slices.ContainsFunc(others, func(id uint64) bool {
		s := r.declaration(id)
		return id != r.own.Node && !slices.Contains(r.gone, id) && (s == nil || !s.Stopped || s.outside() == nil)
	})
}

// declarations yields the declarations of all nodes, the own one first.
func (r *Rosters) declarations(yield func(*Declaration) bool) {
	more := yield(&r.own)
	for i := 0; more && i < len(r.peers); i++ {
		more = yield(&r.peers[i])
	}
}

// newest returns the newest roster, or nil.
func (r *Rosters) newest() *Roster {
	if len(r.own.Rosters) == 0 {
		return nil
	}
	return &r.own.Rosters[len(r.own.Rosters)-1]
}

// count adds the time since the last call to the age of this node's part. During a transition the
// part may be smaller, so that time does not count.
func (r *Rosters) count(now int64) {
	if x := r.newest(); x != nil && x.Agreed && r.counted != 0 {
		x.Age = min(x.Age+max(now-r.counted, 0), 2*forever)
	}
	r.counted = now
}

// Version returns the version of the newest roster, or 0.
func (r *Rosters) Version() uint64 {
	if x := r.newest(); x != nil {
		return x.Version
	}
	return 0
}

// Newer reports whether a roster is newer than all that this node has adopted.
func (r *Rosters) Newer(in *Roster) bool { return !r.Known() || in.Version > r.Version() }

// Adopt takes a roster that another node or this one has created. It returns false if the roster is
// not newer, or if this node has used the budget of a period to which it applies. After true, the
// caller saves and publishes the declaration.
//
// Adopting never raises this node's part. The roster joins those in use, of which the node uses its
// smallest part, until conclude marks the roster as agreed.
//
// The horizon protects the budgets. If it is Tuesday 00:10, this node may have spent its old part
// of Tuesday's daily budget. A roster whose From is Monday 23:00 would divide that budget again, so
// the node refuses it. The roster then never becomes agreed, and Next replaces it.
func (r *Rosters) Adopt(now int64, in Roster) bool {
	if r.closed || !r.Newer(&in) || r.own.Horizon > in.From {
		return false
	}
	r.count(now)
	// These fields describe the node that publishes the roster, so the sender's values do not
	// apply. Weighted states that this node refills at most in proportion to its part, as this
	// version of clawd always does; see weights.go.
	in.Agreed = false
	in.Age = 0
	in.Idle = 0
	in.Weighted = true
	in.allWeighted = false
	// A new division voids this node's parts of all running periods: cede raises the From of its
	// earlier rosters to in.From, so that they give nothing before that. conclude gives it new
	// parts.
	if in.Division > r.own.Division {
		r.own.Division = in.Division
		r.own.cede(in.From)
		r.own.Entitlements = nil
	}
	r.own.Rosters = append(r.own.Rosters, in)
	// The new roster divides the periods from in.From on, so older entitlements end there.
	r.own.Entitlements = r.own.Entitlements.endedBy(&in)
	// The oldest rosters may go only if an agreed one follows them, so that they are not in use.
	// They still give this node parts of old periods, which it keeps as entitlements.
	if extra := len(r.own.Rosters) - maxRosters; extra > 0 && r.own.Rosters[extra].Agreed {
		dropped := slices.DeleteFunc(r.own.rosterEntitlements(), func(s Entitlement) bool { return s.Roster >= r.own.Rosters[extra].Version })
		r.own.Entitlements = r.bounded(append(dropped, r.own.Entitlements...))
		r.own.Rosters = slices.Delete(r.own.Rosters, 0, extra)
	}
	r.changed()
	r.agree(now)
	return true
}

// Hear records the declaration of another node. If it is a later one of this node than this node
// knows, the disk was rolled back, and the node is suspended. It reports whether the own
// declaration has changed.
func (r *Rosters) Hear(now int64, s Declaration) bool {
	if s.Node == r.own.Node {
		if s.Epoch > r.own.Epoch {
			r.Suspend()
		}
		return false
	}
	s.heard = now
	at, found := r.search(s.Node)
	switch {
	case !found:
		r.peers = slices.Insert(r.peers, at, s)
	case r.peers[at].Epoch >= s.Epoch:
		return false
	default:
		r.peers[at] = s
	}
	// This node's places depend on the declarations of the others.
	r.changes++
	return r.agree(now)
}

// SetMembers sets the members that this node knows, and the nodes that are gone for good because
// they have left or were forgotten. It reports whether the own declaration has changed.
func (r *Rosters) SetMembers(now int64, members, gone []uint64) bool {
	if !slices.Equal(gone, r.gone) {
		// This node's places depend on which nodes are gone.
		r.changes++
	}
	r.members, r.gone = members, gone
	if slices.Contains(gone, r.own.Node) {
		r.Suspend()
	}
	return r.agree(now)
}

// Involves reports whether a node has published a declaration, or is in a roster of any
// declaration.
func (r *Rosters) Involves(node uint64) bool {
	for s := range r.declarations {
		if s.Node == node || slices.ContainsFunc(s.Rosters, func(x Roster) bool { return x.lists(node) }) {
			return true
		}
	}
	return false
}

func (r *Rosters) changed() {
	r.own.Epoch++
	r.changes++
	r.own.Awaits = nil
	// A first roster has no predecessor whose nodes must announce it. The others wait for the
	// members that this node knows instead, because one of those may know an earlier roster.
	if x := r.newest(); x != nil && x.First && !x.Agreed {
		r.own.Awaits = r.members
	}
}

// agree ends a transition if no other node can use an earlier roster any more.
//
// With movesTokens, a node whose part grows also gets the tokens of the capacity that the others
// have released. The caller then ends the transition with Conclude instead, after it has subtracted
// the tokens that were missing in their buckets; see release.go. The first roster releases nothing.
func (r *Rosters) agree(now int64) bool {
	x := r.newest()
	if x == nil || x.Agreed || r.closed || r.movesTokens && !x.First || !r.agreed(x) {
		return false
	}
	r.conclude(now)
	return true
}

// conclude ends the transition to the newest roster, so that this node uses its part in it.
func (r *Rosters) conclude(now int64) {
	r.count(now)
	x := r.newest()
	x.Agreed = true
	// The age is the time for which unused buckets have refilled, so forever makes them full.
	if x.First && r.untouched(x.Version) {
		x.Age = forever
	}
	// A roster that begins a new division also divides all periods before its From. The second of
	// three nodes gets position 1 of 3, which is a third of each of those budgets. That replaces
	// the old parts, which each node has dropped in Adopt.
	if at, listed := slices.BinarySearch(x.Nodes, r.own.Node); listed && x.Anew && x.Division == r.own.Division {
		r.own.Entitlements = Entitlements{{Roster: x.Version, Until: x.From, At: at, Of: len(x.Nodes)}}
	}
	r.changed()
}

// agreed reports whether no other node can use a roster before x any more. There are three ways to
// know that:
//
//   - x is a first roster, and all members and all nodes of other rosters in use have announced it.
//   - A peer publishes x as agreed.
//   - This node knows the earlier rosters, and all nodes of those still in use have announced x.
//
// An announcement is final: a node that has adopted x never returns to an earlier roster alone. So
// what one peer has found stays true, and this node may rely on it.
func (r *Rosters) agreed(x *Roster) bool {
	announced := func(nodes []uint64) bool { return r.announced(x, nodes) }
	if x.First { // each node has to see for itself whether there was an earlier roster
		return announced(r.members) && r.others(x, announced)
	}
	for i := range r.peers {
		if y := r.peers[i].find(x.Version); y != nil && y.Agreed {
			return true
		}
	}
	// Without an agreed roster of its own, this node may not know all earlier rosters. The test
	// with others could then pass although an unknown node still uses its old part. So a new member
	// waits for a peer to publish x as agreed, unless all peers that could do so are gone.
	mayDecide := r.own.inUse()[0].Agreed || r.isOrphaned() && announced(r.members)
	if !mayDecide || !r.others(x, announced) {
		return false
	}
	// Two sides of a partition may each create a successor of the same roster. The nodes of that
	// roster keep the sides from agreeing separately, because each successor needs all their
	// announcements. Suppose that roster 1 lists A and B. A adopts roster 2 on one side, and B
	// adopts roster 3 on the other. Roster 2 is never agreed, because B adopts no older roster.
	// Roster 3 must wait until A adopts it, too.
	//
	// A node that is gone is excused, and so prevents nothing. If A and B were gone, the members C
	// and D on the two sides could each agree on a roster of their own, and each use the whole
	// limit. So if any node of the other rosters is gone, the members must announce x, too.
	// deciders returns them, without the nodes outside if this node has a part.
	present := func(nodes []uint64) bool {
		return !slices.ContainsFunc(nodes, func(id uint64) bool { return slices.Contains(r.gone, id) })
	}
	return r.others(x, present) || announced(r.deciders(x))
}

// isOrphaned reports whether all nodes that have stated an agreed roster are gone. The new members
// then have nobody to wait for, and know the earlier rosters from those declarations.
func (r *Rosters) isOrphaned() bool {
	found := false
	for i := range r.peers {
		s := &r.peers[i]
		if !slices.ContainsFunc(s.Rosters, func(x Roster) bool { return x.Agreed }) {
			continue
		}
		if !slices.Contains(r.gone, s.Node) {
			return false
		}
		found = true
	}
	return found
}

// others calls fn with the nodes of each roster, except x, that any node may still use, and with
// the members that any node awaits for a first roster. It reports whether fn returned true for all
// of them.
//
// staying omits each node that has since published an agreed roster without itself, for all periods
// to which x applies, because that node has given up its part. The version 0 tells staying that
// Awaits is not a roster, so that any such roster before x counts.
func (r *Rosters) others(x *Roster, fn func(nodes []uint64) bool) bool {
	each := func(s *Declaration) bool {
		for _, y := range s.inUse() {
			if y.Version != x.Version && !fn(r.staying(y.Nodes, y.Version, x)) {
				return false
			}
		}
		return fn(r.staying(s.Awaits, 0, x))
	}
	for i := range r.peers {
		if !each(&r.peers[i]) {
			return false
		}
	}
	return each(&r.own)
}

// excused reports whether a roster can do without the announcement of a node, because that node is
// gone. That is not so if the roster lists the node, unless it is the first roster: the node was
// not gone when the roster was created, and may since have used budgets to which the roster
// applies. Such a roster never becomes agreed without that announcement, and [Rosters.Next]
// returns one without the node.
func (r *Rosters) excused(x *Roster, node uint64) bool {
	return slices.Contains(r.gone, node) && (x.First || !slices.Contains(x.Nodes, node))
}

// announced reports whether nodes have adopted a roster or are excused.
func (r *Rosters) announced(x *Roster, nodes []uint64) bool {
	for _, id := range nodes {
		if id == r.own.Node || r.excused(x, id) {
			continue
		}
		if s := r.declaration(id); s == nil || s.find(x.Version) == nil {
			return false
		}
	}
	return true
}

// declaration returns the last declaration of another node, or nil.
func (r *Rosters) declaration(node uint64) *Declaration {
	if at, found := r.search(node); found {
		return &r.peers[at]
	}
	return nil
}

func (r *Rosters) search(node uint64) (at int, found bool) {
	return slices.BinarySearchFunc(r.peers, node, func(s Declaration, id uint64) int { return cmp.Compare(s.Node, id) })
}

// Missing returns the members that have not announced the newest roster, or do not open holds by
// it yet.
func (r *Rosters) Missing() (nodes []uint64) {
	x := r.newest()
	if x == nil {
		return nil
	}
	if x.Agreed {
		return r.unplaced(x)
	}
	for _, id := range r.deciders(x) {
		if !r.announced(x, []uint64{id}) {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// Known reports whether this node knows a roster.
func (r *Rosters) Known() bool { return r.newest() != nil }

// Agreed reports whether there is a roster by which this node has its part.
func (r *Rosters) Agreed() bool { return len(r.own.Rosters) > 0 && r.own.inUse()[0].Agreed }

// Begun reports whether the cluster has begun to divide, so that this node can use the budgets
// that others give it. That needs no part: a new member would otherwise deny all calls while a
// stopped one delays the next roster.
func (r *Rosters) Begun() bool { return r.Agreed() || r.Known() && !r.newest().First }

// untouched reports whether no declaration has a roster other than this version. No node has then
// had a part to spend, so all buckets are full.
func (r *Rosters) untouched(version uint64) bool {
	alone := func(s *Declaration) bool {
		return !slices.ContainsFunc(s.Rosters, func(x Roster) bool { return x.Version != version })
	}
	return alone(&r.own) && !slices.ContainsFunc(r.peers, func(s Declaration) bool { return !alone(&s) })
}

// Extend moves the horizon at least to until, in unix ms. The budgets up to there can be used when
// the caller has saved the declaration and has called [Rosters.Saved].
func (r *Rosters) Extend(until int64) bool {
	if r.closed || until <= r.own.Horizon {
		return false
	}
	r.own.Horizon = until
	r.changed()
	return true
}

// Saved notes that a declaration of this node is on disk.
func (r *Rosters) Saved(s *Declaration) {
	r.savedAccepted = s.Accepted
	if s.Horizon > r.saved || !s.Places.equal(&r.savedPlaces) {
		r.saved, r.savedPlaces = max(r.saved, s.Horizon), s.Places
		r.changes++
	}
}

// Next returns the roster that should follow if the members have changed since the newest one, or
// if some node cannot adopt the newest one. The caller chooses its version. Only the first
// reachable node should create it. A member takes part once it has published a declaration.
//
// The From of the result is margin later than wall and than all horizons, because the nodes extend
// their horizons while the roster spreads. The last horizon of a node that is gone may be unknown,
// but must not be later than wall + margin.
//
// The first roster of a cluster must exist before the first strict limit: a node that knows such a
// limit must know a roster, too. Otherwise, it could divide a limit that is divided already.
func (r *Rosters) Next(wall, margin int64) (next Roster, due bool) {
	x := r.newest()
	if r.closed || r.stopping || x == nil && len(r.peers) > 0 {
		return next, false // a roster exists, and will arrive
	}
	if x == nil {
		next.Nodes = slices.DeleteFunc(slices.Sorted(slices.Values(r.members)), func(id uint64) bool { return slices.Contains(r.gone, id) })
		next.First = true
		return next, true
	}
	var awaited bool
	next.Nodes, awaited = r.wanted(x)
	next.From = max(r.own.Horizon, wall)
	// refused means that x may never be agreed, so that a new roster must replace it. There are
	// four causes: x lists a gone node that has not announced it; a peer cannot adopt x because its
	// horizon has passed x.From; x applies to periods of which a node that has left the roster may
	// still have a part; or a later roster has displaced x.
	refused := !x.First && slices.ContainsFunc(x.Nodes, func(id uint64) bool {
		return slices.Contains(r.gone, id) && !r.announced(x, []uint64{id})
	})
	for i := range r.peers {
		s := &r.peers[i]
		next.From = max(next.From, s.Horizon)
		refused = refused || s.Horizon > x.From && s.find(x.Version) == nil
	}
	// A node outside has given up only the periods from the From of the roster that omits it, and
	// may still have parts of earlier ones. earliest is the latest such From.
	earliest := r.earliestFrom()
	next.From = max(next.From+margin, earliest)
	isStuck := x.From < earliest || r.isDisplaced(x)
	refused = refused || !x.Agreed && isStuck
	next.Division, next.Anew = r.nextDivision(x)
	// awaited means that a stopping node waits for a further roster. An ordinary change waits until
	// x is settled, which means that all its nodes use it, because a node that skipped x would lose
	// the tokens that come with it.
	changed := awaited || next.Anew || !slices.Equal(x.Nodes, next.Nodes)
	return next, len(next.Nodes) > 0 && (refused || changed && r.settled(x))
}

// isDisplaced reports whether a peer has a later roster that this node cannot adopt, such as the
// roster of a cluster that has merged with this one. Only the latest roster spreads, so the nodes
// that lack x will never announce it.
func (r *Rosters) isDisplaced(x *Roster) bool {
	displaces := func(y Roster) bool { return y.Version > x.Version && y.From < r.own.Horizon }
	return slices.ContainsFunc(r.peers, func(s Declaration) bool { return slices.ContainsFunc(s.Rosters, displaces) })
}

// Redivide asks for a roster that divides the rest of all running periods again, by what the rows
// show as consumed. This returns the budgets of nodes that are gone without a handover, at a risk:
// what they admitted without telling a peer can be spent again. It returns the number of that
// division, or 0 if a member could not take part, because it does not respond or runs a version
// without handovers.
func (r *Rosters) Redivide() (division uint64) {
	absent := func(id uint64) bool { return !r.responds(id) }
	if r.closed || !r.Known() || !r.current() || slices.ContainsFunc(r.members, absent) {
		return 0
	}
	for s := range r.declarations {
		division = max(division, s.Division+1)
	}
	r.own.Redivide = division
	r.changed()
	return division
}

// nextDivision returns the division of the roster after x, and whether that roster begins it. It
// does so in two cases:
//
//   - x has begun a division, but not all its nodes use x yet. A node drops its entitlements in
//     Adopt, and gets new ones only when it concludes x, so a node that skipped x would have none.
//   - Some node has, or asks for, a later division than x.
func (r *Rosters) nextDivision(x *Roster) (division uint64, anew bool) {
	division, anew = x.Division, x.Anew && !r.settled(x)
	for s := range r.declarations {
		division, anew = max(division, s.Division), anew || max(s.Division, s.Redivide) > x.Division
	}
	if anew {
		division++
	}
	return division, anew
}

// Declaration returns what this node publishes.
func (r *Rosters) Declaration(now int64) Declaration {
	r.count(now)
	return r.own.clone()
}

// Shares returns the present result.
func (r *Rosters) Shares(now int64) *Shares {
	r.count(now)
	r.checkWeights()
	r.noteDivision(now)
	x := r.newest()
	return &Shares{
		Generation: r.changes, self: r.own.Node, rosters: slices.Clone(r.own.Rosters), counted: now, horizon: r.saved, closed: r.closed,
		history: r.history, placement: r.places(), frozen: r.frozen, division: r.own.Division, dividing: x != nil && x.Anew && !x.Agreed,
		holders: r.holders(), entitlements: r.own.Entitlements, stopping: r.stopping, restored: r.restored, endless: r.endless(), withheld: r.withheld,
		counting: r.awaitsCounts(),
	}
}

// Generation returns the generation of the present shares.
func (r *Rosters) Generation() uint64 { return r.changes }
