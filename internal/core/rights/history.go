package rights

import (
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// A roster is a numbered list of the nodes that have equal parts of every strict limit. It is
// agreed once no node uses an earlier one.
//
// A bucket learns of a new roster only when it is next used. It must then refill, for each stretch
// of time, at the rate that this node had during that stretch, because the other nodes have
// refilled the remainder. So the node keeps a history of its parts, and replays it.
//
// Suppose that A, B and C share a refill of 6 tokens a second. A's bucket is empty at second 0, C
// leaves at second 10, and the next call comes at second 20. A's refill is 10 × 2 + 10 × 3 = 50
// tokens. At its present rate, A would count 60, of which 10 were C's.
//
// While a new roster is not agreed, the earlier ones are in use, too, and the node has the smallest
// of its parts in them. So a part shrinks when the node adopts a roster, and grows only when the
// roster is agreed. Each of the two moments adds an entry to the history. A closed, or suspended,
// node has lost its rights, because its disk was copied or restored, and has no part.
//
// The replay creates tokens in one other step. Capacity that moves between nodes takes its tokens
// along; see release.go. Suppose that C leaves A and B under a limit of 600, with 140 of its 200
// tokens:
//
//   - C drops the 140 when it adopts the roster. It lists the missing 60, its shortfall, in a
//     replicated record. That list has every bucket with a shortfall of which C has a record.
//   - Before A and B mark the roster as agreed, each charges its bucket its share of the shortfall,
//     30; see Transition.Deduction.
//   - replay then credits each the 100 of capacity that it gains. Together, they gain the 140 that
//     C has dropped.
//
// Shares is a snapshot of this node's rosters and of the history, taken at the instant counted. The
// parameter whole is the undivided limit, unit is the smallest amount that is worth dividing, and
// seed is a hash of the limit's key.

// division is one entry of that history: how the refilling limits were divided from an instant of
// this process on. It is unrelated to Roster.Division, which concerns budgets.
type division struct {
	number  uint64 // from 1
	since   int64
	rosters []Roster // none on a suspended node
	before  Roster   // the roster that the node had adopted before those
}

// maxDivisions bounds the history. A bucket that is older begins empty.
const maxDivisions = 128

// noteDivision adds the present division to the history if it is new.
func (r *Rosters) noteDivision(now int64) {
	rosters := r.own.inUse()
	if r.closed {
		rosters = nil
	}
	same := func(a, b Roster) bool { return a.Version == b.Version && a.Agreed == b.Agreed }
	// The parts can stay while the rates change: once all nodes of a roster have announced it
	// (allWeighted), each refills in proportion to its part instead of at an equal rate.
	sameRates := func(a, b Roster) bool { return a.allWeighted == b.allWeighted }
	n := len(r.history)
	sameParts := n > 0 && slices.EqualFunc(r.history[n-1].rosters, rosters, same)
	if sameParts && slices.EqualFunc(r.history[n-1].rosters, rosters, sameRates) {
		return
	}
	d := division{number: lastDivision(r.history) + 1, since: now, rosters: slices.Clone(rosters)}
	// replay credits the growth from before to the first roster. If only the rates have changed,
	// the two are the same roster, so that no capacity is credited twice.
	//
	// Otherwise, before is the roster that precedes those in use. A credit requires that all nodes
	// of the last agreed roster went directly to the new one, so for these nodes, before is that
	// agreed roster. A new node had no part. Its before is zero if it has adopted no other roster,
	// and it then gains its whole part. The entry of a suspended node has no roster, and credits
	// nothing.
	if sameParts {
		d.before = rosters[0]
	} else if at := len(r.own.Rosters) - len(rosters); at > 0 {
		d.before = r.own.Rosters[at-1]
	}
	r.history = append(r.history[max(len(r.history)+1-maxDivisions, 0):], d)
}

func lastDivision(history []division) uint64 {
	if len(history) == 0 {
		return 0
	}
	return history[len(history)-1].number
}

// Shortfall returns what was missing in the capacity that a bucket has released with the last
// change of these shares. If a part of 200 with 170 tokens shrinks to 150, the bucket releases a
// capacity of 50 but drops only 20 tokens, so the shortfall is 30.
//
// A node that loses capacity lists these amounts while the new roster is not agreed yet. If the
// other nodes get that capacity full, they deduct the listed amounts; see replay.
func (s *Shares) Shortfall(b *Bucket) int64 {
	if b.releasedIn != lastDivision(s.history) {
		return 0
	}
	return b.shortfall
}

// Releasing reports whether the node may have yet to list the shortfall of a bucket.
func (s *Shares) Releasing(b *Bucket) bool {
	return s.Shortfall(b) > 0 && len(s.rosters) > 0 && !s.rosters[len(s.rosters)-1].Agreed
}

// Follow brings a bucket from earlier shares to these, and to the present limit.
func (s *Shares) Follow(b *Bucket, earlier *Shares, whole *ratelimit.Limit, unit int64, seed uint64) {
	s.replay(b, earlier.counted, lastDivision(earlier.history), whole, unit, seed)
}

// Resume returns a bucket that had a level when this process started, and was not used since.
func (s *Shares) Resume(start, level int64, whole *ratelimit.Limit, unit int64, seed uint64) Bucket {
	// This limit is a placeholder without refill, and is large enough not to cut the level. replay
	// replaces it at once with the part of entry 1, the first one of this process.
	b := NewBucket(start, level, part{amount: whole.Capacity}.limit(whole))
	s.replay(&b, start, 1, whole, unit, seed)
	return b
}

// replay brings a bucket up to date. The bucket has followed the history up to the instant since,
// at which the entry with the number known applied. replay applies that entry and all later ones.
func (s *Shares) replay(b *Bucket, since int64, known uint64, whole *ratelimit.Limit, unit int64, seed uint64) {
	// The history does not reach back to the bucket's entry, so the parts in between are unknown. A
	// part of zero empties the bucket, and refills nothing until the first known entry.
	if len(s.history) == 0 || s.history[0].number > known {
		b.SetLimit(since, part{}.limit(whole))
	}
	for i := range s.history {
		d := &s.history[i]
		if d.number < known {
			continue
		}
		at, then := max(d.since, since), Shares{self: s.self, rosters: d.rosters}
		if d.number == known {
			b.SetLimit(at, then.Limit(whole, unit, seed))
			continue
		}
		b.release(at, then.Limit(whole, unit, seed), d.number)
		// With a single roster in use, the transition is over, and the gained capacity comes full
		// or empty. Full is right only if the lists name all that was missing. But a bucket of
		// which the losing node had no record is unlisted, and may still have been filling. Idle is
		// the time for which such buckets had refilled, and fills tests whether that makes them
		// full under this limit. Idle is 0, which fills nothing, if a list is missing or another
		// roster came in between. Transition.Deduction makes the same test, so a node pays for the
		// shortfalls only if it gets this credit.
		if len(d.rosters) == 1 && fills(d.rosters[0].Idle, whole) {
			b.Return(at, growth(&d.before, &d.rosters[0], s.self, whole.Capacity, unit, seed))
		}
	}
}
