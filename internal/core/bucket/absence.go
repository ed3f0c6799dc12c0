package bucket

import (
	"math"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// When a node restarts, everything that its peers have admitted meanwhile arrives at once. Suppose
// that a limit of 100 refills 10 tokens a second, A is down for a minute, and an agent uses 600
// tokens at B, which is within its rate. If A took those 600 from a bucket of 100, the agent would
// be in debt at A, and be denied.
//
// So each bucket must find the refill of that minute, too. That includes the buckets of agents
// that A has never seen, and buckets whose rate was raised while A was down.
//
// The node is catching up from Begin until End, while it fetches the rows that it has missed.

// Absence is the time between the end of the previous process and the start of this one.
type Absence struct {
	fromWall   int64        // unix ms
	lengthMS   int64        // 0 for a node without a previous process
	caughtUpAt atomic.Int64 // mono ns
}

// Begin takes the end of the previous process, in unix ms. No other goroutine may use the buckets
// yet.
func (a *Absence) Begin(fromWall int64, now crdt.Instant) {
	a.fromWall = fromWall
	a.lengthMS = max(now.Wall-fromWall, 0)
	a.caughtUpAt.Store(math.MaxInt64)
}

// End notes that the node has fetched what it had missed.
func (a *Absence) End(now crdt.Instant) {
	a.caughtUpAt.CompareAndSwap(math.MaxInt64, now.Mono)
}

// IsCatchingUp reports whether news that arrives at an instant, in mono ns, may be from the
// absence.
func (a *Absence) IsCatchingUp(mono int64) bool {
	return a.lengthMS > 0 && mono <= a.caughtUpAt.Load()
}

// newBucket returns the bucket of an unknown agent, which has been idle since the absence began.
func (a *Absence) newBucket(now crdt.Instant, l *ratelimit.Limit, v *ratelimit.View) ratelimit.Bucket {
	full := ratelimit.Checkpoint{Level: l.Capacity, WallMS: a.fromWall}
	return ratelimit.Restore(now.Mono, now.Wall, l, v, full)
}

// missedRefill returns the µtok that a raised rate adds if it has applied throughout the absence.
// A bucket on disk gets that refill, too, so the order in which rows and policies arrive does not
// matter.
func (a *Absence) missedRefill(old, next *ratelimit.Limit) int64 {
	// Period is set for a fixed window, and Span for a sliding one. What such a window allows does
	// not depend on earlier windows, so there is no refill to make up for.
	if next.Period > 0 || next.Span > 0 {
		return 0
	}
	perSecond := max(next.PerSecond()-old.PerSecond(), 0)
	return int64(min(float64(perSecond)*float64(a.lengthMS)/1000, math.MaxInt64/2))
}

// limitOfRows returns the limit under which a bucket observes the rows of peers. This node does
// not know which adaptive rates were planned during its absence, so the rows of that time cause no
// debt.
func (a *Absence) limitOfRows(c *cell, mono int64) *ratelimit.Limit {
	if !c.policy.Adaptive || !a.IsCatchingUp(mono) {
		return c.limit()
	}
	// Floor is the greatest debt of a bucket. DefaultFloor would let it grow with the cluster.
	withoutDebt := *c.limit()
	withoutDebt.Floor = 0
	withoutDebt.DefaultFloor = false
	return &withoutDebt
}
