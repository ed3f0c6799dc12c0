package escrow

import (
	"cmp"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A node keeps the rights to a refilling limit in a token bucket, whose capacity is the node's part
// of the limit. It keeps the rights to a budget or to a limit of concurrency in an allowance.
//
// A transfer fetches rights from other nodes, without holding the lock of the account while the
// messages travel:
//
//  1. Prepare and Begin, under the lock, reserve room in the bucket of a refilling limit.
//  2. Collect, without the lock, asks the peers.
//  3. End and Receive, under the lock, add the tokens and free the room.
//
// Suppose that A has 2 tokens left of its part of 200, and a call needs 5. A reserves room for
// half of its part, asks B and C for the missing 3, and wishes for 97 more. If they have plenty, A
// then has 102, and the next calls need not wait.
//
// The invariant is that received tokens enter the bucket only through room that was reserved
// before the question left, or to pay a debt. Tokens beyond that room become the credit of the one
// request that has asked for them.
//
// Reserved room is capacity that the refill may not use. Suppose that A and B have parts of 200,
// and B gives 100 tokens to A. Without the reservation, both buckets could refill to 200 while the
// answer is delayed, and the limit of 400 would admit a burst of 500. With it, the refill of A
// stops at 100. An allowance does not refill, and so needs no room.
//
// Credit needs no room, because no later call can spend it. Its request was already waiting when
// the peers deducted the tokens, so it is as if the request had spent them there. A debt needs no
// room either, because those tokens are spent already.

// Transfer collects rights of other nodes for a request that needs more than this node has. The
// caller of the request waits for it as it waits for the disk, and then repeats the call.
type Transfer struct {
	// After must be over before the first question leaves.
	After commit.Wait

	// Bucket is the key of the limit's bucket.
	Bucket string
	// Need is what the request lacks. Room is the space that is reserved in the bucket of this
	// node. Room may be larger than Need, to take tokens for later requests, or smaller, if the
	// bucket has little free space. It is 0 for a limit that does not refill.
	Need, Room int64
	// Budget is set if the limit does not refill, so that there is no bucket to fill.
	Budget bool
	// RoundTrip is the round-trip time to the farthest peer. The sender of the questions sets it.
	RoundTrip time.Duration

	purpose transferPurpose
	call    int64     // the amount of the request if it moves as a whole, else 0
	roster  uint64    // see rights.Ask.Roster
	owner   *Account  // has reserved the room
	late    *Transfer // takes over the room that is still free when this one ends

	refunds map[uint64]rights.NumberedRefund // by their receivers; see owed.go

	pressing      bool // see rights.Ask.Pressing
	onCredit      bool // it reserves no room, because the others probably have all that it needs
	started, done bool
	ended         chan struct{}

	// A request passes these from one of its transfers to the next.
	extra int64 // tokens for this request that have no room
	tries int   // transfers that the request has started
	waits int   // repetitions of the request while this transfer was open
}

// ExpectLate returns a transfer for the answers that have not arrived when g ends. No request
// waits for that transfer. It takes over the room that g has not filled, so that the tokens in
// late answers are not lost. The caller ends g first, and then the result.
func (g *Transfer) ExpectLate() *Transfer {
	g.late = &Transfer{Bucket: g.Bucket, Budget: g.Budget, purpose: forLateAnswers, roster: g.roster, owner: g.owner}
	return g.late
}

// Ended implements ratelimit.Pending.
func (g *Transfer) Ended() <-chan struct{} { return g.ended }

// transferPurpose decides how much a transfer asks for.
type transferPurpose uint8

const (
	forRequests    transferPurpose = iota // all that is needed or nothing, and more for the next requests
	forDebt                               // as much of it as there is
	forSurvey                             // nothing
	forLateAnswers                        // it was asked before
	forRefund                             // nothing: the others take back what they have spent of a rate
	forOwedRefunds                        // nothing: the others take back what they have spent of a budget
)

// Credit returns the tokens that have arrived for this request alone.
func (g *Transfer) Credit() int64 {
	if g == nil || g.InFlight() {
		return 0
	}
	return g.extra
}

// MaxTries is how often a request asks the other nodes for the same rights. Other requests of this
// node may take them first.
const MaxTries = 4

// Spend takes up to n of the credit, and returns how much. g may be nil.
func (g *Transfer) Spend(n int64) int64 {
	n = min(n, g.Credit())
	if n > 0 {
		g.extra -= n
	}
	return n
}

// Start marks a transfer as queued. Ended is open from then until Wake.
func (g *Transfer) Start() {
	g.started = true
	g.ended = make(chan struct{})
}

// Started reports whether Start was called.
func (g *Transfer) Started() bool { return g.started }

// Wake wakes the callers that wait for a started transfer.
func (g *Transfer) Wake() { close(g.ended) }

// InFlight reports whether a transfer has started and not ended. g may be nil.
func (g *Transfer) InFlight() bool { return g != nil && g.started && !g.done }

// WaitAgain reports whether the request may wait once more for a transfer in flight. The waits are
// bounded, because a node that stops sends no transfers.
func (g *Transfer) WaitAgain() bool {
	g.waits++
	return g.waits <= ratelimit.MaxChainLimits
}

// GiveUp reports whether the request has used all its tries. It then resets their count, because a
// call that waits for tokens repeats the request later. g may be nil.
func (g *Transfer) GiveUp() bool {
	if g == nil || g.tries < MaxTries {
		return false
	}
	g.tries = 0
	return true
}

func (s *Account) newTransfer(key string, purpose transferPurpose, need int64) *Transfer {
	return &Transfer{Bucket: key, Need: need, Budget: s.kind != Refilling, purpose: purpose, roster: s.roster, owner: s}
}

// Survey returns a transfer that only asks what the other nodes have left.
func (s *Account) Survey(key string) *Transfer { return s.newTransfer(key, forSurvey, 0) }

// Prepare returns a transfer for what a request lacks. The transfer has no effect before Begin.
// call is the amount of the request if the limit holds so few calls that each is fetched as a
// whole, and otherwise 0. before is the previous transfer of the request, or nil.
func (s *Account) Prepare(key string, missing, call int64, before *Transfer) *Transfer {
	g := s.newTransfer(key, forRequests, missing)
	g.call = call
	if before != nil {
		g.tries = before.tries
		g.extra = before.Credit()
	}
	return g
}

// Begin reserves room for the rights that a prepared transfer will bring. It asks for the whole
// call if that moves as a whole, and otherwise for the need, but at least half of this node's part.
// Reserve grants no more than is free: with 150 tokens in a part of 200, the room is 50.
func (s *Account) Begin(g *Transfer, mono int64) {
	g.tries++
	// Transfers to far peers overlap. If each reserved room, the bucket would have none left to
	// refill or to ask ahead, and all later calls would wait, too. So such a transfer reserves
	// nothing, and brings only credit for its own request.
	//
	// Asking is costly if the whole limit refills more than a quarter of this node's part during
	// one transfer. A call that moves as a whole always reserves room. So does a transfer that may
	// bring too little, because tokens without room are lost if the request fails. fruitless is
	// positive if the peers were short at the last question, and LeftElsewhere is what they had
	// left then.
	othersHaveIt := s.fruitless == 0 && s.LeftElsewhere() >= g.Need
	g.onCredit = s.isAskingCostly() && g.call == 0 && othersHaveIt
	if g.onCredit {
		return
	}
	if s.kind == Refilling {
		g.Room = s.bucket.Reserve(mono, cmp.Or(g.call, max(g.Need, s.bucket.Capacity()/2)))
	}
	s.transfer = g
	if g.call > 0 {
		s.collecting++
		s.lastCall = g.call
	}
}

// Busy reports whether the last transfer is still open.
func (s *Account) Busy() bool { return s.transfer != nil }

// AwaitsTokens reports whether a transfer needs this very account. No record has the room that a
// transfer has reserved, or the tokens that are kept for the call that waits.
func (s *Account) AwaitsTokens(mono int64) bool {
	return s.Busy() || s.collecting > 0 || s.bucket.HasReservedRoom() || s.kept.at(mono) > 0
}

// RunsLow reports whether AskAhead is due. That is the case below a quarter of this node's part.
// With far peers, the threshold rises by what calls can spend during a transfer, up to three
// quarters. It is not due while a transfer is open, or within AheadPause of the last AskAhead.
func (s *Account) RunsLow(mono int64) bool {
	low := s.Capacity() / 4
	if s.roundTrip > 0 {
		low = min(low+s.refillDuringTransfer(), 3*low)
	}
	return s.Left(mono) < low && mono >= s.ahead && !s.Busy()
}

// farRoundTrip is the round trip from which a caller notices that it waits for a peer.
const farRoundTrip = 25 * time.Millisecond

// refillDuringTransfer returns what the whole limit refills in two round trips to a far peer. A
// steady caller can spend that much while the peer answers, with time for one lost packet.
func (s *Account) refillDuringTransfer() int64 {
	if s.kind != Refilling || s.roundTrip == 0 {
		return 0
	}
	return MulDiv(s.Capacity(), int64(s.shares.Nodes())*int64(2*s.roundTrip), int64(s.bucket.TimeToFill()))
}

// OutrunsTransfers reports whether the limit refills a call sooner than a far peer can send it.
func (s *Account) OutrunsTransfers(call int64) bool { return s.refillDuringTransfer() > call }

// AskAhead begins a transfer in the background, so that the next requests need not wait.
func (s *Account) AskAhead(key string, mono int64) *Transfer {
	s.ahead = mono + AheadPause.Nanoseconds()
	g := s.newTransfer(key, forRequests, s.unit)
	if s.kind == Refilling {
		g.Room = s.bucket.Reserve(mono, s.bucket.Capacity()/2)
		g.Need = min(g.Need, g.Room)
	}
	s.transfer = g
	return g
}

// AskForDebt begins a transfer that takes as much of a debt as the other nodes have.
func (s *Account) AskForDebt(key string, debt int64) *Transfer {
	s.transfer = s.newTransfer(key, forDebt, debt)
	return s.transfer
}

// End detaches a transfer from its account. Receive or Abandon follows, if the bucket still exists.
func (g *Transfer) End() {
	g.done = true
	if g.purpose == forOwedRefunds {
		g.owner.owed.isForwarding = false
	}
	if g.call > 0 {
		g.owner.collecting--
	}
	if g.owner.transfer == g {
		g.owner.transfer = nil
	}
}

// Abandon frees the reserved room, and adds no tokens, because the limit is no longer strict.
func (g *Transfer) Abandon(mono int64) {
	if g.Room > 0 {
		g.owner.bucket.Receive(mono, g.Room, 0, 0)
	}
}

// Receive takes the answers to a transfer, and reports whether rights have arrived. The answers are
// void if the kind of the limit has changed, or if s has replaced the account that reserved their
// room. They are also void if roster has changed, which happens when the nodes divide a budget or a
// limit of concurrency anew.
//
// The tokens of void answers are dropped. The peers have deducted them, so that can only lower what
// the cluster admits. No room stays reserved: only a refilling limit has room, and its answers are
// void only if the account with that room was replaced.
func (s *Account) Receive(now crdt.Instant, g *Transfer, results []Result) bool {
	lostItsRoom := g.Room > 0 && s != g.owner
	if s.kind != g.owner.kind || s.roster != g.roster || lostItsRoom {
		return false
	}
	if g.purpose == forRefund {
		s.endBackoff()
		return false
	}
	if g.purpose == forOwedRefunds {
		s.endBackoff()
		s.receive(now, g, results)
		return true // AddressOwed changes the record.
	}
	return s.receive(now, g, results)
}

// receive adds the tokens of the answers to the account. Under a refilling limit, they first pay a
// debt, then fill the reserved room, and the remainder becomes the credit of the request.
//
// Suppose that the bucket is 10 tokens in debt, and the room is 100. Of 130 tokens, 10 pay the
// debt, 100 fill the room, and 20 become credit. Of 60 tokens, 10 pay the debt, and 50 fill half of
// the room. The other half is freed, or stays reserved for g.late if answers are outstanding.
func (s *Account) receive(now crdt.Instant, g *Transfer, results []Result) bool {
	// The 0 leaves out this node's part, which cancels in the comparison at the end.
	had := s.allowance.Left(0)
	var got int64
	for i := range results {
		// A peer that gave in one round may be silent in the next. Its first answer still counts.
		if a := &results[i]; !a.Silent || a.Given > 0 {
			got += a.Given
			if s.kind != Refilling {
				// Total is all that the peer has ever given to this node, and the allowance keeps
				// the greatest total. A repeated answer thus adds nothing, and the next answer
				// makes up for a lost one.
				s.allowance.Receive(uint64(a.Node), a.Total)
			}
		}
	}
	if s.kind == Refilling {
		debt := min(got, max(-s.bucket.Left(now.Mono), 0))
		s.bucket.Return(now.Mono, debt)
		g.extra += max(got-debt-g.Room, 0)
		filled, freed := min(got-debt, g.Room), g.Room
		if g.late != nil {
			g.late.Room, freed = g.Room-filled, filled
		}
		// This ends the reservation of freed, adds filled to the level, and spends nothing.
		s.bucket.Receive(now.Mono, freed, filled, 0)
	}
	// If the node now has the whole call, it keeps those tokens from other nodes until the call is
	// repeated, for at most keepFor. The spare tokens are those that are not yet kept for another
	// call. Peers cannot get the credit anyway, so a call of 10 with a credit of 4 keeps 6.
	if g.call > 0 && got > 0 && s.spare(now.Mono)+g.extra >= g.call {
		s.kept.add(now.Mono, max(g.call-g.extra, 0))
	}
	if g.purpose != forLateAnswers {
		others := s.noteHolders(results)
		s.asked = now.Mono
		s.roundTrip = 0
		if g.RoundTrip >= farRoundTrip {
			s.roundTrip = g.RoundTrip
		}
		if g.purpose != forSurvey && g.purpose != forOwedRefunds {
			s.backOff(now, g, got, others)
		}
	}
	return got > 0 || s.allowance.Left(0) != had
}
