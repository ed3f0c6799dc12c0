package rights

import (
	"math"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// This file tells a node how much of a strict limit it may use. Rosters runs the protocol between
// the nodes, and Shares is a snapshot of its result, which decisions read without a lock. Limit
// returns the node's part of a refilling limit, and Budget its part of one period of a budget. Fill
// and AtStart return the level with which the node's bucket begins.
//
// The invariant is that the parts in use never add up to more than the limit, so a node uses its
// smallest part in the last agreed roster and all later ones. Suppose that C joins A and B under a
// limit of 600. Until the new roster is agreed, A and B use 200 instead of 300 as soon as they
// adopt it, and C uses 0. If C used its 200 at once, the nodes could admit 800.
//
// The parameter unit is the smallest amount that is worth dividing, usually one token. seed is a
// hash of the limit's key, and selects the nodes that get the odd units.

// Shares reports which part of each strict limit a node may use. It never changes: [Rosters]
// returns new ones.
type Shares struct {
	// Generation differs between the shares of one process.
	Generation uint64

	self    uint64
	rosters []Roster // ascending versions
	counted int64    // instant of the ages
	horizon int64    // the budgets of periods that begin earlier may be used
	closed  bool
	history []division
	frozen  bool
	placement

	division uint64
	dividing bool
	counting bool
	withheld bool
	endless  bool

	holders      []holder
	entitlements Entitlements
	stopping     bool
	restored     []Roster
}

// part returns the smallest part in all rosters that other nodes may use for the periods that begin
// at an instant: those since the last agreed one. A roster applies only to the periods that begin
// at its From or later. A refilling limit has no periods, so its callers pass the largest start, to
// which all rosters apply. Without an agreed roster, the node has no part.
func (s *Shares) part(start, size, unit int64, seed uint64) part {
	if s.closed {
		return part{}
	}
	// Start from the whole limit. within keeps the smaller amount and the smaller refill.
	p := part{size, fraction{1, 1}}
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

// Frozen reports whether the node must neither spend nor give any rights at present.
func (s *Shares) Frozen() bool { return s.frozen }

// Division returns how often the running periods were divided again. The rights of an earlier
// division are void. ok is false while the nodes change to a new division.
func (s *Shares) Division() (number uint64, ok bool) { return s.division, !s.dividing }

// Nodes returns how many nodes have a part.
func (s *Shares) Nodes() int {
	if len(s.rosters) == 0 {
		return 0
	}
	return len(s.rosters[len(s.rosters)-1].Nodes)
}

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

// Fraction returns this node's part of a large refilling limit, from 0 to 1. maxDebt serves as a
// limit so large that rounding does not matter.
func (s *Shares) Fraction() float64 {
	if p := s.part(math.MaxInt64, maxDebt, 1, 0); p.refill.num > 0 {
		return float64(p.refill.num) / float64(p.refill.den)
	}
	return 0
}

// FractionOf returns the part of any node in the last roster that this node knows as agreed, or
// else in its oldest one.
func (s *Shares) FractionOf(node uint64) float64 {
	if in := (&Declaration{Rosters: s.rosters}).inUse(); len(in) > 0 && in[0].lists(node) {
		return 1 / float64(len(in[0].Nodes))
	}
	return 0
}

// Closed is the part of a node that must not use a budget, whatever it has received from others. It
// is so negative that no received amount outweighs it.
const Closed = -maxDebt

// Budget returns this node's part of the budget of a period that begins at start, in unix ms. It is
// Closed on a closed, frozen or stopping node, during a new division, and from the horizon on; see
// [Rosters.Extend].
func (s *Shares) Budget(start, size, unit int64, seed uint64) int64 {
	// dividing lasts while the nodes change to a new division, and counting until all have read the
	// spending for it. withheld means that a division is due, because the parts of two merged
	// clusters exceed the whole.
	isUnable := s.closed || s.frozen || s.stopping
	awaitsDivision := s.dividing || s.counting || s.withheld
	if isUnable || awaitsDivision || start >= s.horizon {
		return Closed
	}
	return s.Part(start, size, unit, seed)
}

// Part is Budget, whether or not the node may use the part yet.
func (s *Shares) Part(start, size, unit int64, seed uint64) int64 {
	return s.part(start, size, unit, seed).amount + s.entitlements.Budget(start, size, unit, seed)
}

// Fill returns the tokens in a bucket of which this node has no record. Nobody has taken anything
// from such a bucket on this node, but it need not be full: it began empty when the node got its
// part, unless the part came with its tokens; see release.go. If a part of 200 came empty 30 s
// ago, and refills 2 tokens a second, the bucket has 60.
func (s *Shares) Fill(now int64, whole *ratelimit.Limit, unit int64, seed uint64) (level int64) {
	var idle int64
	for i := range s.rosters {
		r := &s.rosters[i]
		// The loop replays the refill under each roster in turn. The ages were measured at the
		// instant counted. Only the age of the newest roster still grows, if that roster is agreed.
		// A roster that is not agreed has the age 0, so it can only cut the level down to its part.
		age := r.Age
		if r.Agreed && i == len(s.rosters)-1 {
			age += max(now-s.counted, 0)
		}
		if r.Agreed {
			idle = r.Idle + age
		}
		level = refill(level, age, r.part(s.self, whole.Capacity, unit, seed).limit(whole))
	}
	// The loop has treated all gained capacity as empty. But the capacity may have refilled on the
	// nodes from which it came, for the time r.Idle, which is 0 if that is unknown. idle adds this
	// node's own time, for the last agreed roster. fills requires four times as long as the whole
	// limit needs to fill. Under a limit that fills in 60 s, a part that came with an Idle of 200 s
	// counts as full from the age 40 s on.
	//
	// Nothing is to be deducted. Idle is set only after this node has made a record of each bucket
	// that those nodes have listed as not full, and Fill is for the other buckets.
	if fills(idle, whole) {
		level = whole.Capacity
	}
	return min(level, s.Limit(whole, unit, seed).Capacity)
}

// refill returns the level of a bucket with the limit l after a duration in ns. The result is at
// most the capacity of l, also for the duration 0.
func refill(level, duration int64, l ratelimit.Limit) int64 {
	b := ratelimit.Restore(0, 0, &l, nil, ratelimit.Checkpoint{Level: level})
	return b.Level(duration, &l, nil)
}

// Uptime is an instant on a clock that runs only while the node has its part, and that continues
// after a restart. The zero value is an unknown instant.
type Uptime struct {
	Roster uint64
	Age    int64
}

// Uptime returns the present instant.
func (s *Shares) Uptime(now int64) Uptime {
	for i, r := range slices.Backward(s.rosters) {
		if !r.Agreed {
			continue
		}
		if i == len(s.rosters)-1 {
			r.Age += max(now-s.counted, 0)
		}
		return Uptime{r.Version, r.Age}
	}
	return Uptime{}
}

// AtStart returns the level that a stored bucket had when this process started. It adds the refill
// of the time for which earlier processes have provably run since they stored the level, and uses
// no wall clock. If the record has the age 100 s, the last declaration has 160 s, and the part
// refills 1 token a second, the bucket starts with 60 more tokens.
func (s *Shares) AtStart(level int64, stored Uptime, whole *ratelimit.Limit, unit int64, seed uint64) int64 {
	// restored has the rosters of the last declaration on disk. stored.Roster is the last agreed
	// roster when the bucket was written.
	//
	// A bucket can reach the disk before the declaration that shows its roster as agreed. Suppose
	// that its level of 300 includes 100 tokens that came with that roster. After a crash, the node
	// concludes the roster again, and would get the 100 a second time. So the bucket keeps only a
	// debt.
	if !slices.ContainsFunc(s.restored, func(r Roster) bool { return r.Agreed && r.Version >= stored.Roster }) {
		return min(level, 0)
	}
	for i, r := range s.restored {
		// Of the record's own roster, only the time since the record counts.
		if r.Version == stored.Roster {
			r.Age -= stored.Age
		}
		// A later roster has brought its added capacity full if that capacity had been idle for
		// long enough. If the part grew from 200 to 300, a stored level of 50 becomes 150. Nothing
		// is to be deducted from the 100: had another node listed this bucket as not full, this
		// node would have charged and stored it under that later roster.
		//
		// The roster 0 means that the record's instant is unknown, so nothing is added.
		if i > 0 && stored.Roster != 0 && r.Version > stored.Roster && fills(r.Idle, whole) {
			level += growth(&s.restored[i-1], &r, s.self, whole.Capacity, unit, seed)
		}
		// The age is negative if the record is newer than the declaration.
		if stored.Roster != 0 && r.Version >= stored.Roster && r.Age >= 0 {
			level = refill(level, r.Age, r.part(s.self, whole.Capacity, unit, seed).limit(whole))
		}
	}
	return level
}
