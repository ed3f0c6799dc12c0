package replay

import (
	"testing"
	"time"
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

// Nodes whose answers come too late rarely ask, and work as they do without transfers.
func TestLateAnswersDoLittleHarm(t *testing.T) {
	l := generated(t, World{Name: "burst", Rate: 100})
	without := played(t, l, Options{Capacity: 130, Nodes: 5, NoTransfers: true})
	late := played(t, l, Options{Capacity: 130, Nodes: 5, RoundTrip: time.Second})
	if gap := late.ThrottleRate - without.ThrottleRate; gap > 0.01 || gap < -0.01 || late.QuestionsPerSecond > 2 {
		t.Errorf("gap %.2f pp with %.1f questions a second", 100*gap, late.QuestionsPerSecond)
	}
}
