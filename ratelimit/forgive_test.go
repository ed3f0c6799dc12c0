package ratelimit

import (
	"testing"

	"pgregory.net/rapid"
)

// Two peers send pages after a silence. One has consumed far more than predicted, the other nothing. The order of their
// rows must not matter, and debt that the floor forgave must not return as a wrong prediction.
func TestADebtIsPaidByWhatWasPredictedOfOthers(t *testing.T) {
	l := tenASecond()
	const silence = 10 * sec
	for _, order := range [][2]int{{0, 1}, {1, 0}} {
		b, v, now := steady(&l, 4, 4)
		now += silence
		before := b.Level(now, &l, v) // 10 s of 10 − 4 − 4
		news := map[int]int64{0: 40*Token + 2*l.Capacity, 1: 0}
		for _, peer := range order {
			b.Observe(now, &l, v, peer, news[peer])
		}
		// Known: the level without predictions, less what was consumed: beyond the floor.
		if known := before + 80*Token - news[0]; known > -l.Floor {
			t.Fatalf("the test asks for a debt beyond the floor, not %d", known)
		}
		if got := b.Level(now, &l, v); !near(got, -l.Floor) {
			t.Errorf("heard in the order %v: level %d, want the floor %d", order, got, -l.Floor)
		}
	}
}

// Refill is never withheld: after any rows, a bucket repays its debt within D/r.
func TestForgivenDebtIsNotPaidByRefill(t *testing.T) {
	l := tenASecond()
	b, v, now := steady(&l, 4, 4)
	now += 10 * sec
	b.Observe(now, &l, v, 0, 100*l.Capacity)
	v.Peers[0].Heard.Store(now)
	v.Peers[1].Release(now) // permanently lost: its prediction stays open
	owes := b.peers[1].owed
	if owes == 0 {
		t.Fatal("nothing was forgiven")
	}
	now += int64(l.Floor) / (10 * Token) * sec
	v.Peers[0].Heard.Store(now)
	if got := b.Level(now, &l, v); !near(got, 0) {
		t.Errorf("level %d after D/r, want 0", got)
	}
}

// The order of the peers' rows does not affect the level as long as the bucket does not overflow. A full bucket forfeits
// refill, and it matters whether that happens before or after a row arrives.
func TestTheOrderOfRowsDoesNotMatter(t *testing.T) {
	l := tenASecond()
	rapid.Check(t, func(t *rapid.T) {
		rates := rapid.SliceOfN(rapid.Int64Range(1, 4), 2, 4).Draw(t, "rates")
		silence := rapid.Int64Range(2, 20).Draw(t, "seconds of silence")
		consumed := make([]int64, len(rates))
		for i := range consumed {
			consumed[i] = rapid.Int64Range(0, 60).Draw(t, "consumed") * Token
		}
		order := rapid.Permutation([]int{0, 1, 2, 3}[:len(rates)]).Draw(t, "order")
		var levels [2]int64
		ranOver := false
		for run := range levels {
			b, v, now := steady(&l, rates...)
			now += silence * sec
			for i, peer := range order {
				if run == 1 {
					peer = order[len(order)-1-i]
				}
				b.Observe(now, &l, v, peer, consumed[peer])
				ranOver = ranOver || b.Level(now, &l, v) == l.Capacity
			}
			levels[run] = b.Level(now, &l, v)
		}
		if !ranOver && !near(levels[0], levels[1]) {
			t.Fatalf("rates %v, consumed %v: level %d, and %d the other way round", rates, consumed, levels[0], levels[1])
		}
	})
}

// The unused prediction for a silent peer was forfeited throughout the silence. Another peer with a page in between may
// use only the part after that page: the end of the first peer's silence does not pay for its consumption.
func TestTheEndOfASilenceDoesNotPayForAnotherPeer(t *testing.T) {
	l := tenASecond()
	b, v, now := steady(&l, 4, 4)
	full := l.Capacity / (10 * Token) * sec
	for range 100 * full / sec { // one is silent, the other heard each second, and uses nothing
		now += sec
		v.Peers[1].Heard.Store(now)
		b.Level(now, &l, v)
	}
	v.Peers[0].Heard.Store(now)
	if got := b.Level(now, &l, v); got != l.Capacity {
		t.Fatalf("level %d after a long silence, want a full bucket", got)
	}
	now += sec
	b.Observe(now, &l, v, 1, l.Capacity) // 10 tokens of it fall into the forfeited second
	if got, want := b.Level(now, &l, v), 10*int64(Token); !near(got, want) {
		t.Errorf("level %d after a peer took all there was, want the %d of the last second", got, want)
	}
}
