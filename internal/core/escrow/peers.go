package escrow

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// When a limit is used up, every denied call would ask all peers in vain. So an account remembers
// what the other nodes had left, and pauses its questions while they have little.
//
// Suppose that A, B and C have spent a whole budget. A asks, gets nothing, and denies on its own
// for 1 s. Each further question that brings nothing doubles the pause, up to 32 s. If C has not
// answered, it may have rights, so the pause stays at 1 s. A pause ends early when the shares
// change, or when the rows show a refund or room for the call.
//
// Nothing in this file moves rights. A pause can only deny calls, and never admits one, so its
// thresholds and lengths only trade useless questions against needless denials.
//
// These details matter below:
//
//   - The holders, in Account.elsewhere, are the other nodes that may have rights: those that had
//     some left when they answered, and those that gave no usable answer.
//   - A lost node has left the cluster for good without handing over its part of a budget. It stays
//     among the holders, so that a denial can name it, but it never answers.
//   - Account.quiet is the end of the pause, and Account.fruitless counts the pauses since a
//     question last brought something.
//   - Under a refilling limit, a transfer reserves room for the rights in this node's bucket, and
//     the refill cannot use that room meanwhile.

// surveyLife is how long the answers of other nodes describe their rights.
const surveyLife = int64(time.Second)

// AheadPause is the shortest time between two questions in the background about one limit.
const AheadPause = 100 * time.Millisecond

// LeftElsewhere is what the other nodes had left when they last answered.
func (s *Account) LeftElsewhere() (left int64) {
	for _, h := range s.elsewhere {
		left += max(h.Left, 0)
	}
	return left
}

// Holders lists this node, and then the others. It returns nil unless they have just answered.
func (s *Account) Holders(self uint64, now crdt.Instant) []ratelimit.Holder {
	if s.asked == 0 || now.Mono-s.asked >= surveyLife {
		return nil
	}
	list := append([]ratelimit.Holder{{Node: self, Left: max(s.Left(now.Mono), 0)}}, s.elsewhere...)
	for _, id := range s.shares.Others() {
		if !slices.ContainsFunc(list, func(h ratelimit.Holder) bool { return h.Node == id }) {
			list = append(list, ratelimit.Holder{Node: id})
		}
	}
	return list
}

// AnsweredAt reports whether the last question to the other nodes has ended at an instant.
func (s *Account) AnsweredAt(mono int64) bool { return s.asked == mono }

// Unanswered reports whether a node with a part did not answer the last question.
func (s *Account) Unanswered() bool {
	return slices.ContainsFunc(s.elsewhere, func(h ratelimit.Holder) bool { return h.Left == unknownLeft })
}

// noteHolders lists the nodes that may have rights, and returns what those that answered have left.
// An answer is usable if it has Strict: the peer knows the limit as strict, and may use its rights
// to it. A node without a usable answer is listed with unknownLeft.
func (s *Account) noteHolders(results []Result) (others int64) {
	holders := s.shares.Others()
	s.elsewhere = nil
	if s.kind == Periodic {
		holders = s.noteLost()
	}
	for _, id := range holders {
		if !slices.ContainsFunc(results, func(a Result) bool { return uint64(a.Node) == id && !a.Silent && a.Strict }) {
			s.elsewhere = append(s.elsewhere, ratelimit.Holder{Node: id, Left: unknownLeft})
		}
	}
	for i := range results {
		if a := &results[i]; !a.Silent && a.Left > 0 {
			others += a.Left
			s.elsewhere = append(s.elsewhere, ratelimit.Holder{Node: uint64(a.Node), Left: a.Left})
		}
	}
	return others
}

// noteLost begins the list of the nodes that may have rights to a budget. It adds the nodes that
// are gone without a handover, and returns the members, which the caller can ask.
func (s *Account) noteLost() (members []uint64) {
	members, lost := s.shares.Holders(s.start)
	for _, id := range lost {
		s.elsewhere = append(s.elsewhere, ratelimit.Holder{Node: id, Left: unknownLeft, Forgotten: true})
	}
	s.lost = len(lost)
	return members
}

