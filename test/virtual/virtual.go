// Package virtual runs tests of whole nodes in virtual time, which passes only while all goroutines wait. So a busy machine causes no
// timeout, and a test does not wait for an interval.
//
// Time stands still while a goroutine waits for a real socket or for a sync.Mutex. A test that hangs has met one of the two: use
// faults.WAN as its network.
package virtual

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const childVariable = "TEST_IN_VIRTUAL_TIME"

// running bounds the processes. They never wait for time, so more of them would starve the tests in real time that run beside them.
var running = make(chan struct{}, runtime.NumCPU())

// IsActive reports whether this process runs its one test in virtual time.
func IsActive() bool { return os.Getenv(childVariable) != "" }

// Test runs a test in parallel, and in a process of its own. Pebble keeps channels and timers in pools of the process, and
// testing/synctest forbids their use by a second test. The test can have no subtests, but it can be one.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if IsActive() {
		synctest.Test(t, func(t *testing.T) {
			<-time.After(time.Until(time.Date(2027, 1, 13, 12, 0, 0, 0, time.UTC)))
			t.Cleanup(func() { <-time.After(time.Hour) }) // probes and repeated packets outlive the nodes
			test(t)
		})
		return
	}
	if flag.Lookup("test.failfast").Value.String() != "true" { // That flag stops no parallel test.
		t.Parallel()
	}
	running <- struct{}{}
	defer func() { <-running }()
	child := exec.CommandContext(t.Context(), os.Args[0], childArguments(t.Name())...)
	// With more processors, waking threads would take most of the time.
	child.Env = append(os.Environ(), childVariable+"=1", "GOMAXPROCS=1", "GORACE=atexit_sleep_ms=0")
	out, err := child.CombinedOutput()
	t.Logf("\n%s", out)
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Errorf("the test has not passed in its process: %v", err)
	}
}

func childArguments(test string) []string {
	arguments := []string{"-test.v", "-test.timeout=10m", "-test.run=^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"}
	flag.Visit(func(f *flag.Flag) {
		isOwn := !strings.HasPrefix(f.Name, "test.")
		if isOwn || f.Name == "test.short" || f.Name == "test.gocoverdir" {
			arguments = append(arguments, "-"+f.Name+"="+f.Value.String())
		}
	})
	return arguments
}
