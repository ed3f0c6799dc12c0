package ratelimit

import (
	"math"
	"slices"
)

// Advance updates the bucket to now. It applies the refill, the predicted consumption, and the complete pages of peers
// that had no row for this agent.
//
// Advancing in two steps gives the result of one step: exactly without peers, and up to rounding with one peer. With
// several peers, the prediction for one depends on what was known about the others, so results may differ by a part of
// the refill during a silence. The refill itself is exact (see Limit.refill), because a full bucket keeps its fraction
// of a µtok. Within a span between two events, all rates are constant and the net rate is not negative, so a bucket that
// becomes full stays full.
func (b *Bucket) Advance(now int64, l *Limit, v *View) {
	if now < b.last {
		return
	}
	if l.Span > 0 {
		b.advanceWindow(now, l)
		return
	}
	added, carry := l.refill(now-b.last, b.carry)
	room := b.room(l)
	// Fast path for a single node, and for an agent that only this node serves. No peer can use what a single node
	// forfeits, and the marks need no update while nothing is forfeited.
	if len(b.states()) == 0 && (v.alone() || added <= room) {
		if added > room {
			b.overflow(added - room)
			added = room
		}
		b.level += int64(added)
		b.last, b.carry = now, carry
		return
	}
	b.advanceWithPeers(now, l, v)
}

// advanceWithPeers is Advance without the fast path. Callers that change F or read a mark need it, because it sets all
// marks that are due.
func (b *Bucket) advanceWithPeers(now int64, l *Limit, v *View) {
	if now < b.last || l.Span > 0 || v.alone() && len(b.states()) == 0 {
		b.Advance(now, l, v)
		return
	}
	b.withOthers()
	b.applySilence(now, l, v)
	if len(b.peers) >= manyPeers && b.last < now {
		b.advanceInOnePass(now, l, v)
	}
	for b.last < now {
		end, share := b.setPredictedRates(b.last, now, l, v)
		b.advanceSpan(end, share, l)
	}
}

// applySilence applies the complete pages that had no row for this agent: the peer consumed nothing up to the time of
// the page. Its predicted consumption returns to the bucket and its average rate decays. advanceSpan sets its mark when
// it reaches that time.
//
// Only the last page is known, but one observation over the whole gap equals many, because s and w decay by the product
// of the factors. Nothing is predicted for the time before the page. Otherwise, an idle bucket would accumulate hours of
// predictions, and their return would count as forfeited refill that other peers could use.
func (b *Bucket) applySilence(now int64, l *Limit, v *View) {
	var tau float64
	var owing bool
	for i := range b.peers {
		p := &b.peers[i]
		h := v.heard(p.slot)
		if h <= p.at || h > now {
			continue
		}
		if tau == 0 {
			tau, owing = l.averagingTime(), slices.ContainsFunc(b.peers, func(p peerState) bool { return p.owed > 0 })
		}
		p.learnSilence(h-p.at, tau)
		if predicted, owed := p.takeBack(); owing {
			b.returnPrediction(predicted, owed, p.at, h, l)
		} else { // without its loops over all peers
			b.returnUnowed(predicted, p.at, h, l)
		}
		b.moveMark(&p.mark, h)
	}
	if len(b.peers) >= v.members()+manyPeers { // former members must not slow the bucket down
		b.peers = slices.DeleteFunc(b.peers, func(p peerState) bool { return v.left(p.slot) && p.ph < 1 })
	}
	held, all := v.oldest(now)
	if held > b.base.at {
		b.moveMark(&b.base, held)
	}
	if all > b.old.at {
		b.moveMark(&b.old, all)
	}
}

// moveMark sets the time of a mark. If the bucket has not reached that time, advanceSpan sets the value later.
func (b *Bucket) moveMark(m *mark, at int64) {
	m.at = at
	if at <= b.last {
		m.f = b.forfeited
	}
}

