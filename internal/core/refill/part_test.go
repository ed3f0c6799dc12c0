package refill

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// A gateway that has waited 25 ms for a processor sends the requests of that time at once.
func TestAShortQueueAdmitsABurstOfGuaranteedRequests(t *testing.T) {
	for _, headroom := range []float64{0.5, 1, 2} {
		size := Size{Rate: 1000, Capacity: 1000, Delay: 0.008, QueueFactor: 1, Headroom: headroom, Occupancy: mlrefill.Contended}
		admitted := func(tier mlrefill.Tier) (n int) {
			p := NewPart(int64(time.Second), size, nil)
			for p.Take(int64(time.Second), ratelimit.Token, tier) {
				n++
			}
			return n
		}
		if got := admitted(mlrefill.Guaranteed); got != 31 {
			t.Errorf("headroom %v: %d guaranteed requests at once, want those of 30 ms and one more", headroom, got)
		}
		if got := admitted(mlrefill.Borrowed); got < 6 || got > 8 {
			t.Errorf("headroom %v: %d borrowed requests at once, want those of 8 ms, less the reserve", headroom, got)
		}
	}
}
