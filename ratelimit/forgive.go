package ratelimit

import "time"

// forgive handles n µtok of debt below the floor.
//
// While peers are silent, L includes their predicted consumption, so a debt may come from a prediction that is too high.
// If the floor cut that debt off and the whole prediction returned later, the bucket would gain tokens, once for each
// silent peer. Open predictions therefore owe the amount that was cut off, and pay it when they return.
//
// The rest reduces later refunds, see cutOff.
//
// Refill never pays for this debt, so a bucket is out of debt within D/r, whatever its peers have reported.
func (b *Bucket) forgive(n uint64, l *Limit) {
	for i := 0; n > 0 && i < len(b.peers); i++ {
		p := &b.peers[i]
		x := min(n, uint64(p.ph)-p.owed)
		p.owed += x
		n -= x
	}
	b.cutOff(n, l)
}

// returnPrediction adds n µtok that were predicted for a peer between two instants but not consumed. It first pays what
// this prediction and the other open ones owe.
func (b *Bucket) returnPrediction(n, owed uint64, since, until int64, l *Limit) {
	paid := min(n, owed)
	n -= paid
	b.forgive(owed-paid, l)
	for i := 0; n > 0 && i < len(b.peers); i++ {
		p := &b.peers[i]
		x := min(n, p.owed)
		p.owed -= x
		n -= x
	}
	b.returnUnowed(n, since, until, l)
}

// returnUnowed is the rest of returnPrediction, when no prediction owes anything.
func (b *Bucket) returnUnowed(n uint64, since, until int64, l *Limit) {
	before := b.forfeited
	b.add(n, l)
	if b.forfeited > before && until-since >= silence {
		over := b.forfeited - before
		b.predate(over, until-int64(float64(until-since)*float64(over)/float64(n)), until)
	}
}

// silence is longer than the time between two pages of a healthy peer. In a shorter time, forfeited refill cannot be
// distinguished from consumption that is in transit.
const silence = int64(10 * time.Second)

// predate treats n µtok that are forfeited now as forfeited evenly between two instants, as they would have been without
// the prediction. A peer whose mark is in that interval may use only the later part. Otherwise, the end of one peer's
// long silence would pay for the present consumption of the others.
func (b *Bucket) predate(n uint64, since, until int64) {
	b.eachMark(func(m *mark) {
		switch {
		case m.at >= until:
			m.f += n
		case m.at > since:
			m.f += uint64(float64(n) * float64(m.at-since) / float64(until-since))
		}
	})
}