// backOff sets the pause before this node asks again. If the others had little of a refilling
// limit, the node waits until they have refilled an amount that is worth a question. That loses
// nothing, because they keep those tokens. The pause doubles while the others give nothing,
// because they are then busy, too. A budget does not refill, so each of its tokens is worth a
// question.
func (s *Account) backOff(now crdt.Instant, g *Transfer, got, others int64) {
	// got is what the transfer has brought, others is what the peers still have, and g.Need is what
	// this node lacked. No pause is needed if got and others together cover both the need and a
	// sixteenth of this node's part, or half of that part if asking is costly. With a part of 1,600
	// and a need of 10, a node that got 10 pauses while the peers have less than 90.
	enough := others+got >= max(s.Capacity()/16, g.Need)
	if s.isAskingCostly() {
		enough = others+got >= max(s.Capacity()/2, g.Need)
	}
	// A budget or a limit of concurrency needs no pause while this node or a peer that has answered
	// has any rights.
	if s.kind != Refilling {
		enough = others+max(s.Left(now.Mono), 0) > 0
	}
	// A node asks for places only if it knows of fewer open holds than the limit has places. That
	// check already prevents useless questions, so a pause is needed only while a peer does not
	// answer.
	placesAreKnown := s.kind == Concurrent && !s.Unanswered()
	if enough || placesAreKnown {
		s.endBackoff()
		return
	}
	// The first pause has the length least, and further ones double up to most. A budget has 1 s
	// and 32 s. Places become free whenever a call ends, so their pause is short. For a refilling
	// limit, the pause grows from 1/64 to 1/8 of the time in which the part fills: from 100 ms to
	// 800 ms if that takes 6.4 s. It is never below 10 ms, and never above a budget's pause.
	least, most := time.Second, 32*time.Second
	switch s.kind {
	case Concurrent:
		least, most = 10*time.Millisecond, AheadPause
	case Refilling:
		fill := s.bucket.TimeToFill()
		least, most = min(max(fill/64, 10*time.Millisecond), least), min(max(fill/8, 10*time.Millisecond), most)
	}
	if s.isAskingCostly() {
		// With far peers, the pause lasts at least four round trips, or half of the time in which
		// the part fills if that is shorter.
		least = max(least, min(s.bucket.TimeToFill()/2, 4*s.roundTrip))
		most = max(most, least)
	}
	if got > 0 {
		s.fruitless = 0
	}
	pause := min(least<<min(s.fruitless, 10), most)
	// Some holder is not lost. It has a few rights left, or it has not answered and may do so soon.
	if len(s.elsewhere) > s.lost {
		pause = min(pause, time.Second)
	}
	s.fruitless = min(s.fruitless+1, 100)
	s.quiet = now.Mono + pause.Nanoseconds()
}

// isAskingCostly reports whether the limit refills much of this node's part during one transfer.
// The node loses its own refill while transfers reserve its room, so it must not ask busy peers
// often.
func (s *Account) isAskingCostly() bool { return s.refillDuringTransfer() > s.Capacity()/4 }

func (s *Account) endBackoff() {
	s.quiet = 0
	s.fruitless = 0
}

// Backoff returns the time until this node asks the others again.
func (s *Account) Backoff(mono int64) time.Duration { return time.Duration(max(s.quiet-mono, 0)) }

// ReviewBackoff shortens the pause if the rows show that some node has rights again. refunded is
// the total of all refunds. If it has changed, the pause ends AheadPause after the last question,
// so that a series of refunds does not cause a question for each. fits reports that a refilling
// limit as a whole has room for the call, which ends the pause at once.
func (s *Account) ReviewBackoff(refunded uint64, fits bool) {
	if s.refunded != refunded {
		s.refunded = refunded
		s.fruitless = 0
		s.quiet = min(s.quiet, s.asked+AheadPause.Nanoseconds())
	}
	if fits {
		s.quiet = 0
	}
}

// MayAsk reports whether a request to the other nodes can be useful now. It cannot during the
// pause, while this node must not use the limit (Closed), or while it must not spend any rights
// (Frozen).
func (s *Account) MayAsk(mono int64) bool {
	// The far peers were short at the last question, and a transfer is still open. A further one
	// would reserve more room, and cost this node its own refill.
	if s.fruitless > 0 && s.Busy() && s.isAskingCostly() {
		return false
	}
	return mono >= s.quiet && s.part != rights.Closed && !s.shares.Frozen()
}

// Exhausted reports whether no other node that could answer has rights. That needs two conditions.
// First, the list of holders has only lost nodes. Second, the list can be trusted: either the pause
// after the last question still runs, or there is no other node to ask. An empty list alone proves
// nothing, because it is also empty before the first question.
//
// If a budget without a rollover is exhausted, a denial tells the client to wait until the period
// ends.
func (s *Account) Exhausted(mono int64) bool {
	return len(s.elsewhere) <= s.lost && (mono < s.quiet || len(s.shares.Others()) == 0)
}

// Elsewhere returns the other nodes that may have rights. The caller must not change the list.
func (s *Account) Elsewhere() []ratelimit.Holder { return s.elsewhere }

// ForgetHolders empties that list, because the limit has become 0.
func (s *Account) ForgetHolders() { s.elsewhere = nil }

// NoteShortage adds the lost nodes to an empty list, because a node without peers asks nobody.
func (s *Account) NoteShortage() {
	if s.kind == Periodic && len(s.elsewhere) == 0 {
		s.noteLost()
	}
}
