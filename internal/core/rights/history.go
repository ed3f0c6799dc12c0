package rights

import (
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// This file brings a node's bucket of a refilling strict limit up to date after the node's part of
// that limit has changed. The invariant is that the bucket gains no refill that belonged to another
// node at the time, and no tokens that another node still has.
//
// A node first adopts a new roster, and later marks it as Agreed, once it knows that no node uses
// an earlier one. Its rosters in use are the last one that it has marked and all later ones, and it
// has the smallest of its parts in them. So a part shrinks at the adoption, and grows only with the
// mark. Each of the two moments adds an entry to a history, which a bucket replays when it is next
// used.
//
// The replay adds tokens in two ways. The first is the refill, at the rate that the node had in
// each stretch of time. Suppose that A, B and C share a refill of 6 tokens a second. A's bucket is
// empty at second 0, C leaves at second 10, and the next call comes at second 20. A has refilled 20
// tokens at a rate of 2, and 30 at a rate of 3. At its present rate, A would count 60 instead of
// these 50, and 10 of them were C's.
//
// The second is the credit: capacity that the node gains from other nodes comes full. Suppose that
// C leaves A and B under a limit of 600, with 140 of its 200 tokens:
//
//   - C drops the 140 when it adopts the roster, and publishes the missing 60, its shortfall.
//   - A and B each charge their bucket half of the shortfall, 30, and then mark the roster.
//   - replay credits each the 100 of capacity that it gains. Each has thus gained 70, and both
//     together the 140 that C has dropped.
//
// The credit is right only if the published lists name all that was missing. Roster.Idle, which the
// node sets together with the mark, tells whether they do; release.go has the protocol:
//
//   - Idle is 0 if a list is missing, or if a node of the old agreed roster has adopted another
//     roster in between. There is no credit then, and the capacity comes empty.
//   - Otherwise, Idle is the time for which the unlisted buckets have been refilling. C cannot list
//     a bucket that it has never used, but that bucket is not full if C's own part came empty a
//     moment ago. So a limit gets the credit only if that time is enough to fill it; see fills.
//     With 10 minutes, a limit that refills in a minute gets it, and an hourly one does not.
//
// The parameter whole is the undivided limit, unit is the smallest amount that is worth dividing,
// and seed is a hash of the limit's key.

// division is one entry of that history: how the refilling limits were divided from an instant of
// this process on. It is unrelated to Roster.Division, which concerns budgets.
type division struct {
	number  uint64 // from 1
	since   int64
	rosters []Roster // in use; none if the node has lost its rights (Rosters.closed)
	before  Roster   // the credit is the growth of the part from this roster to rosters[0]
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
	// The rates can change under the same roster. Rounding makes parts unequal, such as 2, 2 and 1
	// of 5 tokens. The larger ones refill 2/5 instead of 1/3 of the rate once all nodes have stated
	// that they refill in proportion to their parts (allWeighted); see weights.go.
	sameRates := func(a, b Roster) bool { return a.allWeighted == b.allWeighted }
	n := len(r.history)
	sameParts := n > 0 && slices.EqualFunc(r.history[n-1].rosters, rosters, same)
	if sameParts && slices.EqualFunc(r.history[n-1].rosters, rosters, sameRates) {
		return
	}
	d := division{number: lastDivision(r.history) + 1, since: now, rosters: slices.Clone(rosters)}
	// If only the rates have changed, an earlier entry has had the credit. before is then the same
	// roster, so that the growth is 0.
	//
	// Otherwise, before is the roster that this node has adopted just before those in use.
	// r.own.Rosters has the adopted rosters in order, and ends with those in use. Where Idle allows
	// a credit, the growth from before is never more than the node has really gained:
	//
	//   - A node of the old agreed roster has adopted none in between, so before is that roster.
	//   - Any other node had no part, and gains its whole new one. If it has no earlier roster,
	//     before stays empty, and the credit is that whole part. If it has adopted a roster that
	//     listed it and was never agreed, the credit is smaller, which only loses tokens.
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

// Follow brings a bucket from earlier shares to these, and to the present limit. Shares are a
// snapshot of the rosters and the history, and earlier.counted is the instant of that snapshot.
func (s *Shares) Follow(b *Bucket, earlier *Shares, whole *ratelimit.Limit, unit int64, seed uint64) {
	s.replay(b, earlier.counted, lastDivision(earlier.history), whole, unit, seed)
}

// Saved is a bucket at one instant of this process. It has no meaning in another process.
type Saved struct {
	Level     int64
	At        int64  // mono ns
	Entry     uint64 // the number of the last entry of the history that the bucket has followed
	Shortfall int64  // under that entry
}

// Save returns the state of a bucket that has followed these shares.
func (s *Shares) Save(b *Bucket, now int64) Saved {
	return Saved{Level: b.Left(now), At: now, Entry: lastDivision(s.history), Shortfall: s.Shortfall(b)}
}

// Continue returns a saved bucket as it would be if it had stayed in memory.
func (s *Shares) Continue(saved Saved, whole *ratelimit.Limit, unit int64, seed uint64) Bucket {
	// This limit is a placeholder without refill, and is large enough not to cut the level. replay
	// replaces it at once with the part of the bucket's own entry.
	b := NewBucket(saved.At, saved.Level, part{amount: whole.Capacity}.limit(whole))
	b.shortfall, b.releasedIn = saved.Shortfall, saved.Entry
	s.replay(&b, saved.At, saved.Entry, whole, unit, seed)
	return b
}

// Resume returns a bucket that had a level when this process started, and was not used since.
// Entry 1 is the first one of this process.
func (s *Shares) Resume(start, level int64, whole *ratelimit.Limit, unit int64, seed uint64) Bucket {
	return s.Continue(Saved{Level: level, At: start, Entry: 1}, whole, unit, seed)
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
		// The bucket has already had the credit of its own entry, so it takes only that entry's
		// part, of a limit that may have changed. SetLimit and release both add the refill until
		// the instant at, with the rate so far, and drop what exceeds the new part. release also
		// notes the shortfall.
		if d.number == known {
			b.SetLimit(at, then.Limit(whole, unit, seed))
			continue
		}
		b.release(at, then.Limit(whole, unit, seed), d.number)
		// This is the credit. With several rosters in use, the part has not grown yet, and
		// rosters[0] is the old roster, whose credit lies in an earlier entry. The node has charged
		// its share of the shortfalls under the same test of Idle; see Transition.Deduction.
		if len(d.rosters) == 1 && fills(d.rosters[0].Idle, whole) {
			b.Return(at, growth(&d.before, &d.rosters[0], s.self, whole.Capacity, unit, seed))
		}
	}
}
