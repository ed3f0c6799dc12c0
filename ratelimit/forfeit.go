package ratelimit

// maxForfeited is the value at which F is shifted down. One step adds at most this amount.
const maxForfeited = 1 << 62

// forfeit counts n µtok that did not fit into the bucket.
func (b *Bucket) forfeit(n uint64) {
	b.withOthers()
	b.forfeited += min(n, maxForfeited)
	if b.forfeited > maxForfeited {
		b.shiftForfeited()
	}
}

// useForfeited pays for n µtok of a peer's late consumption with what was forfeited since its mark, and returns the
// amount paid:
//
//	x = min(n, F − m),  F −= x
//
// All peers share F, so each forfeited token pays only once.
func (b *Bucket) useForfeited(m mark, n int64) int64 {
	if b.others == nil || b.forfeited <= m.f {
		return 0
	}
	x := min(uint64(n), b.forfeited-m.f)
	b.forfeited -= x
	return int64(x)
}

// shiftForfeited lowers F and all marks, so that F cannot overflow. It first raises marks that are far below F: no peer
// consumes that much between two pages.
func (b *Bucket) shiftForfeited() {
	lowest := b.forfeited - maxForfeited/2
	cut := b.forfeited
	b.eachMark(func(m *mark) {
		m.f = max(m.f, lowest)
		cut = min(cut, m.f)
	})
	b.eachMark(func(m *mark) { m.f -= cut })
	b.forfeited -= cut
}

func (b *Bucket) eachMark(f func(*mark)) {
	f(&b.base)
	f(&b.old)
	for i := range b.peers {
		f(&b.peers[i].mark)
	}
}
