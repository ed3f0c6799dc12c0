package ratelimit

import "time"

// hidden is consumption that the level does not show, since the level has bounds.
// Few buckets have any.
type hidden struct {
	// above is the consumption that exceeds a lowered capacity, see Resize. Refill that does not fit into the bucket
	// reduces it first.
	above uint64
	// cut is the debt that the floor has cut off, and at the last time that it did. Refunds reduce cut first, because
	// the level never had that amount.
	cut uint64
	at  int64
}

// cutMemory is the minimum time for which cut is kept. A refund and the charge that it corrects may reach a node in
// either order, up to one push apart.
const cutMemory = int64(time.Second)

func (b *Bucket) needHidden() *hidden {
	b.withOthers()
	if b.others.hidden == nil {
		b.others.hidden = new(hidden)
	}
	return b.others.hidden
}

// above returns the consumption that exceeds a lowered capacity.
func (b *Bucket) above() uint64 {
	if b.others == nil || b.others.hidden == nil {
		return 0
	}
	return b.others.hidden.above
}

func (b *Bucket) setAbove(n uint64) {
	if n > 0 || b.above() > 0 {
		b.needHidden().above = n
	}
}

// overflow reduces hidden consumption by n µtok that did not fit into the bucket, and returns the rest.
func (b *Bucket) overflow(n uint64) uint64 {
	x := min(n, b.above())
	if x > 0 {
		b.others.hidden.above -= x
	}
	return n - x
}

// cutOff records n µtok of debt that the floor has cut off and that no prediction will pay.
func (b *Bucket) cutOff(n uint64, l *Limit) {
	if n == 0 {
		return
	}
	h := b.needHidden()
	h.cut = min(h.current(b.last, l)+n, maxForfeited)
	h.at = b.last
}

// current returns cut, or 0 if the refill has repaid that debt since.
func (h *hidden) current(now int64, l *Limit) uint64 {
	if h.at < now-max(cutMemory, int64(l.TimeFor(l.Floor))) {
		return 0
	}
	return h.cut
}

// returned is the amount that a refund of n µtok adds to the bucket. A charge that the floor has cut off was never
// taken, so it is not returned. The level is the same whether the charge or the refund arrives first.
func (b *Bucket) returned(n uint64, l *Limit) uint64 {
	if b.others == nil || b.others.hidden == nil || b.others.hidden.cut == 0 {
		return n
	}
	h := b.others.hidden
	x := min(n, h.current(b.last, l))
	h.cut -= x
	return n - x
}

// Resize applies a changed policy. The old limit applies until now. Consumption stays: a higher capacity adds the
// difference, and a lower one reduces the level, but not below zero. The bucket remembers the consumption that the level
// cannot show; otherwise, lowering and raising a limit would create tokens.
func (b *Bucket) Resize(now int64, old, next *Limit, v *View) {
	b.Advance(now, old, v)
	if next.Span > 0 {
		b.dropPredictions(old)
	}
	b.fit(b.used(old), next, v)
	b.carry = carryFor(b.carry, old, next)
}

// dropPredictions returns what was predicted for the peers, and forgets their rates.
func (b *Bucket) dropPredictions(l *Limit) {
	for _, p := range b.states() {
		b.level = min(b.level+int64(uint64(p.ph)-p.owed), l.Capacity)
	}
	if b.others != nil {
		b.peers = nil
	}
}

// used returns the consumption that has not returned yet.
func (b *Bucket) used(l *Limit) uint64 {
	if l.Span > 0 {
		return b.usedOfWindow()
	}
	return uint64(l.Capacity-b.level) + b.above()
}

// fit sets the level for a limit of which an amount is used.
func (b *Bucket) fit(used uint64, l *Limit, v *View) {
	if l.Span > 0 {
		b.fitWindow(used, l, v)
		return
	}
	if b.others != nil {
		b.window = nil
	}
	left := l.Capacity - int64(min(used, maxForfeited))
	if l.Period > 0 { // what a fixed window has used counts against a lower capacity, too
		b.level = min(b.level, max(left, 0))
	}
	b.level = max(min(max(b.level, left), l.Capacity), -l.floor(v))
	b.setAbove(used - min(used, uint64(l.Capacity-b.level)))
}
