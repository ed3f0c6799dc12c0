package ratelimit

// maxDelta is the largest change in one row. A generation of a row ends at this amount.
const maxDelta = 1 << 62

// Observe applies a row of the peer in a slot. delta (Δ) is its new consumption less its new refunds, in µtok. The
// caller sets Peer.Heard after all rows of the page.
//
// The level contains the predicted consumption ph already. The part that was not consumed returns. Consumption beyond
// the prediction first uses the refill that was forfeited meanwhile:
//
//	Δ ≤ ph:  L = min(C, L + ph − Δ), less what is owed; what does not fit is forfeited
//	Δ > ph:  x = useForfeited(Δ − ph),  L = max(−D, L − (Δ − ph − x)); open predictions owe the rest
//	m = F,  ph = 0
//
// In the other order, predicted consumption would be paid twice: from the level and from the forfeited refill. The
// bounds of L limit the effect of a row to C + D. Δ itself must not be limited to that: after an hour of silence, Δ, ph
// and x are many times C, and only their difference matters.
//
// keepUp may then reduce a debt.
//
// A net refund counts as no consumption and returns tokens. A second row of a peer at the same instant is charged in
// full, because the first one has used the prediction and the forfeited refill.
func (b *Bucket) Observe(now int64, l *Limit, v *View, peer int, delta int64) {
	if l.Span > 0 {
		b.observeWindow(now, l, v, delta)
		return
	}
	b.advanceWithPeers(now, l, v)
	p := b.peer(peer, l, v)
	consumed := min(max(delta, 0), maxDelta)
	gap := b.last - p.at
	p.learn(gap, consumed, l)
	predicted, owed := p.takeBack()
	if news := consumed - int64(predicted); news > 0 {
		news -= b.useForfeited(p.mark, news)
		taken := b.takeOnCredit(news, l, v)
		b.forgive(owed+uint64(news-taken), l)
	} else {
		b.returnPrediction(uint64(-news), owed, p.at, b.last, l)
	}
	if delta < 0 {
		b.add(min(b.returned(uint64(-max(delta, -maxDelta)), l), uint64(l.Capacity+l.floor(v))), l)
	}
	p.mark = mark{at: b.last, f: b.forfeited}
	b.keepUp(gap, consumed, l, v)
}

// peer returns the state of a slot, and creates it for the first row.
//
// The new state is what the complete pages so far would have produced.
func (b *Bucket) peer(slot int, l *Limit, v *View) *peerState {
	b.withOthers()
	for i := range b.peers {
		if b.peers[i].slot == slot {
			return &b.peers[i]
		}
	}
	p := peerState{slot: slot}
	heard := v.heard(slot)
	if heard == never {
		// Its row may contain any consumption since the process began.
		heard = min(b.born, 0)
	}
	p.mark = mark{at: heard, f: b.old.f}
	if heard >= b.base.at {
		p.f = b.base.f
	}
	if heard > b.born {
		p.learn(heard-b.born, 0, l)
	}
	b.peers = append(b.peers, p)
	return &b.peers[len(b.peers)-1]
}
