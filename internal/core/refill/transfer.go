package refill

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// The shares of a pool follow the demand only once a second, which is too slow for a burst. So a
// node also fetches tokens from the buckets of the others. The first round of a transfer levels the
// nodes' queues (see Part), and tells what the nodes have left. A second round fetches what waiting
// requests still lack.
//
// Suppose that A and B have equal shares, A's bucket lacks 40 tokens, and B's is full. A reserves
// room for 20, and B gives 20. Each bucket then lacks 20, and B refills again instead of losing
// its refill to a full bucket.
//
// The invariant is that a token in transit either has reserved room in the receiver's bucket, or
// pays for a request that was waiting before the token left. Otherwise, both buckets could refill
// while the 20 tokens travel, and the pool would admit a burst of 20 more than it holds. Tokens
// that arrive late are lost. Nothing needs to be durable, because a node starts with an empty
// bucket.
//
// These details matter below:
//
//   - A Part is this node's bucket of a pool. Its level is its tokens, and poolDepth is the
//     capacity that the bucket would have on a single node.
//   - The floor is lowest for guaranteed requests, which sort first, and highest for borrowed ones.
//     A node gives to others only above sharedFloor, where a tier has this node's share of what it
//     would have on a single node.
//   - The transfer pays a ticket, refuses it, or moves it on to the next transfer. A paid ticket
//     has a credit, which the request spends when it is repeated.
//   - A peer that has failed to answer is not asked until its silence ends.

// Ask asks another node for tokens of a pool. Amounts are µtok.
type Ask struct {
	// Queue is the queue of the asking node, and Share its part of the pool in units of
	// mlrefill.Whole. The other node gives what moves the queues towards the proportion of the
	// shares.
	Queue int64 `json:"queue,omitempty"`
	Share int64 `json:"share,omitempty"`
	// Need is what waiting requests lack.
	Need int64 `json:"need,omitempty"`
	// Tier reports how far the other node may draw down its bucket.
	Tier mlrefill.Tier `json:"tier"`
}

// Valid reports whether the numbers of a received Ask are in range.
func (a *Ask) Valid() bool {
	return min(a.Queue, a.Share, a.Need) >= 0 && max(a.Queue, a.Need) <= unlimitedDebt && a.Share <= mlrefill.Whole && a.Tier < tiers
}

// Answer is the answer to an Ask.
type Answer struct {
	Given int64 `json:"given"`
	// Left is what the node could still give to each tier; negative if it has used more than its
	// share.
	Left [tiers]int64 `json:"left"`
}

// Question is an Ask for one node. The caller sets Answer if the node answers in time.
type Question struct {
	Node   uint64
	Ask    Ask
	Answer *Answer
}

// answered reports whether the node has answered with numbers in range. It must not give more than
// it was asked for.
func (q *Question) answered() bool {
	a := q.Answer
	return a != nil && a.Given >= 0 && a.Given <= max(q.Ask.Queue, q.Ask.Need) &&
		slices.Min(a.Left[:]) >= -unlimitedDebt && slices.Max(a.Left[:]) <= unlimitedDebt
}

// Transfer fetches tokens from the other nodes in one or two rounds, for all requests that wait
// for it.
type Transfer struct {
	// Timeout is how long the caller waits for the answers of near nodes in a round.
	Timeout time.Duration

	wait      <-chan struct{} // see Ticket.Ended
	turn      <-chan struct{} // closed when the previous transfer has ended; nil without one
	ended     chan struct{}
	tickets   []*Ticket // not paid yet
	wanted    int64     // sum of all tickets
	round     int
	isFar     bool
	asked     int64 // start of the round
	questions []Question
	withheld  int64        // tokens of this node that are set aside for the tickets
	received  int64        // in all rounds
	elsewhere [tiers]int64 // what the other nodes have left together
}

// Ticket is the place of a request in a transfer.
type Ticket struct {
	tokens   int64
	tier     mlrefill.Tier
	transfer atomic.Pointer[Transfer]
	moves    int   // to a later transfer
	advance  int64 // what earlier transfers have paid
	credit   int64 // paid, and not spent yet
	expires  int64 // of the credit; 0 unless the ticket was paid
	decided  atomic.Bool
}

func (k *Ticket) lacks() int64 { return k.tokens - k.advance }

// Decided reports whether the ticket was paid or refused.
func (k *Ticket) Decided() bool { return k.decided.Load() }

