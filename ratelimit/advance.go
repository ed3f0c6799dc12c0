package ratelimit

import "math"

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
	if now < b.last || v.alone() && len(b.states()) == 0 {
		b.Advance(now, l, v)
		return
	}
	b.withOthers()
	b.applySilence(now, l, v)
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
	for i := range b.peers {
		p := &b.peers[i]
		h := v.heard(p.slot)
		if h <= p.at || h > now {
			continue
		}
		p.learn(h-p.at, 0, l)
		predicted, owed := p.takeBack()
		b.returnPrediction(predicted, owed, p.at, h, l)
		b.moveMark(&p.mark, h)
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
	dt := end - b.last
	added, carry := l.refill(dt, b.carry)
	taken := b.predict(share * float64(dt))
	b.last, b.carry = end, carry

	switch {
	case added == math.MaxUint64: // a thousand times the largest capacity
		b.add(added, l)
	case added >= taken:
		b.add(added-taken, l)
	default: // within a fixed window, or by rounding: less than a µtok per peer
		b.level = max(b.level-int64(taken-added), -l.Floor)
	}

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
