package ratelimit

import (
	"testing"

	"pgregory.net/rapid"
)

func slowly(capacity int64) Limit {
	return Policy{Capacity: capacity, RefillRate: Whole(capacity), IntervalSeconds: Whole(3600)}.Limit()
}

func TestResize(t *testing.T) {
	const now = 1
	type step struct {
		do    string // "limit", "take" or "refund"
		n     int64  // tokens
		level int64  // after it
	}
	for name, steps := range map[string][]step{
		"a raise adds the difference":           {{"take", 10, 0}, {"limit", 100, 90}},
		"a raise of a full bucket":              {{"limit", 100, 100}},
		"lowering cuts, and does not indebt":    {{"limit", 100, 100}, {"take", 40, 60}, {"limit", 10, 10}},
		"lowering grants nothing":               {{"limit", 100, 100}, {"take", 100, 0}, {"limit", 10, 0}},
		"to and fro is no change":               {{"limit", 100, 100}, {"take", 40, 60}, {"limit", 10, 10}, {"limit", 100, 60}},
		"to and fro makes nothing":              {{"limit", 100, 100}, {"take", 100, 0}, {"limit", 10, 0}, {"limit", 100, 0}, {"limit", 10, 0}, {"limit", 100, 0}},
		"what a lower limit grants is consumed": {{"limit", 100, 100}, {"take", 50, 50}, {"limit", 10, 10}, {"take", 10, 0}, {"limit", 100, 40}},
		"debt is cut to the floor, and kept":    {{"limit", 100, 100}, {"take", 200, -100}, {"limit", 10, -10}, {"limit", 100, -10}, {"limit", 250, 50}},
		"a restart, then a raise":               {{"take", 10, 0}, {"restart", 100, 90}, {"restart", 20, 20}, {"take", 10, 10}, {"restart", 100, 80}},
		"a refund under a lower limit":          {{"limit", 100, 100}, {"take", 50, 50}, {"limit", 10, 10}, {"take", 5, 5}, {"refund", 5, 10}, {"limit", 100, 50}},
	} {
		l := slowly(10)
		b := NewBucket(now, &l, nil)
		for i, s := range steps {
			switch s.do {
			case "limit":
				next := slowly(s.n)
				b.Resize(now, &l, &next, nil)
				l = next
			case "restart": // and the limit was changed meanwhile
				next := slowly(s.n)
				b = Restore(now, wall0, &next, nil, b.Checkpoint(now, wall0, &l, nil, nil))
				l = next
			case "take":
				b.Charge(now, &l, nil, s.n*Token)
			case "refund":
				b.Refund(now, &l, nil, s.n*Token)
			}
			if b.level != s.level*Token {
				t.Errorf("%s, step %d: level %d, want %d tokens", name, i, b.level, s.level)
			}
		}
	}
}

// Whatever limits a bucket has one after the other, it admits no more than the greatest
// would have: its capacity, and its refill. Restarts on the way change nothing.
func TestChangingLimitsMakesNoTokens(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const most = 1000
		l, now, wall := slowly(most), int64(1), wall0
		b := NewBucket(now, &l, nil)
		greatest := slowly(most)
		greatest.Capacity += 100 // µtok: each change may round one up
		generous := NewBucket(now, &greatest, nil)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			ms := rapid.Int64Range(0, 600_000).Draw(t, "ms")
			now, wall = now+ms*msNanos, wall+ms
			next := slowly(rapid.Int64Range(1, most).Draw(t, "capacity"))
			if rapid.Bool().Draw(t, "cold") {
				b = Restore(now, wall, &next, nil, b.Checkpoint(now, wall, &l, nil, nil))
			} else {
				b.Resize(now, &l, &next, nil)
			}
			l = next
			take := min(rapid.Int64Range(0, most*Token).Draw(t, "take"), b.level)
			if take <= 0 {
				continue
			}
			if !b.Admit(now, &l, nil, take) {
				t.Fatalf("denied %d of %d", take, b.level)
			}
			if !generous.Admit(now, &greatest, nil, take) {
				t.Fatalf("took %d, of which a limit of %d all along would have had %d", take, most, generous.level)
			}
		}
	})
}

// Nodes receive the consumption and refunds of the others in any order and grouping. Their levels are equal, also where
// the floor limits debt.
func TestTheOrderOfRefundsDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := slowly(10)
		if rapid.Bool().Draw(t, "forgives all") {
			l.Floor = 0
		}
		const peers = 3
		// Each peer consumes, and gives back less than that.
		var rows [][]int64 // of one peer, in the order in which it wrote them
		sum := int64(0)
		before := rapid.Int64Range(0, 40).Draw(t, "consumed before") * Token
		for range peers {
			var list []int64
			left := int64(0)
			for range rapid.IntRange(1, 4).Draw(t, "rows") {
				n := rapid.Int64Range(0, 50).Draw(t, "consumed")
				back := rapid.Int64Range(0, left+n).Draw(t, "refunded")
				list = append(list, n*Token, -back*Token)
				left += n - back
			}
			sum += left
			rows = append(rows, list)
		}
		var levels [2]int64
		for node := range levels {
			b, v := known(&l, peers)
			now := sec
			b.Charge(now, &l, v, before)
			at := make([]int, peers)
			for {
				var open []int
				for i := range rows {
					if at[i] < len(rows[i]) {
						open = append(open, i)
					}
				}
				if len(open) == 0 {
					break
				}
				i := rapid.SampledFrom(open).Draw(t, "next")
				n := int64(0)
				for range rapid.IntRange(1, len(rows[i])-at[i]).Draw(t, "at once") {
					n += rows[i][at[i]]
					at[i]++
				}
				b.Observe(now, &l, v, i, n)
			}
			levels[node] = b.Level(now, &l, v)
		}
		if distance(levels[0], levels[1]) > Token/100 { // what a second refills may be claimed, and keepUp eases a little
			t.Fatalf("%d tokens consumed: levels %d and %d", sum, levels[0], levels[1])
		}
	})
}

// A checkpoint keeps what the floor has cut off, for as long as the bucket would have.
func TestCheckpointKeepsWhatTheFloorCutOff(t *testing.T) {
	l := slowly(10) // an hour from the floor to zero
	b := NewBucket(sec, &l, nil)
	b.Charge(sec, &l, nil, 50*Token)
	now, wall := sec, wall0
	for range 5 { // restarts do not make it last longer
		ck := b.Checkpoint(now, wall, &l, nil, nil)
		now, wall = now+600*sec, wall+600_000
		b = Restore(now, wall, &l, nil, ck)
		if got := b.hidden.current(now, &l); got != uint64(30*Token) {
			t.Fatalf("%d µtok cut off after %d s, want 30 tokens", got, now/sec)
		}
	}
	ck := b.Checkpoint(now+601*sec, wall+601_000, &l, nil, nil)
	if ck.Cut != 0 {
		t.Errorf("%d µtok cut off after the debt was refilled, want none", ck.Cut)
	}
}
