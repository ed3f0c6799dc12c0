package rights

import "slices"

// A limit of 5 on three nodes has the parts 2, 2 and 1. With equal thirds of the refill, the small
// part is full early and forfeits refill, so that a full interval restores only 4⅓ tokens. The
// refill therefore follows the size of the parts.
//
// Releases up to 0.5.0 use equal rates. So a node with a large part takes more than an equal rate
// only while all nodes of the roster state that they keep to the weighted one.
//
// Each node states that with Weighted, in its own copy of the roster. In the example, the weighted
// rates are 2/5, 2/5 and 1/5. If the node with the small part still refilled 1/3, and the others
// 2/5 each, they would together refill 17/15 of the limit's rate. So until all have stated
// Weighted, a node uses the smaller of its two rates. The invariant is that the rates never add up
// to more than 1.

// maxWeightedUnits is the size of a limit above which the parts are as good as equal.
const maxWeightedUnits = 1000

// fraction is a part of the refill. The zero value is nothing.
type fraction struct{ num, den uint64 }

func smaller(a, b fraction) fraction {
	if a.num == 0 || b.num != 0 && a.num*b.den <= b.num*a.den {
		return a
	}
	return b
}

// refillOf returns the fraction of the refill that belongs to a part. p.refill is the equal rate.
// size is the capacity of the whole limit, and unit is the smallest amount that is worth dividing,
// usually one token.
func (r *Roster) refillOf(p part, size, unit int64) fraction {
	units := size / unit
	// Equal rates are right if the parts are equal: the limit has at most one unit for each node,
	// divides evenly, or is large. They also apply if this node has not stated Weighted.
	if !r.Weighted || units <= int64(len(r.Nodes)) || units > maxWeightedUnits || units%int64(len(r.Nodes)) == 0 {
		return p.refill
	}
	weighted := fraction{uint64(p.amount / unit), uint64(units)}
	if r.allWeighted {
		return weighted
	}
	return smaller(p.refill, weighted)
}

// checkWeights notes whether all nodes of the newest roster keep to the weighted rates.
func (r *Rosters) checkWeights() {
	x := r.newest()
	if x == nil || !x.Agreed {
		return
	}
	x.allWeighted = !slices.ContainsFunc(x.Nodes, func(id uint64) bool {
		s := r.declaration(id)
		if id == r.own.Node {
			s = &r.own
		}
		return s == nil || s.find(x.Version) == nil || !s.find(x.Version).Weighted
	})
}
