package ratelimit

import "math"

// Bucket is one node's view of one agent's token bucket.
//
// The level L is between −D and C. It rises with the refill. It falls with what this node admits, with what peers
// report, and with the predicted consumption of silent peers. Refill that does not fit into the bucket counts as
// forfeited (F). Consumption that arrives late uses F first, because it happened while that refill was lost. A peer may
// use only what was added to F since its last page; its mark records the value of F at that time.
//
// Without peers, the level is C + S − W − F, with the refill S = floor(r·t) and the consumption W. That is exactly a
// standard token bucket, however often it is read.
//
// An instant before the last one counts as the last one.
//
// A Bucket in use must not be copied: the copy would share the state about other nodes.
type Bucket struct {
	level int64  // L in whole µtok, after predictions
	last  int64  // the time of L
	carry uint64 // fraction of a µtok that has been refilled, in 1/RateDen; of a fixed window, ns since its beginning
	born  int64  // since when a page without a row for this agent means no consumption

	// The state for clusters is allocated on first use: a million buckets of a single node must fit into its memory.
	*others
}

// others is the state that a bucket needs only if other nodes serve its agent, too, or if it is a
// sliding window.
type others struct {
	forfeited uint64 // F; only differences matter

	// Shared marks of the peers that never sent a row for this agent, so that a bucket does not grow with the cluster.
	// base has the time of the oldest last page among the peers whose share is held; old includes the released peers.
	// Live peers therefore cannot use what was forfeited since another peer failed, and that peer can still use it if it
	// was only cut off.
	base, old mark

	peers []peerState // of the peers that sent a row, in the order of arrival

	hidden *hidden    // nil for most
	window *windowLog // of a sliding window that is not full
}

// mark is an instant and the value F had then.
type mark struct {
	at int64
	f  uint64
}

// peerState is the state of a bucket about one peer.
type peerState struct {
	mark         // at: the time of its last row for this agent, or of its last complete page
	slot int     // index in View.Peers
	s, w float64 // sum and weight of the average λ = s/w, µtok per ns
	ph   float64 // predicted since at; L has been lowered by its whole µtok
	owed uint64  // the part of ph that pays for debt below the floor, see forgive
	rate float64 // at which ph grows, before scaling; set by setPredictedRates
}

// NewBucket returns the bucket of an unknown agent.
//
// The bucket is full, and has forfeited its refill since the last pages of the peers. The first row after a partition
// must find that credit, whether or not the agent had a bucket here.
func NewBucket(now int64, l *Limit, v *View) Bucket {
	since := now
	if v != nil {
		for _, p := range v.Peers {
			if !p.left() {
				since = min(since, p.Heard.Load())
			}
		}
	}
	b := Bucket{level: l.Capacity, last: since, born: now}
	if since < now {
		b.others = newOthers(mark{at: since})
	}
	b.Advance(now, l, v)
	return b
}

// Level advances and returns L in µtok; it is negative in debt.
func (b *Bucket) Level(now int64, l *Limit, v *View) int64 {
	b.Advance(now, l, v)
	return b.level
}

// Admit advances and takes n µtok if the level has them. A denial only advances the bucket.
func (b *Bucket) Admit(now int64, l *Limit, v *View, n int64) bool {
	b.Advance(now, l, v)
	if n < 0 || n > b.level {
		return false
	}
	if l.Span > 0 {
		b.takeFromWindow(n, l)
		return true
	}
	b.level -= n
	return true
}

// Charge takes n µtok that were used already, as debt down to the floor −D if necessary, and returns the amount taken.
func (b *Bucket) Charge(now int64, l *Limit, v *View, n int64) (charged int64) {
	b.Advance(now, l, v)
	charged = b.takeOnCredit(max(n, 0), l, v)
	if l.Span > 0 { // the level follows from the log
		b.level += charged
		b.takeFromWindow(charged, l)
	}
	b.cutOff(uint64(max(n, 0)-charged), l)
	return charged
}

// Refund returns n µtok: L = min(C, L+n). It first subtracts what the floor has cut off, see returned.
func (b *Bucket) Refund(now int64, l *Limit, v *View, n int64) {
	b.RefundTakenAt(now, l, v, n, math.MaxInt64)
}

// Relimit applies a limit that adaptive refill changes continuously. The old limit applies until now. A lower capacity
// reduces the level; a higher one adds no tokens. See Resize for changes of a policy.
func (b *Bucket) Relimit(now int64, old, next *Limit, v *View) {
	b.Advance(now, old, v)
	b.level = max(min(b.level, next.Capacity), -next.floor(v))
	b.carry = rescale(b.carry, old.RateDen, next.RateDen)
}

// Reset fills the bucket and discards all observations and predictions.
func (b *Bucket) Reset(now int64, l *Limit) {
	now = max(now, b.last)
	var carry uint64
	if l.Period > 0 { // a fixed window keeps its end
		_, carry = l.refill(now-b.last, b.carry)
	}
	*b = Bucket{level: l.Capacity, last: now, carry: carry, born: now, others: b.others}
	if o := b.others; o != nil {
		*o = others{base: mark{at: now}, old: mark{at: now}, peers: o.peers[:0]}
	}
}

// ResetAsOf is Reset for a reset that was made at an earlier instant. The bucket has been full since
// then, so the refill that it has forfeited can pay for what peers report late of that time.
func (b *Bucket) ResetAsOf(now, madeAt int64, l *Limit) {
	b.Reset(now, l)
	if madeAt >= b.last {
		return
	}
	if l.Period > 0 {
		b.carry = uint64((int64(b.carry) + l.Period - (b.last-madeAt)%l.Period) % l.Period)
	}
	b.last, b.born = madeAt, madeAt
	if b.others != nil {
		b.base.at, b.old.at = madeAt, madeAt
	}
}

func newOthers(m mark) *others { return &others{base: m, old: m} }

// withOthers allocates the state about peers. No peer can use what the bucket has forfeited while the node was alone.
func (b *Bucket) withOthers() {
	if b.others == nil {
		b.others = newOthers(mark{at: b.born})
	}
}

// states returns the state of each peer that sent a row.
func (b *Bucket) states() []peerState {
	if b.others == nil {
		return nil
	}
	return b.peers
}

// Prefetch reads the state about peers, so that it is in the processor's caches. The result has no meaning.
func (b *Bucket) Prefetch() (sum uint64) {
	for i, peers := 0, b.states(); i < len(peers); i++ {
		sum += b.forfeited + peers[i].f + peers[i].owed
	}
	return sum
}

// room is the amount that fits into the bucket.
func (b *Bucket) room(l *Limit) uint64 { return uint64(max(l.Capacity-b.level, 0)) }

// add raises the level, and forfeits the excess.
func (b *Bucket) add(n uint64, l *Limit) {
	if room := b.room(l); n > room {
		b.forfeit(b.overflow(n - room))
		n = room
	}
	b.level += int64(n)
}
