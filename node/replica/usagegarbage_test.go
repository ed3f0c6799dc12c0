//go:build !race

package replica

import (
	"fmt"
	"math"
	"testing"

	"github.com/openclaw/clawd/ratelimit"
)

// Garbage collections cause most of the latency tail of usage events, so the steps around an event must leave little garbage.
func TestUsageEventsLeaveLittleGarbage(t *testing.T) {
	const events, maxBytesPerEvent = 200, 40
	w := newWorld(t, 1, perHour(1000))
	h := w.nodes[0]
	capture, standing := uint64(math.MaxUint64), uint64(math.MaxUint64)
	for round := range 5 { // the first rounds grow the buffers
		requests := make([]ratelimit.Request, events)
		for i := range requests {
			e := w.event(fmt.Sprint(round, "-", i))
			e.Agent = fmt.Sprint("bot", i)
			h.bill(e)
			requests[i] = ratelimit.Request{Tenant: "default", Agent: e.Agent}
		}
		var f *Flush
		capture = min(capture, allocatedBytes(func() { f = h.BeginFlush(w.now) }))
		h.EndFlush(f, w.now, h.store.Commit(f.Batch, true))
		standing = min(standing, allocatedBytes(func() {
			for i := range requests {
				if _, err := h.Standing(w.now, &requests[i]); err != nil {
					t.Fatal(err)
				}
			}
		}))
	}
	if capture > events*maxBytesPerEvent || standing > events*maxBytesPerEvent {
		t.Errorf("the flush allocates %d bytes per event and the standing %d, want at most %d each", capture/events, standing/events, maxBytesPerEvent)
	}
}
