package rights

import (
	"math"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// Shares reports which part of each strict limit a node may use. It never changes: [Rosters] returns
// new ones.
type Shares struct {
	// Generation differs between the shares of one process.
	Generation uint64

	self    uint64
	rosters []Roster // ascending versions
	counted int64    // instant of the ages
	horizon int64    // the budgets of periods that begin earlier may be used
	closed  bool
	history []division
	places  *Roster // nil while the nodes change it
	crowded []uint16
}

// part returns the smallest part in all rosters that other nodes may use for the periods that begin
// at an instant: those since the last agreed one.
func (s *Shares) part(start, size, unit int64, seed uint64) part {
	if s.closed {
		return part{}
	}
	p := part{size, 1}
	for i := len(s.rosters) - 1; i >= 0; i-- {
		r := &s.rosters[i]
		if r.From > start {
			continue
		}
		p = p.within(r.part(s.self, size, unit, seed))
		if r.Agreed {
			return p
		}
	}
	return part{}
}

// Horizon is the beginning, in unix ms, of the first period whose budget may not be used yet.
func (s *Shares) Horizon() int64 { return s.horizon }

// Others returns the other nodes that have a part.
func (s *Shares) Others() (nodes []uint64) {
	if n := len(s.rosters); n > 0 {
		nodes = slices.DeleteFunc(slices.Clone(s.rosters[n-1].Nodes), func(id uint64) bool { return id == s.self })
	}
	return nodes
}

// Limit returns this node's part of a refilling limit. seed is a hash of the limit's key.
func (s *Shares) Limit(whole *ratelimit.Limit, unit int64, seed uint64) ratelimit.Limit {
	return s.part(math.MaxInt64, whole.Capacity, unit, seed).limit(whole)
}

// Fraction returns this node's part of a large refilling limit, from 0 to 1.
func (s *Shares) Fraction() float64 {
	if p := s.part(math.MaxInt64, maxDebt, 1, 0); p.ways > 0 {
		return 1 / float64(p.ways)
	}
	return 0
}

// Closed is the part of a node that must not use a budget, whatever it has received from others.
const Closed = -maxDebt

// Budget returns this node's part of the budget of a period that begins at start, in unix ms. It is
// Closed on a suspended node and beyond the horizon; see [Rosters.Extend].
func (s *Shares) Budget(start, size, unit int64, seed uint64) int64 {
	if s.closed || start >= s.horizon {
		return Closed
	}
	return s.part(start, size, unit, seed).amount
}

// Fill returns the tokens in a bucket of which this node has no record. Such a bucket began empty
// when the node got its part, and nobody has taken anything from it since.
func (s *Shares) Fill(now int64, whole *ratelimit.Limit, unit int64, seed uint64) (level int64) {
	for i := range s.rosters {
		r := &s.rosters[i]
		age := r.Age
		if r.Agreed && i == len(s.rosters)-1 {
			age += max(now-s.counted, 0)
		}
		l := r.part(s.self, whole.Capacity, unit, seed).limit(whole)
		b := ratelimit.Restore(0, 0, &l, nil, ratelimit.Checkpoint{Level: level})
		level = b.Level(age, &l, nil)
	}
	return min(level, s.Limit(whole, unit, seed).Capacity)
}
