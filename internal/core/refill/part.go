package refill

import (
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// The bucket of a pool holds the work of the allowed queue delay, so that a burst cannot queue for
// longer at the downstream. Each node has a part of that bucket. Suppose that three nodes share a
// pool of 900 tokens a second with a delay of 100 ms. The whole bucket has about 90 tokens, and
// each part about 30.
//
// A burst of 40 at one node fits the pool, but not that node's part. While all members answer, the
// node fetches the remainder from them (see transfer.go), and the part is called linked. While a
// member does not answer, the node must absorb its bursts alone, and uses a bucket that is up to
// √3 times as deep, or about 50 tokens.
//
// The invariant is that a linked part uses only its share of the whole bucket. If transfers could
// draw on the deeper buckets, one burst could collect about 150 tokens, and overload the
// downstream. Only a node's own requests may go slightly beyond that share; see required.

// tiers is the number of values of mlrefill.Tier.
const tiers = mlrefill.Borrowed + 1

// Size determines the bucket of a Part.
type Size struct {
	// Rate is this node's part of Capacity, both in tokens a second.
	Rate, Capacity float64
	// Delay is the allowed queue delay, in seconds.
	Delay float64
	// QueueFactor multiplies Delay while some member transfers no tokens; see mlrefill.QueueFactor.
	QueueFactor float64
	// Headroom multiplies the reserve for guarantees.
	Headroom  float64
	Occupancy mlrefill.Occupancy
	// Parallel is the tokens that the pool keeps for simultaneous requests of an agent that is
	// expected to stay within its guarantee.
	Parallel float64
}

// Part is one node's bucket of a pool. The tokens that the bucket lacks are called the node's
// queue, because they stand for work that this node has put into the queue of the downstream. A
// Part is not safe for concurrent use.
type Part struct {
	size   Size
	share  float64 // of the pool, 0 to 1
	linked bool

	// bucket includes the tokens that may arrive with a transfer, so that refill cannot take their
	// room.
	bucket   ratelimit.Bucket
	limit    ratelimit.Limit
	reserved int64 // room for a transfer, µtok; unrelated to the reserve

	// These are the floors by tier, in µtok. ownFloor treats this node's bucket as a pool of its
	// own. sharedFloor leaves a tier this node's share of what the tier could draw from the whole
	// bucket. A part that is not linked admits by ownFloor, and a linked one by both; see required.
	ownFloor, sharedFloor [tiers]int64
	poolDepth             int64 // of the whole pool's bucket, µtok

	transfers
}

// NewPart returns a full bucket. The part calls start for each new transfer, which the caller
// then drives with [Part.Step]; start must not call the part.
func NewPart(now int64, s Size, start func(*Transfer)) *Part {
	p := &Part{size: s, transfers: transfers{start: start}}
	p.build()
	p.bucket = ratelimit.NewBucket(now, &p.limit, nil)
	return p
}

// Resize applies another size. A larger one adds no tokens.
func (p *Part) Resize(now int64, s Size) {
	linked := s.Rate > 0 && p.allAnswer()
	if s == p.size && linked == p.linked {
		return
	}
	old := p.limit
	p.size, p.linked = s, linked
	p.build()
	p.bucket.Relimit(now, &old, &p.limit, nil)
}

func (p *Part) build() {
	s := &p.size
	p.share = 0
	if s.Rate > 0 {
		p.share = min(s.Rate/s.Capacity, 1)
	}
	// A lender computes the depth of a bucket, and for each tier the floor below which it may not
	// draw. own is the bucket that this node uses alone, and pool is the bucket of one node with
	// the whole capacity. Above its shared floor, a tier has this node's share of what it would
	// have there.
	//
	// Every bucket has one token beyond rate × delay, whatever its share: that is the argument 1.
	// So a linked part is deeper than its share of the pool, and the two floors differ. In the
	// example, with several agents, the pool has a depth of 91 and a planned floor of 9.1. A part
	// has a depth of 31 and an own planned floor of 3.1. Its shared one is 31 − (91 − 9.1)/3 = 3.7.
	// The guaranteed floors are 0 and 0.67.
	own := mlrefill.NewLender(s.Rate, s.Delay*p.queueFactor(), 1, s.Occupancy)
	pool := mlrefill.NewLender(s.Capacity, s.Delay, 1, s.Occupancy)
	own.KeepParallel(s.Parallel * p.share)
	pool.KeepParallel(s.Parallel)
	p.limit = ratelimit.Limit{Capacity: micro(own.Depth), Floor: unlimitedDebt, Durability: ratelimit.Async}.WithRate(s.Rate)
	p.poolDepth = micro(pool.Depth)
	for t := range tiers {
		p.ownFloor[t] = micro(own.Floor(t, s.Headroom))
		p.sharedFloor[t] = max(p.limit.Capacity-micro(p.share*(pool.Depth-pool.Floor(t, s.Headroom))), 0)
	}
}

func micro(tokens float64) int64 { return int64(tokens * ratelimit.Token) }

func scaled(n int64, factor float64) int64 { return int64(float64(n) * factor) }

func (p *Part) queueFactor() float64 {
	if p.linked {
		return 1
	}
	return p.size.QueueFactor
}

func (p *Part) floor(t mlrefill.Tier) int64 {
	if p.linked {
		return p.sharedFloor[t]
	}
	return p.ownFloor[t]
}

// level returns the tokens of this node in µtok; negative in debt.
func (p *Part) level(now int64) int64 { return p.bucket.Level(now, &p.limit, nil) - p.reserved }

// room returns the µtok that this node has for a tier.
func (p *Part) room(now int64, t mlrefill.Tier) int64 { return max(p.level(now)-p.floor(t), 0) }

// queue returns the room in the bucket that no transfer has reserved.
func (p *Part) queue(now int64) int64 { return p.limit.Capacity - p.bucket.Level(now, &p.limit, nil) }

// required returns the level at which a tier gets n µtok without waiting for other nodes. A request
// that is larger than the bucket passes when the queue is empty.
func (p *Part) required(n int64, t mlrefill.Tier) int64 {
	level := p.floor(t) + n
	if p.linked {
		// Transfers keep all buckets equally full, so the pool has n if this node has its share of
		// n. The factor 2 allows for a request that another node has just admitted. But this node
		// pays all of n, so the own floor must remain, or the request would take the reserve or
		// leave a debt.
		//
		// With a share of a third and the floors 3.1 and 3.7, a request for 1 token needs
		// 3.7 + 2/3 = 4.37 instead of 4.7. A request for 9 needs 3.1 + 9 = 12.1 instead of 12.7.
		// The level can thus end below the shared floor, by at most the difference of the floors.
		// If the other buckets are equally full, their shares of n cover that. Until a transfer or
		// the refill has raised the level, Give passes nothing to that tier on other nodes.
		level = min(level, max(p.ownFloor[t]+n, p.sharedFloor[t]+scaled(n, 2*p.share)))
	}
	return min(level, p.limit.Capacity)
}

// Take takes n µtok for a tier if this node has them. It starts a transfer if the bucket runs low.
func (p *Part) Take(now, n int64, t mlrefill.Tier) bool {
	if p.level(now) < p.required(n, t) {
		return false
	}
	p.Charge(now, n)
	p.askAhead(now)
	return true
}

// expectedWait estimates the time until a tier gets n µtok, if no other request takes them.
func (p *Part) expectedWait(now, n int64, t mlrefill.Tier) time.Duration {
	until := func(level int64) time.Duration {
		return p.bucket.RetryAfter(now, &p.limit, nil, min(level+p.reserved, p.limit.Capacity))
	}
	wait := until(p.required(n, t))
	if p.linked {
		// A transfer may serve the request sooner. That needs this node's share of n, as a sign
		// that the pool has n, and the end of the pause that follows when the peers had too little
		// for the tier.
		wait = min(wait, max(until(p.sharedFloor[t]+scaled(n, p.share)), time.Duration(p.pauses[t].until-now)))
	}
	return wait
}

// Charge takes n µtok, into debt if necessary.
func (p *Part) Charge(now, n int64) { p.bucket.Charge(now, &p.limit, nil, n) }

// Refund adds n µtok. What does not fit is lost.
func (p *Part) Refund(now, n int64) { p.bucket.Refund(now, &p.limit, nil, n) }

// Divisible returns the tokens that are split when this node gives a piece of its share away: the
// same fraction of them goes with that piece. A linked part keeps the one token that each bucket
// has whatever its share (see build), because the lack of that token would count as a queue. If a
// full part of 31 gives half of its share away, 15 tokens go, and its new bucket of 16 is full.
func (p *Part) Divisible(now int64) int64 {
	if p.linked {
		return p.level(now) - ratelimit.Token
	}
	return p.level(now)
}

// Drain lowers the level to n µtok below the lowest floor, so that the refill must add n before any
// tier has room again.
func (p *Part) Drain(now, n int64) { p.Charge(now, p.level(now)-p.floor(mlrefill.Guaranteed)+n) }

// Delay returns the longest queue delay that the part causes, in seconds.
func (p *Part) Delay() float64 {
	if p.linked {
		return float64(p.poolDepth) / ratelimit.Token / p.size.Capacity
	}
	return float64(p.limit.Capacity) / ratelimit.Token / p.size.Rate
}