// Spend takes n µtok of what the transfer has paid for the ticket, which may be nil.
func (k *Ticket) Spend(now, n int64) bool {
	if k == nil || !k.Decided() || n > k.credit || now > k.expires {
		return false
	}
	k.credit -= n
	return true
}

// giveBack undoes Spend. It returns false if the tokens did not come from the ticket.
func (k *Ticket) giveBack(n int64) bool {
	if k == nil || k.expires == 0 || k.credit+n > k.tokens {
		return false
	}
	k.credit += n
	return true
}

// transfers is the state of a Part for transfers. One runs at a time, and requests that arrive
// meanwhile share the next one, so the round-trip time bounds the rate of messages.
type transfers struct {
	start         func(*Transfer)
	running, next *Transfer
	peers         []peer
	roundTrip     time.Duration  // to the farthest member
	complete      bool           // peers has all other members
	pauses        [tiers]backoff // while the other nodes have too little for a tier
	ahead         backoff        // between transfers in the background
	roundTime     time.Duration  // moving average
	totals        TransferTotals
}

// TransferTotals count since the pool was created or the process started.
type TransferTotals struct {
	Answered, Failed uint64  // questions
	Received         float64 // tokens
}

const (
	// maxTickets bounds the requests that wait for one transfer. More are denied at once.
	maxTickets = 1024
	// A round may take as long as the queue of the downstream, within these bounds.
	minTimeout, maxTimeout = 50 * time.Millisecond, 250 * time.Millisecond
	// minPause is the shortest pause after a transfer that found too little.
	minPause = 5 * time.Millisecond
	// pauseDoublings lead from the first pause to the queue delay, in which a bucket fills.
	pauseDoublings = 4
	// aheadQueue is the fraction of its bucket that a node uses before it asks in the background.
	aheadQueue = 0.125
	// fruitfulLevel is how full the buckets of the others must be for a node to ask again soon.
	fruitfulLevel = 0.25
)

func (p *Part) queueDelay() time.Duration { return time.Duration(p.size.Delay * float64(time.Second)) }

// askAhead starts a transfer before requests have to wait. It also saves the refill that the full
// buckets of other nodes would lose.
func (p *Part) askAhead(now int64) {
	if len(p.peers) == 0 || p.running != nil || p.next != nil || now < p.ahead.until {
		return
	}
	if p.queue(now) > scaled(p.poolDepth, p.share*aheadQueue) && p.hasPeer(now) {
		p.enqueue()
	}
}

func (p *Part) enqueue() {
	p.next = &Transfer{Timeout: min(max(p.queueDelay(), minTimeout), maxTimeout), ended: make(chan struct{})}
	if p.running != nil {
		p.next.turn = p.running.ended
	}
	p.start(p.next)
}

// Await lets a request that Take has refused wait for the next transfer. It returns nil if the
// other nodes cannot help.
func (p *Part) Await(now, n int64, t mlrefill.Tier) *Ticket {
	if now < p.pauses[t].until || n > p.poolDepth || !p.hasPeer(now) {
		p.askAhead(now)
		return nil
	}
	if p.next == nil {
		p.enqueue()
	}
	if len(p.next.tickets) >= maxTickets {
		return nil
	}
	k := &Ticket{tokens: n, tier: t}
	k.transfer.Store(p.next)
	p.next.tickets = append(p.next.tickets, k)
	p.next.wanted = min(p.next.wanted+n, unlimitedDebt)
	return k
}

// Step returns the next questions of a transfer. The caller sends them at the same time, stores
// the answers in the list, and calls Step again. Without questions, the transfer has ended and all
// its tickets are decided or have moved on. The first Step of a transfer must follow the last one
// of the previous transfer.
//
// If a member is in another region (isFar), there is only one round, which also asks for what the
// tickets lack. Unpaid tickets then move on to the next transfer.
func (p *Part) Step(now int64, t *Transfer) []Question {
	switch t.round++; t.round {
	case 1:
		p.running, p.next = t, nil
		slices.SortStableFunc(t.tickets, func(a, b *Ticket) int { return cmp.Compare(a.tier, b.tier) })
		t.isFar = p.roundTrip >= farRoundTrip
		p.pay(now, t, 0)
		if t.isFar {
			t.questions = p.askAtOnce(now, t)
		} else {
			t.questions = p.askToLevel(now, t)
		}
	case 2:
		spare := p.receive(now, t)
		if t.isFar {
			p.moveOn(t, spare)
			t.questions = nil
		} else {
			t.questions = p.askForTickets(now, t)
		}
	default:
		p.receive(now, t)
		t.questions = nil
	}
	t.asked = now
	if len(t.questions) == 0 {
		p.end(now, t)
	}
	return t.questions
}