// advanceSpan advances to the end of a span with constant rates, L += refill − predictions, and sets the marks that are
// due then.
func (b *Bucket) advanceSpan(end int64, share float64, l *Limit) {
	b.refillLess(end, b.predict(share*float64(end-b.last)), l)
	if b.base.at == end {
		b.base.f = b.forfeited
	}
	if b.old.at == end {
		b.old.f = b.forfeited
	}
	for i := range b.peers {
		if p := &b.peers[i]; p.at == end {
			p.f = b.forfeited
		}
	}
}

// manyPeers is the number of peers from which it matters that the spans between their marks each loop over all of them.
const manyPeers = 3

// dueMark is a mark that the bucket reaches while it advances. The prediction for a peer begins at its mark.
type dueMark struct {
	at   int64
	peer int // index in Bucket.peers, or one of the following
}

const (
	baseMark = -1 - iota
	oldMark
)

// advanceInOnePass has the result of the spans up to now, apart from rounding. It keeps the sum of the predicted rates, and gives each
// peer its part at the end. It does nothing if the share of a peer changes before now.
func (b *Bucket) advanceInOnePass(now int64, l *Limit, v *View) {
	var space [16]dueMark
	due, total, ok := b.dueMarks(space[:0], now, l, v)
	if !ok {
		return
	}
	most := l.rate() * (1 - 1/(2*float64(v.members())))
	var scaled, predicted float64 // since the beginning: time, scaled by the share, and predicted consumption
	var taken uint64
	scale := func(end int64) {
		dt := float64(end - b.last)
		if total > most {
			dt *= most / total
		}
		scaled, predicted = scaled+dt, predicted+total*dt
	}
	var before, after uint64 // whole µtok of the predictions, which is what the level must lose
	for i := range b.peers {
		before += uint64(b.peers[i].ph)
	}
	for _, m := range due {
		scale(m.at)
		b.refillLess(m.at, uint64(predicted)-taken, l)
		taken = uint64(predicted)
		switch m.peer {
		case baseMark:
			b.base.f = b.forfeited
		case oldMark:
			b.old.f = b.forfeited
		default:
			p := &b.peers[m.peer]
			p.f = b.forfeited
			p.ph = p.ph - p.rate*scaled
			total = total + p.rate // the end adds the whole time
		}
	}
	scale(now)
	for i := range b.peers {
		p := &b.peers[i]
		p.ph = max(p.ph+p.rate*scaled, float64(p.owed))
		after += uint64(p.ph)
	}
	before += taken
	b.refillLess(now, after-min(after, before), l)
	b.add(before-min(after, before), l)
}

// dueMarks sets the predicted rate of each peer, and appends the marks up to now in their order. total is the sum of the rates that
// apply from the beginning.
func (b *Bucket) dueMarks(due []dueMark, now int64, l *Limit, v *View) (_ []dueMark, total float64, ok bool) {
	const exact = 1 << 50 // the rounding of floats up to this stays below a µtok
	add := func(at int64, peer int) {
		i := len(due)
		for due = append(due, dueMark{}); i > 0 && due[i-1].at > at; i-- {
			due[i] = due[i-1]
		}
		due[i] = dueMark{at, peer}
	}
	for i := range b.peers {
		p := &b.peers[i]
		part, until := p.heldShare(max(p.at, b.last), l, v)
		p.rate = part * p.lambda()
		switch {
		case until < now || p.ph+p.rate*float64(now-b.last) > exact:
			return nil, 0, false
		case p.at > b.last:
			add(p.at, i)
		default:
			total += p.rate
		}
	}
	if b.base.at > b.last {
		add(b.base.at, baseMark)
	}
	if b.old.at > b.last {
		add(b.old.at, oldMark)
	}
	return due, total, true
}

// refillLess advances to end: L += refill − taken.
func (b *Bucket) refillLess(end int64, taken uint64, l *Limit) {
	added, carry := l.refill(end-b.last, b.carry)
	b.last, b.carry = end, carry
	switch {
	case added == math.MaxUint64: // a thousand times the largest capacity
		b.add(added, l)
	case added >= taken:
		b.add(added-taken, l)
	default: // within a fixed window, or by rounding: less than a µtok per peer
		b.level = max(b.level-int64(taken-added), min(b.level, -l.Floor))
	}
}
