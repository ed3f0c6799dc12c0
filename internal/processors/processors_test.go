package processors

import (
	"runtime"
	"testing"
	"time"
)

func TestSpareProcessorsStayWhileTheyAreNeeded(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	usual := runtime.GOMAXPROCS(0)
	withSpare := usual
	if usual == runtime.NumCPU() {
		withSpare = max(usual, 8)
	}
	var s Spare
	for _, step := range []struct {
		second int64
		needed bool
		want   int
	}{{0, false, usual}, {1, true, withSpare}, {30, true, withSpare}, {89, false, withSpare}, {90, false, usual}} {
		s.Adjust(time.Unix(step.second, 0), step.needed)
		if got := runtime.GOMAXPROCS(0); got != step.want {
			t.Errorf("after %d s, there are %d processors, want %d", step.second, got, step.want)
		}
	}
}

func TestTheNumberOfTheOperatorStays(t *testing.T) {
	t.Setenv("GOMAXPROCS", "2")
	before := runtime.GOMAXPROCS(0)
	var s Spare
	defer s.Remove()
	s.Adjust(time.Now(), true)
	if got := runtime.GOMAXPROCS(0); got != before {
		t.Errorf("%d processors became %d", before, got)
	}
}
