package sim

import (
	"math/rand/v2"

	"github.com/openclaw/clawd/ratelimit"
)

// meter restricts a plan so that the accuracy of the limiter can be measured: fixed members, clocks of equal rate, one
// limit that forgives no debt, and large requests. All admissions can then be compared with one central bucket for the
// whole schedule.
func (c *Config) meter(r *rand.Rand) {
	c.Metered = true
	c.Machines, c.Spares = pick(r, 1, 2, 2, 3, 3, 3), 0
	c.Agents, c.Keys, c.Events, c.Calls, c.Holds, c.Several = pick(r, 1, 1, 2), 0, 0, 0, false, false
	c.ResidentCells = 1000
	c.Policies = nil
	floor := int64(1_000_000)
	c.Default.Floor, c.Default.Minority = &floor, ""
	c.Default.Durability = pick(r, ratelimit.Async, ratelimit.Sync)
	c.Bite = max(int(c.Default.Capacity)/8, defaultMaxCost)
	c.Net.Latency, c.Net.Slow = pick(r, int64(0), 50), 0
	c.Clocks = c.Clocks[:0]
	offset := pick(r, 0, 2_000)
	for range c.Machines {
		c.Clocks = append(c.Clocks, Clock{OffsetMS: int64(r.IntN(2*offset+1) - offset)})
	}
}

// defaultMaxCost is the default for the largest cost of a request.
const defaultMaxCost = 9

func (c *Config) bite() int { return max(c.Bite, defaultMaxCost) }

// meter removes from a mix the operations that stop the overshoot check.
func (w *weights) meter() {
	for _, k := range []OpKind{
		OpRefund, OpReset, OpDelete, OpClockJump, OpRestore, OpLoseDisk, OpClone, OpJoin, OpLeave, OpReturn, OpForget, OpDiskFull, OpDiskFail, OpCorrupt,
	} {
		w.of[k] = 0
	}
	w.of[OpCrash], w.of[OpStop] = min(w.of[OpCrash], 5), min(w.of[OpStop], 5)
}
