package ratelimit

import (
	"math"
	"time"
)

const (
	// HoldMax is how long the share of a silent peer is held in full.
	HoldMax = 5 * time.Minute
	// HoldHalf is the half-life of the held share after that.
	HoldHalf = time.Minute

	holdHalvings = 30 // less than a billionth is left then, which counts as nothing

	minAverage = 3 * time.Second
	maxAverage = time.Hour
	minGap     = time.Millisecond

	// maxPredicted bounds the predicted consumption of one peer. A generation of its row ends at this amount.
	maxPredicted = 1 << 62
)

// lambda is the rate at which the peer is expected to consume, µtok per ns.
func (p *peerState) lambda() float64 {
	if p.w <= 0 {
		return 0
	}
	return p.s / p.w
}

// learn updates λ with an observation: the peer consumed grown µtok in gap ns. The average is weighted by time, not by
// messages; otherwise, an idle flush interval would count as much as an idle hour:
//
//	τ = clamp(0.1·C/r, 3 s, 1 h),  e = exp(−gap/τ)
//	s = s·e + (1−e)·Δ/gap,  w = w·e + (1−e),  λ = s/w
//
// A correct peer consumes at most a full bucket, its debt and the refill. A larger row is limited to that, so that it
// cannot block the refill for many τ.
//
// Two gaps without consumption have the effect of one. A row counts for at least minGap, because the second row of a
// page has no gap.
func (p *peerState) learn(gap, grown int64, l *Limit) {
	if grown > 0 {
		gap = max(gap, int64(minGap))
	}
	if gap <= 0 {
		return
	}
	g, tau := float64(gap), l.averagingTime()
	keep := math.Exp(-g / tau)
	fresh := 1 - keep
	most := float64(l.Capacity+l.Floor) + l.rate()*g
	p.s = p.s*keep + fresh*min(float64(grown), most)/g
	p.w = p.w*keep + fresh
}

// averagingTime is τ in ns.
func (l *Limit) averagingTime() float64 {
	return float64(min(max(l.TimeToFill()/10, minAverage), maxAverage))
}

// learnSilence is learn without consumption. It runs for every peer of a bucket after each of its pages, so it must be cheap.
func (p *peerState) learnSilence(gap int64, tau float64) {
	keep := math.Exp(-float64(gap) / tau)
	p.s *= keep
	p.w = p.w*keep + (1 - keep)
}

// takeBack resets the prediction. It returns the whole µtok by which the prediction has lowered the level, and the part
// that it owes.
func (p *peerState) takeBack() (predicted, owed uint64) {
	predicted, owed = uint64(p.ph), p.owed
	p.ph, p.owed = 0, 0
	return predicted, owed
}

// heldShare returns the fraction of λ that is predicted for the peer at t, and until when. It is 0 before the last page
// and after the release, 1 during HoldMax of silence, and then halves every HoldHalf.
func (p *peerState) heldShare(t int64, l *Limit, v *View) (part float64, until int64) {
	if t < p.at {
		return 0, p.at
	}
	if until, nothing := l.unpredicted(p.at, t); nothing {
		return 0, until
	}
	released := v.released(p.slot)
	silent := t - p.at
	switch {
	case t >= released || p.s == 0:
		return 0, math.MaxInt64
	case l.HoldForever:
		return 1, released
	case silent < int64(HoldMax):
		return 1, min(released, p.at+int64(HoldMax))
	}
	halvings := 1 + (silent-int64(HoldMax))/int64(HoldHalf)
	if halvings > holdHalvings {
		return 0, math.MaxInt64
	}
	return math.Ldexp(1, -int(halvings)), min(released, p.at+int64(HoldMax)+halvings*int64(HoldHalf))
}

// setPredictedRates sets the predicted rate of each peer from t until end. No rate changes and no mark is due before
// end. The caller multiplies the rates by share, so that
//
//	Σλ ≤ r·(1 − 1/(2N)),
//
// which leaves this node half of an equal share of the refill and keeps the net rate positive.
func (b *Bucket) setPredictedRates(t, now int64, l *Limit, v *View) (end int64, share float64) {
	end = now
	if b.base.at > t {
		end = min(end, b.base.at)
	}
	if b.old.at > t {
		end = min(end, b.old.at)
	}
	var total float64
	for i := range b.peers {
		p := &b.peers[i]
		part, until := p.heldShare(t, l, v)
		p.rate = 0
		if part > 0 {
			p.rate = part * p.lambda()
		}
		total += p.rate
		end = min(end, until)
	}
	if most := l.rate() * (1 - 1/(2*float64(v.members()))); total > most {
		return end, most / total
	}
	return end, 1
}

// predict adds scaled ns of predicted consumption to each peer, and returns the whole µtok by which the level must fall.
// The peers keep the fractions, so that the result does not depend on the number of calls.
func (b *Bucket) predict(scaled float64) (taken uint64) {
	for i := range b.peers {
		p := &b.peers[i]
		if p.rate == 0 {
			continue
		}
		before := uint64(p.ph)
		p.ph = min(p.ph+p.rate*scaled, maxPredicted)
		taken += uint64(p.ph) - before
	}
	return taken
}

// connectedSilence is the longest time between two pages of a connected peer. Idle peers send one each second.
const connectedSilence = 3 * time.Second

// netRates returns the refill rate minus the predictions for all peers, and minus that of the silent ones only, in µtok per ns.
func (b *Bucket) netRates(l *Limit, v *View) (all, silent float64) {
	_, share := b.setPredictedRates(b.last, b.last, l, v)
	var total, ofSilent float64
	for _, p := range b.states() {
		total += p.rate
		if b.last-p.at > int64(connectedSilence) {
			ofSilent += p.rate
		}
	}
	return l.rate() - share*total, l.rate() - share*ofSilent
}

// Unseen estimates the consumption of this agent that peers have not reported yet, in µtok. It is the most by which the
// bucket could be overdrawn:
//
//	Σ_j min(λ_j·a_j, C + r·a_j),
//
// a_j is the time since the last page of peer j, and λ_j its recent rate. No node admits more than C + r·a in the time
// a. To include consumption in transit, pass an instant that is later by the delay of a page.
func (b *Bucket) Unseen(now int64, l *Limit, v *View) int64 {
	if l.Span > 0 {
		return b.unseenInWindow(now, l, v)
	}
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