// reserve reserves room for up to n µtok and returns its size. It leaves room for the own refill of
// two rounds, which would be lost otherwise. With a queue of 40 and a refill of 3 in a round, it
// reserves at most 34.
//
// It fills the room with placeholder tokens, so that the refill cannot use it. p.level leaves them
// out, so no request can take them, and p.queue counts them as present, so no room is reserved
// twice. receive charges back those that no real token has replaced. Refund adds tokens to the
// bucket, and Charge takes them.
func (p *Part) reserve(now, n int64) int64 {
	n = max(min(n, p.queue(now)-micro(2*p.size.Rate*p.roundTime.Seconds())), 0)
	p.Refund(now, n)
	p.reserved += n
	return n
}

func (p *Part) askToLevel(now int64, t *Transfer) (list []Question) {
	ask := Ask{Share: scaled(mlrefill.Whole, p.share), Tier: mlrefill.Borrowed}
	if !p.hasPeer(now) {
		return nil
	}
	// Each node gives at most its share of Queue, so all that they give fits into the reserved
	// room. With a share of 1/4 and a queue of 40, this node reserves up to 30 for the other 3/4.
	// If it can reserve only 15, it states a queue of 20. What the tickets want counts as queue,
	// too, but only as far as there is room for it.
	if others := 1 - p.share; others > 0 {
		ask.Queue = min(scaled(p.reserve(now, scaled(p.queue(now)+t.wanted, others)), 1/others), unlimitedDebt)
	}
	for i := range p.peers {
		if now >= p.peers[i].silence.until {
			list = append(list, Question{Node: p.peers[i].node, Ask: ask})
		}
	}
	return list
}

// askForTickets asks only for the tickets that the nodes can pay in full, because a part of a
// payment may find no room.
//
// Suppose that a ticket needs 16, and that this node has a level of 10 and a floor of 4. It can pay
// 6, so missing is 10. If B and C have 30 and 20 left, it asks them for 6 and 4, each rounded up by
// a µtok. It withholds its own 6, and the level falls to 4. If both answer, receive pays the ticket
// with 10 + 6. If neither does, the 6 return to the bucket.
func (p *Part) askForTickets(now int64, t *Transfer) (list []Question) {
	level := p.level(now)
	var sum, missing int64
	for _, k := range t.tickets {
		// sum is what the chosen tickets need, and missing is the part of it that this node lacks
		// above the floor of the tier.
		if lack := sum + k.tokens + p.floor(k.tier) - level; lack <= t.elsewhere[k.tier] {
			sum, missing = sum+k.tokens, lack
		}
	}
	if missing <= 0 {
		return nil
	}
	// Draw the other buckets down no further than necessary: ask for the highest floor above which
	// they have enough.
	tier := mlrefill.Borrowed
	for tier > mlrefill.Guaranteed && t.elsewhere[tier] < missing {
		tier--
	}
	givers := slices.DeleteFunc(t.questions, func(q Question) bool { return !q.answered() || q.Answer.Left[tier] <= 0 })
	left := 0.0
	for _, q := range givers {
		left += float64(q.Answer.Left[tier])
	}
	for _, q := range givers {
		need := min(scaled(missing, float64(q.Answer.Left[tier])/left)+1, unlimitedDebt)
		list = append(list, Question{Node: q.Node, Ask: Ask{Need: need, Tier: tier}})
		for i := range tiers {
			t.elsewhere[i] -= q.Answer.Left[i] // the next answer replaces it
		}
	}
	if len(list) > 0 {
		// Set this node's own part of the payment aside, so that no other request takes it during
		// the round. The room is for the case that the tickets stay unpaid. It may be smaller than
		// the amount, which the invariant allows because the tickets are waiting already.
		t.withheld = max(sum-missing, 0)
		p.Charge(now, t.withheld)
		p.reserve(now, t.withheld+missing)
	}
	return list
}

