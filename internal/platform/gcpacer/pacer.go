package gcpacer

import (
	"os"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
)

// Pacer sets the percentage of the garbage collector.
type Pacer struct {
	Headroom int64 // bytes of garbage; 0 or less keeps the rule of Go
	percent  int   // the present setting
}

// The bounds of the collector's percentage.
const (
	leastGCPercent = 10
	mostGCPercent  = 400
)

const liveHeap = "/gc/heap/live:bytes"

// Adjust derives the collector's percentage from the live heap, unless the operator has set GOGC. Call it regularly.
func (h *Pacer) Adjust() {
	if h.Headroom <= 0 || os.Getenv("GOGC") != "" {
		return
	}
	sample := []runtimemetrics.Sample{{Name: liveHeap}}
	runtimemetrics.Read(sample)
	if p := gcPercent(h.Headroom, int64(sample[0].Value.Uint64())); p != h.percent {
		h.percent = p
		debug.SetGCPercent(p)
	}
}

// A collection marks the whole live heap, which takes about 0.3 s for a million agents that three
// nodes serve. With a fixed headroom, the share of that work would grow with the agents. So a large
// heap gets half of what it has beyond smallHeap as its headroom, up to largeHeapPercent of its size.
// Go's memory limit still starts a collection earlier.
const (
	smallHeap        = 256 << 20
	largeHeapPercent = 30
)

func gcPercent(headroom, live int64) int {
	live = max(live, 1)
	ofLargeHeap := min(50*(live-smallHeap)/live, largeHeapPercent)
	return int(min(max(100*headroom/live, ofLargeHeap, leastGCPercent), mostGCPercent))
}
