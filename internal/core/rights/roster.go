package rights

import (
	"math"
	"math/bits"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// This file computes the part that one node has of a strict limit. Every node computes its part
// alone, from the roster. The invariant is that the parts of one roster add up to exactly the
// limit: three nodes get 4, 3 and 3 of 10 tokens, and not 4 each. rosters.go has the protocol by
// which the nodes agree on a roster.

// Roster is a list of nodes. Each of them has an equal part of every strict limit.
type Roster struct {
	// Version orders the rosters of a cluster. No two rosters have the same version.
	Version uint64   `json:"version"`
	Nodes   []uint64 `json:"nodes"` // ascending
	// From is the earliest start, in unix ms, of the periods whose budgets are divided by this
	// roster.
	From int64 `json:"from,omitempty"`
	// Began is the original From, if the node that publishes the roster has raised From in order
	// to give a part of the earlier periods away; see rebalancing.go.
	Began int64 `json:"began,omitempty"`
	// First is set if the creator knew of no earlier roster.
	First bool `json:"first,omitempty"`
	// Division counts how often the running periods were divided again, which lets each node take
	// its part of what is left of a budget; see [Rosters.Redivide]. Anew is set if this roster does
	// so.
	Division uint64 `json:"division,omitempty"`
	Anew     bool   `json:"anew,omitempty"`

	// Agreed is set if the node that publishes the roster knows that no node uses an earlier one
	// any more.
	Agreed bool `json:"agreed,omitempty"`
	// Age is the time, in ns, for which that node has run with its part since it set Agreed. It
	// stops growing when the node adopts the next roster.
	Age int64 `json:"age,omitempty"`
	// Idle says whether the capacity that the publishing node has gained with this roster came with
	// tokens. A node that loses capacity sends the others a list of the tokens that its buckets
	// lacked in that capacity. It cannot list a bucket of which it has no record, so it states for
	// how long, in ns, such buckets had refilled. Idle is the least of these times, or 0 if the
	// gained capacity came empty; see release.go.
	Idle int64 `json:"idle,omitempty"`
	// Weighted is set if that node refills at most in proportion to its part; see weights.go.
	Weighted bool `json:"weighted,omitempty"`

	allWeighted bool // all nodes of the roster state Weighted
}

func (r *Roster) lists(node uint64) bool {
	_, found := slices.BinarySearch(r.Nodes, node)
	return found
}

// forever is an Age or Idle after which an unused bucket counts as full, however slowly its limit
// refills. The first roster of a cluster begins with this age.
const forever = math.MaxInt64 / 4

// part is what a node has of one limit.
type part struct {
	amount int64 // of the capacity or of the budget
	refill fraction
}

// part returns the part of a node. The size of the limit is divided into multiples of unit,
// because a fraction of a token admits nothing: three nodes get 4, 3 and 3 of 10 tokens. seed, a
// hash of the limit's key, selects the nodes that get one unit more, so that these differ between
// limits.
func (r *Roster) part(node uint64, size, unit int64, seed uint64) part {
	at, found := slices.BinarySearch(r.Nodes, node)
	if !found {
		return part{}
	}
	p := partAt(at, len(r.Nodes), size, unit, seed)
	// partAt gives equal rates. refillOf weights them if the parts are unequal, such as 2/5, 2/5
	// and 1/5 for a limit of 5 tokens. The rates of all nodes never add up to more than 1.
	p.refill = r.refillOf(p, size, unit)
	return p
}

// partAt returns the part of the node at a position among a number of nodes.
//
// The seed rotates the positions into ranks. The lowest ranks get the units that do not divide
// evenly, and rank 0 also gets the fraction of a unit: of 10.5 tokens, the ranks 0, 1 and 2 get
// 4.5, 3 and 3. The refill of the result is equal for all nodes that have any capacity. Of a limit
// of 2 tokens, two of three nodes get 1 token and half of the refill each, and the third gets
// nothing.
func partAt(at, nodes int, size, unit int64, seed uint64) part {
	if size <= 0 || at < 0 || at >= nodes {
		return part{}
	}
	n := int64(nodes)
	rank := int64((uint64(at) + seed%uint64(n)) % uint64(n))
	units := size / unit
	p := part{amount: units / n * unit, refill: fraction{1, uint64(min(n, max(units, 1)))}}
	if rank < units%n {
		p.amount += unit
	}
	if rank == 0 {
		p.amount += size % unit
	}
	if p.amount == 0 {
		p.refill = fraction{}
	}
	return p
}

// within returns the smaller amount and the smaller refill of two parts.
func (p part) within(q part) part {
	if p.refill.num == 0 || q.refill.num == 0 {
		return part{}
	}
	return part{min(p.amount, q.amount), smaller(p.refill, q.refill)}
}

// limit returns the part of a refilling limit. Its bucket may have any debt: consumption beyond a
// strict limit is never forgiven.
func (p part) limit(whole *ratelimit.Limit) ratelimit.Limit {
	l := *whole
	l.Capacity, l.Floor = p.amount, maxDebt
	if p.refill.num == 0 {
		l.RateNum, l.RateDen = 0, 1
		return l
	}
	numHi, numLo := bits.Mul64(l.RateNum, p.refill.num)
	l.RateNum = numLo
	hi, lo := bits.Mul64(l.RateDen, p.refill.den)
	// If a product exceeds 64 bits, drop the same low bits of both. Adding 1 to the denominator
	// rounds the rate down, so that the parts never refill more than the whole limit.
	if shift := bits.Len64(hi | numHi); shift > 0 {
		l.RateNum = numHi<<(64-shift) | numLo>>shift
		lo = (hi<<(64-shift) | lo>>shift) + 1
	}
	l.RateDen = lo
	return l
}

// maxDebt is more than any limit holds.
const maxDebt = 1 << 60
