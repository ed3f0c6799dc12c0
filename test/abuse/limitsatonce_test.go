//go:build system

package abuse

import (
	"errors"
	"sync"
	"testing"
	"time"
)

// BenchmarkAllSizesAtOnce reports the memory of a full node while one key has eight callers at every limit of size. It fails
// if the node exceeds its memory.
func BenchmarkAllSizesAtOnce(b *testing.B) {
	n := newSmallNode(b)
	all := n.limits(b)
	for _, l := range all {
		if err := errors.Join(l.fill(), l.reach()); err != nil {
			b.Fatalf("%s: %v", l.name, err)
		}
		l.end()
	}
	n.memory.reset()
	for b.Loop() {
		if visit := n.neighbour.during(func() { reachAtOnce(all) }); visit.failed != nil {
			b.Error(visit.failed)
		}
	}
	peak := n.memory.peak()
	if peak > smallMemory {
		b.Errorf("the node took %d MiB", peak>>20)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(peak>>20), "MiB")
}

// reachAtOnce repeats the calls of all limits whose calls end by themselves. The node may refuse any of them.
func reachAtOnce(all []limit) {
	end := time.Now().Add(15 * time.Second)
	var group sync.WaitGroup
	for _, l := range all {
		if l.separate || l.release != nil {
			continue
		}
		for caller := range callers {
			group.Go(func() {
				for time.Now().Before(end) {
					if putOff(l.at(caller)) {
						wait(300 * time.Millisecond)
					}
				}
			})
		}
	}
	group.Wait()
}
