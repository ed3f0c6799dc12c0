//go:build system

package abuse

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

var busyCallers = flag.Bool("busy-callers", false, "the callers of the benchmark compete with the node for processors")

// BenchmarkNeighbourAtEachLimit reports the p99 of another tenant while eight callers stay at a limit, as a multiple of its p99 just
// before. It also reports that multiple for a tenant of a second node, which shares only the machine with the first.
//
// Real callers have machines of their own. So each neighbour is a process, and the callers get only idle processors.
func BenchmarkNeighbourAtEachLimit(b *testing.B) {
	const period = time.Second
	n := newSmallNode(b)
	first := startNeighbour(b, n.neighbour)
	second := startNeighbour(b, newSmallNode(b).neighbour)
	if !*busyCallers {
		useOnlyIdleProcessors(b)
	}
	measure := func(here, elsewhere *visit, what func()) {
		here.add(first.during(func() { elsewhere.add(second.during(what)) }))
	}
	for _, l := range n.limits(b) {
		fill := sync.OnceValue(l.fill)
		b.Run(l.name, func(b *testing.B) {
			if err := fill(); err != nil {
				b.Fatal(err)
			}
			var alone, beside, secondAlone, secondBeside visit
			for b.Loop() {
				measure(&alone, &secondAlone, func() { wait(period) })
				measure(&beside, &secondBeside, func() { l.stayFor(b, period) })
				l.end()
				wait(period / 2) // The node completes its flushes and collections.
			}
			if err := errors.Join(alone.failed, beside.failed, secondAlone.failed, secondBeside.failed); err != nil {
				b.Error(err)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(beside.p99().Microseconds()), "p99-µs")
			b.ReportMetric(float64(beside.p99())/float64(alone.p99()), "p99/alone")
			b.ReportMetric(float64(secondBeside.p99())/float64(secondAlone.p99()), "second-node")
			b.ReportMetric(float64(beside.p99())/float64(secondBeside.p99()), "p99/second-node")
		})
	}
}

func (l *limit) stayFor(b *testing.B, period time.Duration) {
	b.Helper()
	for began := time.Now(); time.Since(began) < period && !b.Failed(); {
		if err := l.reach(); err != nil {
			b.Error(err)
		}
	}
}

// useOnlyIdleProcessors applies to this process and to those that it starts later.
func useOnlyIdleProcessors(tb testing.TB) {
	tb.Helper()
	out, err := exec.Command("chrt", "--idle", "--all-tasks", "--pid", "0", strconv.Itoa(os.Getpid())).CombinedOutput()
	if err != nil {
		tb.Fatalf("chrt: %v: %s", err, out)
	}
}

// neighbourVariable has the address of a node and a key. It makes the test binary a neighbourProcess.
const neighbourVariable = "TEST_CLAWD_NEIGHBOUR"

// neighbourProcess is a neighbour that does not wait for the goroutines and the garbage collector of the callers. One line of its input
// begins a visit, and the next ends it. Then it prints the latencies.
type neighbourProcess struct {
	in  io.Writer
	out *json.Decoder
}

func startNeighbour(tb testing.TB, n *neighbour) *neighbourProcess {
	tb.Helper()
	cmd := exec.CommandContext(tb.Context(), os.Args[0])
	cmd.Env = []string{neighbourVariable + "=" + n.addr + " " + n.key, "GOMAXPROCS=1"}
	cmd.Stderr = os.Stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = cmd.Wait() }) // The context has killed it.
	return &neighbourProcess{in, json.NewDecoder(out)}
}

func (p *neighbourProcess) during(what func()) *visit {
	v := &visit{}
	_, errBegin := fmt.Fprintln(p.in, "begin")
	what()
	_, errEnd := fmt.Fprintln(p.in, "end")
	v.failed = errors.Join(errBegin, errEnd, p.out.Decode(&v.took))
	return v
}

// runNeighbour is the main function of a neighbourProcess.
func runNeighbour(setting string) (exitCode int) {
	addr, key, _ := strings.Cut(setting, " ")
	n := newNeighbour(addr, key)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		v := n.during(func() { lines.Scan() })
		err := v.failed
		if err == nil {
			err = json.NewEncoder(os.Stdout).Encode(v.took)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "the neighbour:", err)
			return 1
		}
	}
	return 0
}
