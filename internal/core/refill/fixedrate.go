package refill

import (
	"math"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// What does adaptive refill gain? To answer that, each agent has an imaginary bucket with the fixed
// rate and the capacity of its policy. All tokens that the agent was allowed are taken from it. Those
// that it cannot pay for are the gain: the fixed rate would have denied them.
//
// Every node sees what the agent consumes at the others, so every node finds the gain of the whole
// cluster. Each claims the share that it has had of the agent's recent tokens, and the shares add up
// to one. Suppose that the fixed rate is 10 tokens a second, and three nodes allow 20 each. Once the
// imaginary bucket is empty, each node finds a gain of 50, and claims a third of it.
//
// The result is an estimate, because callers would have behaved differently under the fixed rate.

// shareMemory is the time in which old tokens lose 63 % of their weight in a node's share.
const shareMemory = 10 * time.Second

// fixedRate is the imaginary bucket. Amounts are µtok, and the zero value is full.
type fixedRate struct {
	at           int64   // of the last call at this node
	lacking      float64 // from a full bucket
	elsewhere    float64 // consumed at other nodes since that call
	recentHere   float64
	recentOthers float64
	unreported   float64 // gain below a whole token
}

// Gain notes that this node has allowed µtok, and returns this node's gain since the last call, in
// whole tokens. It needs no lock of the caller's bucket.
func (a *Agent) Gain(now, allowed int64) uint64 {
	limit := &a.policy.Limit
	a.mu.Lock()
	defer a.mu.Unlock()
	f := &a.fixed
	elapsed := float64(max(now-f.at, 0))
	f.at = max(now, f.at)

	weight := math.Exp(-elapsed / float64(shareMemory))
	f.recentHere = f.recentHere*weight + float64(allowed)
	f.recentOthers = f.recentOthers*weight + f.elsewhere

	refilled := elapsed * float64(limit.RateNum) / float64(max(limit.RateDen, 1))
	lacking := max(f.lacking+f.elsewhere-refilled, 0) + float64(allowed)
	f.lacking, f.elsewhere = min(lacking, float64(limit.Capacity)), 0
	if unpaid := lacking - f.lacking; unpaid > 0 && f.recentHere > 0 {
		f.unreported += unpaid * f.recentHere / (f.recentHere + max(f.recentOthers, 0))
	}
	whole := math.Floor(f.unreported / ratelimit.Token)
	f.unreported -= whole * ratelimit.Token
	return uint64(whole)
}
