package flush

import (
	"testing"
	"time"
)

func TestUrgentPushesBeginAtOnceAndHaveABoundedRate(t *testing.T) {
	var p urgentPace
	start := time.Unix(1000, 0)
	var atOnce, all int
	for now := start; now.Sub(start) < 10*time.Second; all++ {
		if now.Equal(start) {
			atOnce++
		}
		now = now.Add(p.spend(now, urgentPushCost))
	}
	if atOnce != 126 || all != 2625 {
		t.Errorf("%d pushes leave at once and %d in 10 s, want 126 and 2625", atOnce, all)
	}
}
