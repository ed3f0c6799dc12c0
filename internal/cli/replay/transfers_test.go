package replay

import (
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestFiveNodesShareASmallPool(t *testing.T) {
	l := recorded(t, "azure_llm_2023_code_1s.csv.gz").ByChance(20, 1)
	l.Seconds = l.Seconds[:1200]
	one := played(t, l, Options{Capacity: 8})
	five := played(t, l, Options{Capacity: 8, Nodes: 5})
	if gap := five.ThrottleRate - one.ThrottleRate; gap > 0.01 || five.OverloadShare > 0.01 || five.Offered != one.Offered {
		t.Errorf("gap %.2f pp, overload %.2f %%, %d of %d requests decided", 100*gap, 100*five.OverloadShare, five.Offered, one.Offered)
	}
}

// Nodes whose answers come too late rarely ask, and work as they do without transfers. Only the
// requests that wait for such an answer can gain, from the refill of their own node.
func TestLateAnswersDoLittleHarm(t *testing.T) {
	l := generated(t, World{Name: "burst", Rate: 100})
	without := played(t, l, Options{Capacity: 130, Nodes: 5, NoTransfers: true})
	late := played(t, l, Options{Capacity: 130, Nodes: 5, RoundTrip: 20 * time.Second})
	if gap := late.ThrottleRate - without.ThrottleRate; gap > 0.01 || gap < -late.WaitedRate || late.QuestionsPerSecond > 2 {
		t.Errorf("gap %.2f pp with %.1f questions a second", 100*gap, late.QuestionsPerSecond)
	}
}

// Shares move while tokens are in transit, and answers come too late.
func TestNodesStayWithinTheBoundOfThePool(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := Options{
			Capacity: float64(rapid.IntRange(2, 100).Draw(t, "capacity")), Nodes: rapid.IntRange(2, 5).Draw(t, "nodes"), NoFeedback: true,
			RoundTrip: time.Millisecond << rapid.IntRange(0, 13).Draw(t, "round trip"), Seed: rapid.Uint64().Draw(t, "seed"),
		}.withDefaults()
		burst := o.Capacity*(math.Sqrt(float64(o.Nodes))*o.MaxDelay.Seconds()+0.07) + float64(o.Nodes)
		e := newEngine(drawnLoad(t), &o)
		var arrivals []int64 // of admitted requests, ascending
		e.observe = func(_ int32, arrived, now int64, ok bool) {
			if !ok {
				return
			}
			at, _ := slices.BinarySearch(arrivals, arrived)
			arrivals = slices.Insert(arrivals, at, arrived)
			for i, since := range arrivals {
				if n, period := len(arrivals)-i, time.Duration(now-since); float64(n) > burst+o.Capacity*period.Seconds() {
					t.Fatalf("%d requests in %v", n, period)
				}
			}
		}
		e.run()
	})
}