// receive takes the answers of a round and frees the reserved room. It returns the tokens that
// neither a ticket nor that room has taken. They never enter the bucket, even if it has room by
// now. moveOn advances them to waiting tickets, and otherwise they are lost.
func (p *Part) receive(now int64, t *Transfer) (spare int64) {
	var got int64
	for i := range t.questions {
		q := &t.questions[i]
		p.noteAnswer(now, q)
		if !q.answered() {
			continue
		}
		got += q.Answer.Given
		for i := range tiers {
			t.elsewhere[i] += q.Answer.Left[i]
		}
	}
	p.roundTime += (time.Duration(now-t.asked) - p.roundTime) / 4
	t.received += got
	rest := p.pay(now, t, got+t.withheld)
	// The tokens that no ticket has taken replace the placeholders in the reserved room. Remove the
	// other placeholders. Suppose that the level is 2, with 20 placeholders on top, that 15 tokens
	// arrive, and that a ticket takes 10. rest is 5, so 15 placeholders go, and the level is 2 + 5.
	p.Charge(now, p.reserved-min(rest, p.reserved))
	spare = max(rest-p.reserved, 0)
	p.reserved = 0
	// The size is the same, but the depth of the bucket also depends on whether all peers have
	// answered.
	p.Resize(now, p.size)
	return spare
}

// pay pays for the tickets that the received tokens, got, and the bucket together can cover. It
// returns what is left of got.
//
// A ticket takes from got first. With a level of 7 and a floor of 4, a ticket for 10 needs a got of
// at least 7, and the bucket then pays 3. Its credit is its whole amount, because an advance was
// paid by earlier transfers. A credit that expires is lost, so a late request cannot add to a later
// burst.
func (p *Part) pay(now int64, t *Transfer, got int64) int64 {
	t.tickets = slices.DeleteFunc(t.tickets, func(k *Ticket) bool {
		if p.level(now)+got-k.lacks() < p.floor(k.tier) {
			return false
		}
		used := min(got, k.lacks())
		got -= used
		p.Charge(now, k.lacks()-used)
		t.wanted = max(t.wanted-k.lacks(), 0)
		k.credit = k.tokens
		k.expires = now + int64(2*maxTimeout+4*p.roundTrip) // its request wakes when the transfer ends
		k.decided.Store(true)
		return true
	})
	return got
}

// end refuses the remaining tickets and sets the pauses. A short pause loses nothing, because the
// other nodes keep their refill. Pauses double while they have little, because then they are busy,
// too.
func (p *Part) end(now int64, t *Transfer) {
	var refused [tiers]bool
	for _, k := range t.tickets {
		refused[k.tier] = true
		k.decided.Store(true)
	}
	pause := max(p.queueDelay()/(1<<pauseDoublings), minPause)
	// A transfer is fruitful if what the others gave and could still spare exceeds fruitfulLevel of
	// their buckets.
	fruitful := t.received+t.elsewhere[mlrefill.Borrowed] > scaled(p.poolDepth, (1-p.share)*fruitfulLevel)
	if fruitful {
		p.ahead = backoff{}
	}
	p.ahead.extend(now, pause, pauseDoublings)
	for i := range tiers {
		// A tier pauses if one of its tickets was refused, or if the others have nothing left for
		// it. The answer of a far node is old, though: after a fruitful transfer, assume that the
		// node has refilled since.
		hasRefilled := t.isFar && fruitful
		short := refused[i] || (t.elsewhere[i] <= 0 && !hasRefilled)
		if fruitful || !short {
			p.pauses[i] = backoff{}
		}
		if short {
			p.pauses[i].extend(now, pause, pauseDoublings)
		}
	}
	p.totals.Received += float64(t.received) / ratelimit.Token
	p.running, t.tickets = nil, nil
	close(t.ended)
}

// Give answers a valid Ask of another node, and deducts what it gives.
func (p *Part) Give(now int64, ask Ask) (a Answer) {
	level := p.level(now)
	// Queues are level if they are in the proportion of the shares. With shares of 1/2 each, an
	// asking queue of 40 and an own queue of 10, this node gives 20 − 5, and both queues become 25.
	levelling := scaled(ask.Queue, p.share) - scaled(p.limit.Capacity-level, float64(ask.Share)/mlrefill.Whole)
	// Need replaces the levelling amount if it is greater. Either way, this node keeps the floor of
	// the tier, and deducts the tokens before the answer leaves.
	a.Given = max(min(max(ask.Need, levelling), level-p.sharedFloor[ask.Tier]), 0)
	p.Charge(now, a.Given)
	for t := range tiers {
		a.Left[t] = min(max(level-a.Given-p.sharedFloor[t], -unlimitedDebt), unlimitedDebt)
	}
	return a
}
