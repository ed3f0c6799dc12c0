package whole

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/test/faults"
)

var (
	isChild  = flag.Bool("child", false, "run the one selected test in this process")
	showLogs = flag.Bool("logs", false, "print the logs of the nodes")
)

// inVirtualTime runs a test in a process of its own. Pebble keeps channels and timers in pools of
// the process, and testing/synctest forbids their use by a second test.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if *isChild {
		volumes = faults.MountVolumes()
		synctest.Test(t, func(t *testing.T) {
			pass(time.Until(time.Date(2027, 1, 13, 12, 0, 0, 0, time.UTC)))
			t.Cleanup(func() { pass(time.Hour) }) // probes and repeated packets outlive the nodes
			test(t)
		})
		return
	}
	t.Parallel()
	args := []string{"-child", "-test.v", "-test.timeout=10m", "-test.run=^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	child := exec.CommandContext(t.Context(), os.Args[0], args...)
	child.Env = append(os.Environ(), "GOMAXPROCS=1") // waking threads would take most of the time
	out, err := child.CombinedOutput()
	t.Logf("\n%s", out)
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Errorf("the test has not passed in its process: %v", err)
	}
}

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
