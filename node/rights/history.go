package rights

import (
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// A bucket learns of changed shares when it is next used. It must then refill by the part that the node
// had at each time: the other nodes have refilled the rest.

// division is how the refilling limits were divided from an instant of this process on.
type division struct {
	since   int64
	rosters []Roster // none on a suspended node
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
	if n := len(r.history); n > 0 && slices.EqualFunc(r.history[n-1].rosters, rosters, same) {
		return
	}
	r.history = append(r.history[max(len(r.history)+1-maxDivisions, 0):], division{now, slices.Clone(rosters)})
}

// Follow brings a bucket from earlier shares to these, and to the present limit.
func (s *Shares) Follow(b *Bucket, earlier *Shares, whole *ratelimit.Limit, unit int64, seed uint64) {
	s.replay(b, earlier.counted, whole, unit, seed)
}

// Resume returns a bucket that had a level when this process started, and was not used since.
func (s *Shares) Resume(start, level int64, whole *ratelimit.Limit, unit int64, seed uint64) Bucket {
	b := NewBucket(start, level, part{amount: whole.Capacity}.limit(whole))
	s.replay(&b, start, whole, unit, seed)
	return b
}

func (s *Shares) replay(b *Bucket, since int64, whole *ratelimit.Limit, unit int64, seed uint64) {
	if len(s.history) == 0 || s.history[0].since > since {
		b.SetLimit(since, part{}.limit(whole))
	}
	for i, d := range s.history {
		if i+1 == len(s.history) || s.history[i+1].since > since {
			then := Shares{self: s.self, rosters: d.rosters}
			b.SetLimit(max(d.since, since), then.Limit(whole, unit, seed))
		}
	}
}
