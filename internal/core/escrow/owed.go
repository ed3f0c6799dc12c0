package escrow

import (
	"slices"

	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A budget does not refill, so a refund that never reaches the node that has spent the rights is
// missing for the whole period, and of a prepaid balance for ever. Suppose that B has spent 40, and
// is down when A books their refund. A then owes the 40, stores that in its record, and asks again
// until it finds nodes that have spent them.
//
// The invariant is that each owed token returns at most once. A moves an amount from what it owes
// into a numbered refund for one node, and stores that before the message leaves. The receiver takes
// each number once, and stores that before it answers. So A can repeat the message after a lost
// answer, or after a crash of either node. If the receiver has spent less than the amount by then,
// it owes the remainder itself.
//
// If no node has spent anything, two nodes have booked the same refund. A plain refund is then
// dropped. A claimed refund, such as a void, stays owed, because one of the two nodes will undo its
// own. Suppose that A and C both void the 40. B takes back C's refund, and A finds no receiver. If C
// then undoes its void, it pays 40 from its rights, and A's refund must make up for those.

// owedRefunds is the part of an account that has the refunds for other nodes.
type owedRefunds struct {
	amount       int64 // that has no receiver yet
	claimed      int64 // the part of amount that is never dropped
	fruitless    int   // surveys in a row in which all members have answered, and none had spent anything
	peers        []refundPeer
	isForwarding bool // a result of ForwardOwed has not ended
}

// refundPeer has the numbered refunds between this node and another one.
type refundPeer struct {
	node     uint64
	accepted uint64                // the number of the last refund from that node
	sending  rights.NumberedRefund // which that node has not confirmed
}

func (o *owedRefunds) peer(node uint64) *refundPeer {
	i := slices.IndexFunc(o.peers, func(p refundPeer) bool { return p.node == node })
	if i < 0 {
		i = len(o.peers)
		o.peers = append(o.peers, refundPeer{node: node})
	}
	return &o.peers[i]
}

func (o *owedRefunds) isSending() bool {
	return slices.ContainsFunc(o.peers, func(p refundPeer) bool { return p.sending.Amount > 0 })
}

// reduce takes n from the amount, first from its plain part. It returns the claimed part of n.
func (o *owedRefunds) reduce(n int64) (claimed int64) {
	o.amount -= n
	claimed = max(o.claimed-o.amount, 0)
	o.claimed -= claimed
	return claimed
}

// forgive drops what this node owes, and keeps the numbers that it has accepted.
func (o *owedRefunds) forgive() {
	o.reduce(o.amount)
	for i := range o.peers {
		o.peers[i].sending = rights.NumberedRefund{}
	}
}

// Owe adds the rest of a refund to what this node must return to the other nodes. claimed is the
// part of n whose duplicates the nodes undo.
func (s *Account) Owe(n, claimed int64) {
	s.owed.amount += n
	s.owed.claimed += min(max(claimed, 0), n)
	s.RetryOwed()
}

// maxFruitless is the number of surveys after which the nodes have undone any duplicate refund.
const maxFruitless = 10

// Owes reports whether some refund has not reached its node, and another attempt is useful.
func (s *Account) Owes() bool {
	return s.owed.amount > 0 && s.owed.fruitless < maxFruitless || s.owed.isSending()
}

// RetryOwed notes that some node may have spent rights since the last survey.
func (s *Account) RetryOwed() { s.owed.fruitless = 0 }

// OffsetOwed pays up to n of a charge with refunds that have no receiver yet, and returns the
// remainder of the charge.
func (s *Account) OffsetOwed(n int64) (rest int64) {
	offset := min(n, s.owed.amount)
	s.owed.amount -= offset
	s.owed.claimed = max(s.owed.claimed-offset, 0) // The charge undoes a claimed refund.
	return n - offset
}

// ForwardOwed returns a transfer that delivers the numbered refunds, and asks all nodes what they
// have spent. It returns nil if this node owes nothing, or must wait. The account must be on the
// disk before the transfer begins.
func (s *Account) ForwardOwed(key string) *Transfer {
	if !s.Owes() || s.owed.isForwarding || s.Closed() {
		return nil
	}
	s.owed.isForwarding = true
	g := s.newTransfer(key, forOwedRefunds, s.owed.amount-s.owed.claimed)
	g.refunds = make(map[uint64]rights.NumberedRefund)
	for i := range s.owed.peers {
		p := &s.owed.peers[i]
		g.refunds[p.node] = p.sending
	}
	return g
}

// deliverOwed is Collect for a result of ForwardOwed.
func (g *Transfer) deliverOwed(results []Result, ask func([]Question)) {
	g.round(results, func(list []Question) {
		for i := range list {
			list[i].Ask.Numbered = new(g.refunds[uint64(list[i].Node)])
		}
		ask(list)
	}, func(*Result) (need, wish int64) { return 0, 0 })
}

// AcceptNumbered takes the refund of a peer, unless it has taken it before. It returns the number
// that the peer's next refund must have. The account must be on the disk before a number above 1
// leaves.
func (s *Account) AcceptNumbered(mono int64, from uint64, refund rights.NumberedRefund) (next uint64) {
	p := s.owed.peer(from)
	if refund.Amount > 0 && refund.Number == p.accepted+1 {
		p.accepted = refund.Number
		s.Owe(s.Refund(mono, refund.Amount, 0), refund.Claimed)
	}
	return p.accepted + 1
}

// AddressOwed takes the answers to a result of ForwardOwed, after Receive. It divides what this node
// owes among the nodes that have spent something, and reports whether one has a new refund to get.
// Any other transfer gets no new refund.
func (s *Account) AddressOwed(mono int64, g *Transfer, results []Result) (hasNewRefund bool) {
	if g.purpose == forRequests {
		s.RetryOwed()
	}
	if g.purpose != forOwedRefunds || s.kind != Periodic || s.roster != g.roster {
		return false
	}
	o := &s.owed
	o.isForwarding = false
	// This node may have taken over the spending of a node that has left.
	o.reduce(o.amount - s.Refund(mono, o.amount, 0))
	hasAllAnswers := !slices.ContainsFunc(s.elsewhere, func(h ratelimit.Holder) bool { return h.Left == unknownLeft && !h.Forgotten })
	for i := range results {
		a := &results[i]
		if a.Silent || !a.Strict {
			continue
		}
		if a.NextRefund == 0 { // The peer does not know the limit as a budget yet.
			hasAllAnswers = false
			continue
		}
		p := o.peer(uint64(a.Node))
		if p.sending.Amount > 0 && p.sending.Number == a.NextRefund {
			continue // The refund has not arrived.
		}
		p.sending = rights.NumberedRefund{Number: a.NextRefund, Amount: max(min(a.Spent, o.amount), 0)}
		p.sending.Claimed = o.reduce(p.sending.Amount)
		hasNewRefund = hasNewRefund || p.sending.Amount > 0
	}
	// The plain refunds that were owed when the questions left are dropped if all members have
	// answered, and none has anything left to take back.
	if hasAllAnswers && !o.isSending() {
		o.reduce(min(o.amount-o.claimed, g.Need))
		o.fruitless++
	}
	return hasNewRefund
}
