package whole

import (
	"flag"
	"sync"
	"testing"
	"time"
)

var showLogs = flag.Bool("logs", false, "print the logs of the nodes")

// pass lets virtual time pass.
func pass(d time.Duration) { time.Sleep(d) } // of the bubble's time

// within polls until a condition holds.
func within(t *testing.T, patience time.Duration, what string, holds func() bool) {
	t.Helper()
	began := time.Now()
	for !holds() {
		if time.Since(began) > patience {
			t.Fatalf("not within %v: %s", patience, what)
		}
		pass(50 * time.Millisecond)
	}
}

// paced makes calls at a steady rate, whether or not the earlier ones have ended.
func paced(perSecond int, duration time.Duration, call func(i int)) {
	var calls sync.WaitGroup
	for i := range int(duration.Seconds() * float64(perSecond)) {
		calls.Go(func() { call(i) })
		pass(time.Second / time.Duration(perSecond))
	}
	calls.Wait()
}
