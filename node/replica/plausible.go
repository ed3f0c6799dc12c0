package replica

import (
	"math"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// longestQuiet is the maximum time between two rows of a busy bucket.
const longestQuiet = 5 * time.Second

// plausible reports whether a bucket can have admitted what a row adds: since the row was last written, by the clock of
// its run, at most the capacity, the largest debt and the refill. The factor 2 allows for a policy that changed. An
// implausible row is counted, and merged nevertheless, since nodes would otherwise disagree on consumption; the bucket
// bounds its effect. Called with the merge lock held and the cell's shard locked, for a known run.
func (r *Replica) plausible(c *cell, o crdt.Origin, before, joined *crdt.Row, d crdt.Delta) bool {
	if c.kind != crdt.KindBucket || c.policy.Unfolded || c.policy.Adaptive {
		return true // no bound is known here
	}
	since := before.TS
	if before.Seq == 0 {
		since = r.runs.of(o).Started.WallMS()
	}
	elapsed := float64(max(0, joined.TS-since))/1000 + longestQuiet.Seconds()
	l := c.limit()
	most := 2 * (float64(l.Capacity) + float64(l.Floor) + float64(l.PerSecond())*elapsed)
	return float64(signed(d)) <= math.Min(most, math.MaxInt64/2)
}
