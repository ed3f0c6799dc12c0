package ratelimit

const (
	// keepUpEvery is the longest gap between two rows for which a peer's consumption shows that its bucket has tokens.
	keepUpEvery = int64(minAverage / 2)
	// keepUpPart divides a node's equal share of the refill; keepUp reduces a debt at that rate.
	keepUpPart = 16
)

// keepUp reduces the debt of a bucket whose peers consume the whole refill.
//
// The levels of two nodes differ because of consumption in transit, the floor, restarts and clocks. A full bucket makes
// them equal again, but a bucket under overload is never full. The node that is ahead by one token then takes the whole
// refill, and its rows keep the other nodes in debt for ever.
//
// If peers consume more than r·(1 − 1/(2N)) while this bucket is in debt, the debt is such a difference, because a peer
// with the same debt would admit nothing. A small part of their consumption,
//
//	min(Δ, r·gap) / (16·N),
//
// is therefore not charged, until the debt is gone or this node has half of its equal share, 1/(2N). The peers then
// receive its rows and leave it that share. If the debt is real, the node admits at most r/(16·N) too much, for the few
// seconds until the averages have decayed.
func (b *Bucket) keepUp(gap, consumed int64, l *Limit, v *View) {
	if b.level >= 0 || gap <= 0 || gap > keepUpEvery {
		return
	}
	var total float64
	for i := range b.peers {
		if p := &b.peers[i]; b.last-p.at <= keepUpEvery {
			total += p.lambda()
		}
	}
	n := float64(v.members())
	if total < l.rate()*(1-1/(2*n)) {
		return
	}
	eased := min(float64(consumed), l.rate()*float64(gap)) / (keepUpPart * n)
	b.level = min(0, b.level+int64(eased))
}
