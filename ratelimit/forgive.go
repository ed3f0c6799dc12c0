package ratelimit

import "time"

// forgive lets the floor cut n µtok of debt off, as far as nobody is going to pay
// for it.
//
// While other peers are silent, L is what is known less what is predicted of
// them, and a debt can be a prediction that was too high. Cutting it off at −D
// and then adding the whole prediction back, when the peer turns out to have
// consumed less, would make tokens out of nothing: once for each of many peers
// that are heard again one after the other. So open predictions owe what was cut
// off, and what is taken back of them pays for it first.
//
// What no prediction owes is left to refunds, see cutOff.
//
// Refill never pays, so a bucket leaves −D within D/r, whatever was said about its
// peers.
func (b *Bucket) forgive(n uint64, l *Limit) {
	for i := 0; n > 0 && i < len(b.peers); i++ {
		p := &b.peers[i]
		x := min(n, uint64(p.ph)-p.owed)
		p.owed += x
		n -= x
	}
	b.cutOff(n, l)
}

// giveBack adds n µtok that were predicted of a peer since an instant and not consumed,
// less what it owed, and less what the predictions about the others do.
func (b *Bucket) giveBack(n, owed uint64, since, until int64, l *Limit) {
	paid := min(n, owed)
	n -= paid
	b.forgive(owed-paid, l)
	for i := 0; n > 0 && i < len(b.peers); i++ {
		p := &b.peers[i]
		x := min(n, p.owed)
		p.owed -= x
		n -= x
	}
	before := b.forfeited
	b.add(n, l)
	if b.forfeited > before && until-since >= silence {
		over := b.forfeited - before
		b.predate(over, until-int64(float64(until-since)*float64(over)/float64(n)), until)
	}
}

// silence is longer than peers are not heard while all is well. In less nobody can tell
// what was thrown away from what others are about to report.
const silence = int64(10 * time.Second)

// predate dates n µtok that are forfeited now back to when they would have been, had nothing been predicted: evenly
// between two instants, of which the first is when the bucket would have been full. A peer that was heard within them
// may claim only what came after, or the end of a long silence of one peer would pay for what others consume now.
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
