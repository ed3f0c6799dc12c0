package rights

import (
	"math/bits"
	"slices"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// A node that adopts a roster announces it in its Declaration. Once the roster is agreed, each node
// concludes its own transition: it sets the field Agreed in its copy of the roster, and uses its
// new part.
//
// A new roster takes capacity of the refilling limits from some nodes, and gives it to others. If
// the new capacity came empty, each restart of a node would cost every agent tokens. If it came
// full, an agent that has just spent these tokens could spend them again. So the tokens move with
// the capacity:
//
//	a node adopts the roster ──► it drops what no longer fits, and lists its shortfalls
//	all nodes have done so   ──► a larger part comes full, minus its share of the shortfalls
//
// A shortfall is what a bucket lacked in the capacity that its node has lost. The node keeps its
// tokens as far as they fit. If its part shrinks from 300 to 200 while it has 270 tokens, it drops
// 70, and the shortfall is 30. With 150 tokens, it drops none, and the shortfall is 100. Most
// buckets are full, so the list, which is called a release, is short.
//
// Suppose that C leaves A and B under a limit of 600, with 140 of its 200 tokens. C lists a
// shortfall of 60. A and B each gain a capacity of 100, deduct 30, and so gain 70 tokens.
//
// The invariant is that the receivers gain no more tokens than the others have dropped. No node
// refills the capacity in between, so the tokens cannot count twice. If a list is missing, or
// another roster came in between, a larger part comes empty.
//
// A node lists only the buckets of which it has a record. The other buckets are unused, but they
// need not be full, because the node's own part may have come empty a moment ago. So a release also
// states its idle time, for which such buckets have been refilling. The larger part of a limit comes
// full only if that time is long enough for the limit; see fills. If C's part came empty 10 minutes
// before C leaves, A and B get their new capacity full under a limit that refills in a minute, and
// empty under one that refills in an hour.

// Release states that a node went from an agreed roster directly to the next one, and has listed
// its shortfalls.
type Release struct {
	Roster uint64 `json:"roster"` // the next one
	Pages  int    `json:"pages,omitempty"`
	// Idle is the time, in ns, for which the buckets that the node does not list have refilled without
	// being used: on this node, and before that on the nodes from which it got its part.
	Idle int64 `json:"idle"`
}

// Shortfall is what was missing in the capacity that a node has released of one bucket.
type Shortfall struct {
	Bucket  []byte `json:"bucket"`
	Missing int64  `json:"missing"`
}

// fills reports whether a part of a limit counts as full after nobody has spent from it for the
// time idle. It requires four times as long as the whole limit needs to fill:
//
//   - Parts are rounded to whole units, so a part can be up to twice as large as its fraction of
//     the refill. Under a limit of 4 tokens that fills in 60 s, one of three nodes has 2 tokens.
//     With a third of the refill, it needs 90 s.
//   - That time counts twice, because a node whose part is still filling keeps its tokens and
//     releases empty capacity, which the next node has to fill from the start. That can happen
//     after nearly 90 s in the example, and the next node can need 90 s again.
//
// The second factor thus allows for one such move. For several in quick succession, it is a margin,
// and not a derived bound.
func fills(idle int64, whole *ratelimit.Limit) bool {
	return idle >= forever || idle > 0 && idle/4 >= whole.TimeToFill().Nanoseconds()
}

// growth returns the capacity that a node gains from one roster to the next. size is the capacity
// of the whole limit, which is divided into multiples of unit. seed, a hash of the limit's key,
// selects the nodes that get one unit more.
func growth(from, to *Roster, node uint64, size, unit int64, seed uint64) int64 {
	return max(to.part(node, size, unit, seed).amount-from.part(node, size, unit, seed).amount, 0)
}

// MoveTokens makes each transition wait for [Rosters.Conclude], so that the caller can apply the
// shortfalls first.
func (r *Rosters) MoveTokens() { r.movesTokens = true }

// Releases reports whether the roster that this node has just adopted directly follows an agreed
// one in which it had a part. Only then does the node state a release. After a roster that was not
// agreed, it may have dropped tokens for that roster already, which a list would not show.
func (r *Rosters) Releases() bool {
	n := len(r.own.Rosters)
	return n > 1 && !r.own.Rosters[n-1].Agreed && r.own.Rosters[n-2].Agreed && r.own.Rosters[n-2].lists(r.own.Node)
}

// Released states that the caller stores the shortfalls in a number of pages, together with the
// adoption.
//
// The idle time continues from roster to roster. before.Idle came with the node's part, and is 0 if
// the part came empty. before.Age is the time for which the node has had that part. If the part
// came with 10 minutes, and the node has had it for 5, the release states 15.
func (r *Rosters) Released(pages int) {
	before := &r.own.Rosters[len(r.own.Rosters)-2]
	r.own.Release = Release{Roster: r.newest().Version, Pages: pages, Idle: min(before.Idle+before.Age, forever)}
	r.changed()
}

// Transition is the change from one roster to the next, with the Release of each node of the earlier
// roster.
type Transition struct {
	Releases []Release
	Nodes    []uint64 // of the releases

	self     uint64
	from, to Roster
	idle     int64
}

// Deduction returns this node's share of what all nodes together list as missing in a bucket. The
// shares follow the capacity that each node gains: own × missing / all, computed in 128 bits.
//
// The parts of each roster add up to the whole limit, so all is also the capacity that the others
// have lost. Suppose that they have lost 150 and list 60, so that they have dropped 90 tokens. A
// node that gains 100 deducts 40, and one that gains 50 deducts 20. Together they gain 60 + 30 =
// 90. Rounding up keeps that sum from exceeding what was dropped.
//
// A shortfall includes a debt, so missing can exceed all. The node then deducts its whole gain.
func (h *Transition) Deduction(missing int64, whole *ratelimit.Limit, unit int64, seed uint64) int64 {
	own := growth(&h.from, &h.to, h.self, whole.Capacity, unit, seed)
	if own == 0 || !fills(h.idle, whole) {
		return 0 // This node gains no capacity, or gains it empty, so it has no tokens to deduct from.
	}
	var all int64
	for _, id := range h.to.Nodes {
		all += growth(&h.from, &h.to, id, whole.Capacity, unit, seed)
	}
	hi, lo := bits.Mul64(uint64(own), uint64(min(missing, all)))
	part, rest := bits.Div64(hi, lo, uint64(all))
	return int64(part + min(rest, 1))
}

// releaseTimeout is how long a node waits for releases after the nodes have agreed on a roster.
const releaseTimeout = int64(10 * time.Second)

// Concludable reports whether the transition to the newest roster may end. That requires that the
// roster is agreed, and that this node has not concluded it yet. A node that is closed, which means
// that it has lost its rights, concludes nothing. The transition then ends in one of three ways:
//
//   - All nodes of the earlier roster have stated a release. h describes these. If the lists of
//     shortfalls that h names have not arrived, the caller tries again later, unless the transition
//     is overdue.
//   - All nodes of the earlier rosters that are still in use have announced the new one, or are
//     excused because they are gone, but a release is missing. A node states its release together
//     with its announcement, so waiting would not bring it.
//   - The transition is overdue, releaseTimeout after this method first found the roster agreed.
//     Announcements can still be missing then, because this node may have learned of the agreement
//     from a peer.
//
// Without all releases, h is nil, and a larger part must come empty.
func (r *Rosters) Concludable(now int64) (h *Transition, may, overdue bool) {
	x := r.newest()
	// x.Agreed means that this node has concluded x already. r.agreed(x) means that no node uses an
	// earlier roster any more.
	if x == nil || x.Agreed || r.closed || !r.agreed(x) {
		return nil, false, false
	}
	// concludable has the roster whose releases this node awaits, and the instant at which that
	// wait began, in the field Age.
	if r.concludable.Roster != x.Version {
		r.concludable = Uptime{x.Version, now}
	}
	h, overdue = r.transitionTo(x), now-r.concludable.Age >= releaseTimeout
	// others passes the nodes of each earlier roster that is still in use, so its result is the
	// second way to end.
	return h, h != nil || overdue || r.others(x, func(nodes []uint64) bool { return r.announced(x, nodes) }), overdue
}

// transitionTo returns the releases for a roster, or nil if one is missing. All nodes of the
// earlier roster went directly to x, so no roster in between can have been agreed.
//
// All releases must start from the same roster, or the lost capacity would not match the gained
// one. Each node of that roster must have stated one, or its shortfalls would pass for tokens. The
// idle time is the least of all, because a receiver does not know whose capacity it gets.
func (r *Rosters) transitionTo(x *Roster) *Transition {
	released := func(s *Declaration) *Roster {
		at := slices.IndexFunc(s.Rosters, func(y Roster) bool { return y.Version == x.Version })
		if at < 1 || s.Release.Roster != x.Version {
			return nil
		}
		return &s.Rosters[at-1]
	}
	var h *Transition
	for s := range r.declarations {
		from := released(s)
		if from == nil {
			continue
		}
		if h == nil {
			h = &Transition{self: r.own.Node, from: *from, to: *x, idle: forever}
		}
		if from.Version != h.from.Version || !from.lists(s.Node) {
			return nil
		}
		h.Nodes = append(h.Nodes, s.Node)
		h.Releases = append(h.Releases, s.Release)
		h.idle = min(h.idle, s.Release.Idle)
	}
	if h == nil || len(h.Nodes) != len(h.from.Nodes) {
		return nil
	}
	return h
}

// Conclude ends a transition for which Concludable is true. If h is not nil, the caller has charged
// the deductions, and stores them together with the declaration.
//
// Setting Idle is what gives the tokens. Each bucket adds its growth at its next use, if fills
// holds for its limit; see Shares.replay and Shares.Fill. Deduction makes the same test, so a node
// deducts only where it gains tokens. Without h, Idle stays 0, and nothing is added.
func (r *Rosters) Conclude(now int64, h *Transition) {
	if h != nil {
		r.newest().Idle = h.idle
	}
	r.conclude(now)
}
