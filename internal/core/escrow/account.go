package escrow

import (
	"math"
	"math/bits"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// Account has the rights of this node to one strict limit. The replicated rows of the limit's
// bucket only count what was consumed.
//
// A refilling limit keeps its rights in a token bucket. A budget and a limit of concurrency do not
// refill, and keep theirs in an allowance: this node's part, plus what it has received, minus what it has given and used.
//
// If A, B and C share a budget of 300, and A has received 20 from B and has used 50, A has 70 left.
//
// The invariant is that the rights of all nodes never add up to more than is left of the limit. An
// account cannot check that alone. The parts add up to the limit, and the callers of GiveBack and
// ReturnRest must return each amount on only one node.
type Account struct {
	shares *rights.Shares
	bound  uint32 // generation of the policies
	kind   Kind
	unit   int64
	seed   uint64

	bucket rights.Bucket // of a refilling limit

	// The following fields are for budgets and limits of concurrency.
	part      int64
	allowance rights.Allowance
	roster    uint64 // in which places were transferred; of a budget, its division
	budgetRights

	kept       keptRights
	collecting int       // open transfers of whole calls
	lastCall   int64     // the amount of the last one
	transfer   *Transfer // the last one
	quiet      int64     // mono ns: until then, the other nodes have too little
	ahead      int64     // mono ns: until then, no question in the background
	refunded   uint64    // total refunds in the rows; a change shortens quiet
	fruitless  uint8     // times that quiet was set since a question last brought rights
	elsewhere  []ratelimit.Holder
	lost       int           // of the nodes in elsewhere, which are gone and never answer
	asked      int64         // mono ns when the last question ended; 0 = never
	roundTrip  time.Duration // of that question; 0 if all peers are near
}

// Kind is the way in which spent rights come back.
type Kind uint8

// The kinds of strict limits.
const (
	Refilling  Kind = iota
	Periodic        // with the next period of a budget
	Concurrent      // when a hold ends
)

// kindOf returns the kind of a bucket's limit, and the smallest amount that a call takes of it.
func kindOf(p *ratelimit.Compiled) (kind Kind, unit int64) {
	rule := p.Rule
	switch {
	case rule == nil:
		return Refilling, ratelimit.Token
	case rule.Budget != nil:
		kind = Periodic
	case rule.Unit == ratelimit.Concurrency:
		kind = Concurrent
	}
	if rule.Unit == ratelimit.Money {
		return kind, 1
	}
	return kind, ratelimit.Token
}

// KindOf returns the kind of a limit.
func KindOf(p *ratelimit.Compiled) Kind {
	kind, _ := kindOf(p)
	return kind
}

// Terms are the facts of a bucket on which its rights depend.
type Terms struct {
	Policy     *ratelimit.Compiled
	Generation uint32 // of the policies
	ToppedUp   int64  // with the starting credit that is kept of earlier policies
	Spent      int64  // by all nodes, according to the rows
}

// budgetSize is the amount that the nodes divide, without the rollover.
func (t Terms) budgetSize() int64 { return t.Policy.Rule.Size + t.ToppedUp }

func empty(key string, p *ratelimit.Compiled) *Account {
	s := &Account{seed: xxh3.HashString(key)}
	s.kind, s.unit = kindOf(p)
	if k, err := crdt.ParseBucketKey(key); err == nil {
		s.start = k.Limit.Start * 1000
	}
	return s
}

// Open returns the account of a bucket without a record of its rights. wholeLeft is what all nodes
// have left together, if the limit refills. The caller then calls Follow.
func Open(key string, t Terms, shares *rights.Shares, mono, wholeLeft int64) *Account {
	s := empty(key, t.Policy)
	s.shares = shares
	if s.kind != Refilling {
		// What was consumed so far has spent no rights, so the nodes divide only the remainder. If
		// 300 of a budget of 900 are consumed, Follow gives each of three nodes 200.
		s.before = t.Spent
		return s
	}
	whole := &t.Policy.Limit
	part := shares.Limit(whole, s.unit, s.seed)
	// Fill is what an unused part has refilled. The node also gets no more than its fraction of
	// wholeLeft, because the limit may have been used before it became strict. If 450 of 900 are
	// left, each of three nodes begins with at most 150. Full parts of 300 would admit 900.
	level := min(shares.Fill(mono, whole, s.unit, s.seed), MulDiv(max(wholeLeft, 0), part.Capacity, whole.Capacity))
	s.bucket = rights.NewBucket(mono, level, part)
	return s
}

// Kind returns how the rights come back.
func (s *Account) Kind() Kind { return s.kind }

// Shares returns the shares that the account follows: this node's part of each limit.
func (s *Account) Shares() *rights.Shares { return s.shares }

// Follows reports whether the account is up to date with shares and a generation of the policies.
func (s *Account) Follows(shares *rights.Shares, generation uint32) bool {
	return s.shares == shares && s.bound == generation
}

// Invalidate makes Follows false, so that the limit is divided again.
func (s *Account) Invalidate() { s.bound = 0 }

// Follow applies changed shares, or a changed policy of the same kind. For a refilling limit,
// shares.Follow replays the rosters since the earlier shares, so that the bucket refills in each
// stretch of time only at the rate that this node had then. For the other kinds, Follow sets
// s.part; see budget.go and places.go.
func (s *Account) Follow(t Terms, shares *rights.Shares) {
	earlier := s.shares
	_, s.unit = kindOf(t.Policy)
	s.shares = shares
	s.bound = t.Generation
	s.endBackoff()
	switch s.kind {
	case Refilling:
		shares.Follow(&s.bucket, earlier, &t.Policy.Limit, s.unit, s.seed)
	case Periodic:
		s.divideBudget(t)
	case Concurrent:
		s.dividePlaces(t)
	}
}

// Take spends n of a refilling limit, if the account has as much.
func (s *Account) Take(mono, n int64) bool { return s.bucket.Take(mono, n) }

// Reset fills this node's part of a refilling limit, when an operator resets the limit. Return
// drops what does not fit, so the room that an open transfer has reserved stays free.
func (s *Account) Reset(mono int64) {
	if s.kind == Refilling {
		s.bucket.Return(mono, s.bucket.Capacity()-s.bucket.Left(mono))
	}
}

// Left returns the rights that this node may spend. The result is negative in debt.
func (s *Account) Left(mono int64) int64 {
	switch {
	case s.kind == Refilling:
		return s.bucket.Left(mono)
	case s.part == rights.Closed:
		return 0
	}
	return s.allowance.Left(s.part)
}

// Capacity is this node's part.
func (s *Account) Capacity() int64 {
	if s.kind != Refilling {
		return max(s.part, 0)
	}
	return s.bucket.Capacity()
}

// Charge spends n, into debt if necessary.
func (s *Account) Charge(mono, n int64) {
	if s.kind != Refilling {
		s.allowance.Used += n
		return
	}
	s.bucket.Charge(mono, n)
}

// GiveBack returns n that this node has spent.
func (s *Account) GiveBack(mono, n int64) {
	if s.kind != Refilling {
		// s.before is what was consumed before the budget became strict, and a refund may concern
		// that, too. Used then becomes negative, but not below −before. Suppose that A has consumed
		// 20 of a budget of 100 before, so that A and B have parts of 40, and then spends 10. A
		// refund of all 30 takes Used from 10 to −20. A has 60 and B has 40, which is the whole
		// budget again. Refund decides how much a node may take back.
		//
		// The rest of a hold can have taken Used below −before already, and it then stays there.
		s.allowance.Used -= min(n, max(s.allowance.Used+s.before, 0))
		return
	}
	s.bucket.Return(mono, n)
}

// ReturnRest returns the unused rest of a hold to a budget. The rest may exceed what this node has
// spent: all nodes have paid for a hold that was opened while the budget was not strict.
//
// Suppose that a hold of 90 is open when a budget of 900 becomes strict, so that three nodes get
// 270 each. If the hold is cancelled, one node regains all 90. Its Used is −90, and the nodes have
// 360 + 270 + 270 = 900.
func (s *Account) ReturnRest(n int64) { s.allowance.Used -= n }

// Full reports whether a bucket without a record would have the same rights.
//
// Such a bucket never opens with more than its capacity, so dropping the record of a full one
// creates no tokens. But the record must stay in two cases. An open transfer has reserved room in
// the bucket, which a new bucket would refill while the tokens are on their way. And a bucket that
// is releasing has lost capacity to a new roster. It knows how many tokens that capacity lacked,
// and must stay until the node has told the nodes that gain the capacity.
func (s *Account) Full(mono int64) bool {
	if s.kind != Refilling || s.transfer != nil {
		return false
	}
	return s.bucket.Left(mono) >= s.bucket.Capacity() && !s.shares.Releasing(&s.bucket)
}

// Closed reports whether this node has no part of a limit at present, whatever is left of it. The
// part rights.Closed stands for all reasons for which a node must not use a budget or its places.
func (s *Account) Closed() bool {
	if s.kind == Refilling {
		return s.shares.Frozen() || s.shares.Fraction() == 0
	}
	return s.part == rights.Closed
}

// Estimate returns what all nodes have left together of a limit of the given size, assuming that
// the others have used the same fraction of their parts as this node.
func (s *Account) Estimate(left, size int64) int64 {
	if left <= 0 {
		return left
	}
	return MulDiv(left, size, s.bucket.Capacity())
}

// MulDiv returns a·b/c rounded down, for a, b ≥ 0. It saturates, and is 0 unless c is positive.
func MulDiv(a, b, c int64) int64 {
	if c <= 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi >= uint64(c) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(c))
	return int64(min(q, math.MaxInt64))
}
