package rights

import (
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// Under a refilling limit, each node has a token bucket with its part of the capacity and of the
// refill, and can get tokens from the others. The invariant is that the tokens in all buckets,
// plus those on their way between nodes, never exceed the capacity of the limit.
//
// Suppose that A and B each have a part of 200, and B gives 100 tokens to A. While the answer is
// delayed, both buckets could refill to 200, and the limit of 400 would then admit a burst of 500.
// So A reserves room for 100 tokens before it asks, and its refill stops at 100. A frees the room
// when the answer arrives, or when it gives up. Tokens that arrive later are lost, which is safe.
//
// B stores its new level before it answers. If it crashed after the answer and started again with
// 200, the 100 tokens would exist twice.

// Bucket has the rights of one node to a refilling limit: a token bucket with the node's part of
// the capacity and of the refill.
type Bucket struct {
	tokens   ratelimit.Bucket
	limit    ratelimit.Limit // this node's part, without the reserved room
	capacity int64           // of this node's part
	reserved int64

	shortfall  int64  // see Shares.Shortfall
	releasedIn uint64 // number of that division
}

// NewBucket returns a bucket with a level. l is from [Shares.Limit].
func NewBucket(now, level int64, l ratelimit.Limit) Bucket {
	return Bucket{tokens: ratelimit.Restore(now, 0, &l, nil, ratelimit.Checkpoint{Level: level}), limit: l, capacity: l.Capacity}
}

// SetLimit applies another part, or a changed limit. A larger one adds no tokens.
func (b *Bucket) SetLimit(now int64, l ratelimit.Limit) {
	b.capacity = l.Capacity
	b.relimit(now, l)
}

// release is SetLimit for a change of the roster. If the bucket loses capacity, release records
// its shortfall: the tokens that were missing in the lost capacity, plus any debt.
//
// The roster lists the nodes that share the limit, and division numbers its change. The nodes that
// gain the capacity start it full, minus the shortfall, so they gain no more than this bucket
// drops. If a part of 200 with 170 tokens shrinks to 150, the bucket loses a capacity of 50 but
// drops only 20 tokens, so the shortfall is 30. With a debt of 10, it drops nothing and keeps the
// debt, and the shortfall is 60.
func (b *Bucket) release(now int64, l ratelimit.Limit, division uint64) {
	lost, before := b.capacity-l.Capacity, max(b.Left(now), 0)
	b.SetLimit(now, l)
	if lost > 0 {
		after := b.Left(now)
		b.shortfall, b.releasedIn = lost-(before-max(after, 0))+max(-after, 0), division
	}
}

func (b *Bucket) relimit(now int64, l ratelimit.Limit) {
	l.Capacity = max(b.capacity-b.reserved, 0)
	b.tokens.Relimit(now, &b.limit, &l, nil)
	b.limit = l
}

// Left returns the tokens that this node may spend; negative in debt.
func (b *Bucket) Left(now int64) int64 { return b.tokens.Level(now, &b.limit, nil) }

// Capacity returns the size of this node's part.
func (b *Bucket) Capacity() int64 { return b.capacity }

// TimeToFill returns the time in which the part fills.
func (b *Bucket) TimeToFill() time.Duration { return b.limit.TimeFor(b.capacity) }

// Take spends n tokens if this node has them.
func (b *Bucket) Take(now, n int64) bool { return b.tokens.Admit(now, &b.limit, nil, n) }

// Charge spends n tokens that were used already, into debt if necessary.
func (b *Bucket) Charge(now, n int64) { b.tokens.Charge(now, &b.limit, nil, n) }

// Room returns how many tokens Return can add.
func (b *Bucket) Room(now int64) int64 { return b.limit.Capacity - b.Left(now) }

// Return gives back n tokens that were not used. What does not fit is lost.
func (b *Bucket) Return(now, n int64) {
	if room := b.Room(now); room > 0 {
		b.tokens.Refund(now, &b.limit, nil, min(n, room))
	}
}

// Reserve reserves room for up to n tokens of other nodes and returns its size.
func (b *Bucket) Reserve(now, n int64) (room int64) {
	room = max(min(n, b.limit.Capacity-max(b.Left(now), 0)), 0)
	b.reserved += room
	b.relimit(now, b.limit)
	return room
}

// HasReservedRoom reports whether tokens of other nodes may be on their way to the bucket.
func (b *Bucket) HasReservedRoom() bool { return b.reserved > 0 }

// Receive frees reserved room, and spends need tokens. got tokens have arrived from other nodes,
// and the bucket supplies the remainder. Receive returns false, and spends nothing, if both
// together are too few. Tokens that have arrived and are not spent fill the room.
func (b *Bucket) Receive(now, room, got, need int64) bool {
	b.reserved -= room
	b.relimit(now, b.limit)
	enough := b.Left(now)+got >= need
	if enough {
		if need > got {
			return b.Take(now, need-got)
		}
		got -= need
	}
	b.Return(now, min(got, room))
	return enough
}

// Give takes tokens for another node that needs some and wishes for more. The new level must be on
// disk before the answer leaves.
func (b *Bucket) Give(now, need, wish int64) int64 {
	n := portion(b.Left(now), need, wish)
	b.Take(now, n)
	return n
}

// portion returns what a node gives: as much as the other one needs, and up to half of the rest.
func portion(left, need, wish int64) int64 {
	left = max(left, 0)
	need = max(need, 0)
	wish = max(wish, 0)
	n := min(left, need)
	return n + min(wish, (left-n)/2)
}
