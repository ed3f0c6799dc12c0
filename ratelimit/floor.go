package ratelimit

import "time"

// longestTransit is the time for which a connected peer may admit calls before its row arrives.
const longestTransit = int64(250 * time.Millisecond)

// FloorAmong returns the largest debt of a bucket in a cluster with so many members.
//
// Each peer can admit a full bucket, and the tokens of a transit time, before it hears of the
// others. A default floor includes that excess. If the floor forgave a part, each burst would gain
// that part again.
func (l *Limit) FloorAmong(members int) int64 {
	if !l.DefaultFloor || members < 2 {
		return l.Floor
	}
	peers := int64(members - 1)
	refill, _ := l.refill(longestTransit, 0)
	perPeer := l.Capacity + int64(min(refill, maxMicro))/Token*Token
	return max(l.Floor, peers*min(perPeer, maxMicro/peers))
}

// floor is FloorAmong for the members of a view.
func (l *Limit) floor(v *View) int64 {
	if v.alone() {
		return l.Floor
	}
	return l.FloorAmong(v.Members)
}

// takeOnCredit lowers the level by up to n µtok, down to the floor, and returns the amount taken.
func (b *Bucket) takeOnCredit(n int64, l *Limit, v *View) int64 {
	if n > b.level+l.Floor {
		n = min(n, max(b.level+l.floor(v), 0))
	}
	b.level -= n
	return n
}
