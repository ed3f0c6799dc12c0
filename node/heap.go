package node

import (
	"os"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
)

// heapPacer starts a garbage collection after a constant amount of garbage. By default, Go waits for as much garbage as there
// is live data, which is another 200 MB with a million resident agents. The allocation rate does not depend on the number of
// agents, and cells contain few pointers, so more frequent collections are cheap.
type heapPacer struct {
	headroom int64 // bytes
	percent  int   // the present setting
}

// The bounds of the collector's percentage.
const (
	leastGCPercent = 10
	mostGCPercent  = 400
)

const liveHeap = "/gc/heap/live:bytes"

// adjust derives the collector's percentage from the live heap, unless the operator has set GOGC.
func (h *heapPacer) adjust() {
	if h.headroom <= 0 || os.Getenv("GOGC") != "" {
		return
	}
	sample := []runtimemetrics.Sample{{Name: liveHeap}}
	runtimemetrics.Read(sample)
	if p := gcPercent(h.headroom, int64(sample[0].Value.Uint64())); p != h.percent {
		h.percent = p
		debug.SetGCPercent(p)
	}
}

func gcPercent(headroom, live int64) int {
	return int(min(max(100*headroom/max(live, 1), leastGCPercent), mostGCPercent))
}
