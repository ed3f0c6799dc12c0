package ratelimit

import "math"

// Unseen estimates the consumption of this agent that peers have not reported yet, in µtok. It is the most by which the
// bucket could be overdrawn:
//
//	Σ_j min(λ_j·a_j, C + r·a_j),
//
// a_j is the time since the last page of peer j, and λ_j its recent rate. No node admits more than C + r·a in the time
// a. To include consumption in transit, pass an instant that is later by the delay of a page.
func (b *Bucket) Unseen(now int64, l *Limit, v *View) int64 {
	var sum float64
	peers := b.states()
	for i := range peers {
		p := &peers[i]
		if v.left(p.slot) {
			continue
		}
		age := float64(max(now-max(p.at, v.heard(p.slot)), 0))
		sum += min(p.lambda()*age, float64(l.Capacity)+l.rate()*age)
	}
	return int64(min(math.Ceil(sum), maxDelta))
}
