package processors

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// checkSpare runs KeepSpare in virtual time, and expects withSpare processors while they are needed.
func checkSpare(t *testing.T, withSpare int) {
	t.Helper()
	usual := runtime.GOMAXPROCS(0)
	synctest.Test(t, func(t *testing.T) {
		needed := make(chan struct{}, 1)
		go KeepSpare(t.Context(), needed)
		for i, step := range []struct {
			needed bool
			wait   time.Duration
			want   int
		}{
			{false, time.Hour, usual},
			{true, 0, withSpare},
			{true, keptFor, withSpare},
			{false, keptFor, usual},
			{true, 0, withSpare},
		} {
			if step.needed {
				needed <- struct{}{}
			}
			<-time.After(step.wait)
			synctest.Wait()
			if got := runtime.GOMAXPROCS(0); got != step.want {
				t.Errorf("after step %d, there are %d processors, want %d", i, got, step.want)
			}
		}
	})
	if got := runtime.GOMAXPROCS(0); got != usual {
		t.Errorf("at the end, there are %d processors, want %d", got, usual)
	}
}

func TestSpareProcessorsComeAtOnceAndStayWhileTheyAreNeeded(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	withSpare := runtime.GOMAXPROCS(0)
	if withSpare == runtime.NumCPU() {
		withSpare = max(withSpare, 8)
	}
	checkSpare(t, withSpare)
}

func TestTheNumberOfTheOperatorStays(t *testing.T) {
	t.Setenv("GOMAXPROCS", "2")
	checkSpare(t, runtime.GOMAXPROCS(0))
}
