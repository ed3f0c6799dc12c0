package escrow

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// usedMark is the greatest number of a mark. Eventual limits use the three greatest numbers.
const usedMark = ^crdt.NodeID(0)

// A node stores its rights in the checkpoint of the bucket, which has a level and a list of marks.
// A mark is a pair of a node ID and a number. The constants below are IDs that no node has, and
// serve as the names of fields.
//
// The first mark names the node that owns the rights. A new member starts with a copy of another
// node's records, and must not take that node's rights for its own. Each node with which the owner
// has exchanged rights has two marks under its ID: all that the owner has given to it, and all that
// the owner has received from it.
//
// The other fields depend on the kind of the limit:
//
//   - A refilling limit has its rights in the level. strictUpRoster and strictUpAge date that
//     level.
//   - A limit of concurrency has strictRoster: the version of the list of nodes under which its
//     transfers were made.
//   - A budget has strictUsed, the rights that this node has spent, and omits the following fields
//     while they have their defaults. strictDivision numbers the distribution of the budget among
//     the nodes. strictBefore is what was consumed before the budget was first strict, and
//     strictCarried is the rollover that has moved here from the period before.
//   - A budget that is not strict at present has strictPaused, the consumption when that pause
//     began. strictDormant is set if its limit has been deleted for the whole pause, and
//     strictEventual if a limit that is not strict has counted in it; see paused.go.
//   - A budget with refunds for other nodes has strictOwed and strictOwedClaimed, and five marks
//     for each node with which it has exchanged numbered refunds; see owed.go.
//
// The invariant is that a record gives a node no rights that it has spent or given away. A budget's
// record does not contain the node's part, which follows from the list of nodes, but only what has
// changed since. Suppose that A has a part of 300, has spent 120, has given 50 to B, and has
// received 10 from B. Its marks are (strictMark, A), (strictUsed, 120), (B, 50) and (B, 10). After
// a restart, A has 300 − 120 − 50 + 10 = 140 again.
const (
	strictMark           = usedMark - 3
	strictUsed           = usedMark - 4 // of every budget
	strictBefore         = usedMark - 5
	strictPaused         = usedMark - 6
	strictCarried        = usedMark - 7
	strictRoster         = usedMark - 8 // of every limit of concurrency
	strictUpRoster       = usedMark - 9 // with the next one, the rights.Uptime of the level
	strictUpAge          = usedMark - 10
	strictDivision       = usedMark - 11
	strictUnit           = usedMark - 12 // of a budget of money, which may lose its policy
	strictDormant        = usedMark - 13
	strictEventual       = usedMark - 14
	strictOwed           = usedMark - 15
	strictPeer           = usedMark - 16 // the node to which the next four marks belong
	strictAccepted       = usedMark - 17
	strictNumber         = usedMark - 18
	strictSending        = usedMark - 19
	strictSendingClaimed = usedMark - 20
	strictOwedClaimed    = usedMark - 21
)

func isStrictMark(m storage.Mark) bool { return m.Node == strictMark }

// Owner returns the node whose rights a record contains, if any.
func Owner(k *storage.Checkpoint) (node crdt.NodeID, found bool) {
	at := slices.IndexFunc(k.Marks, isStrictMark)
	if at < 0 {
		return 0, false
	}
	return crdt.NodeID(k.Marks[at].Mark), true
}

// Write adds the account to the record of its bucket.
func (s *Account) Write(k *storage.Checkpoint, self crdt.NodeID, mono int64) {
	mark := func(number crdt.NodeID, value int64) {
		k.Marks = append(k.Marks, storage.Mark{Node: number, Mark: uint64(value)})
	}
	mark(strictMark, int64(self))
	switch s.kind {
	case Refilling:
		k.Level = s.Left(mono)
		up := s.shares.Uptime(mono)
		mark(strictUpRoster, int64(up.Roster))
		mark(strictUpAge, up.Age)
	case Concurrent:
		mark(strictRoster, int64(s.roster))
	case Periodic:
		mark(strictUsed, s.allowance.Used)
		if s.roster != 0 {
			mark(strictDivision, int64(s.roster))
		}
		if s.unit != ratelimit.Token {
			mark(strictUnit, s.unit)
		}
		if s.before != 0 {
			mark(strictBefore, s.before)
		}
		if s.paused {
			mark(strictPaused, s.pausedAt)
		}
		if s.dormant {
			mark(strictDormant, 1)
		}
		if s.eventual {
			mark(strictEventual, 1)
		}
		if s.allowance.Carried != 0 {
			mark(strictCarried, s.allowance.Carried)
		}
		s.owed.write(mark)
	}
	for _, x := range s.allowance.Transfers {
		mark(crdt.NodeID(x.Node), x.Given)
		mark(crdt.NodeID(x.Node), x.Received)
	}
}

// write omits a refund without a number, because a restart must not repeat it.
func (o *owedRefunds) write(mark func(number crdt.NodeID, value int64)) {
	if o.amount != 0 {
		mark(strictOwed, o.amount)
		mark(strictOwedClaimed, o.claimed)
	}
	for _, p := range o.peers {
		if p.sending.Number == 0 {
			p.sending = rights.NumberedRefund{}
		}
		if p.accepted != 0 || p.sending.Amount != 0 {
			mark(strictPeer, int64(p.node))
			mark(strictAccepted, int64(p.accepted))
			mark(strictNumber, int64(p.sending.Number))
			mark(strictSending, p.sending.Amount)
			mark(strictSendingClaimed, p.sending.Claimed)
		}
	}
}

// Read returns the account in a record that this node owns. startMono is the start of the process.
func Read(key string, p *ratelimit.Compiled, k *storage.Checkpoint, shares *rights.Shares, startMono int64) *Account {
	s := empty(key, p)
	stored := s.readAllowance(k.Marks[slices.IndexFunc(k.Marks, isStrictMark)+1:])
	if s.kind == Refilling {
		s.shares = shares
		// AtStart adds only the refill of the time for which earlier processes have provably run
		// since the record, and what later lists of nodes have brought. A level of 50 that was
		// stored 60 s before a crash becomes at most 110 under an unchanged part that refills 1
		// token a second, however long the node was down. Resume lets the bucket refill from the
		// start of this process.
		level := shares.AtStart(k.Level, stored, &p.Limit, s.unit, s.seed)
		s.bucket = shares.Resume(startMono, level, &p.Limit, s.unit, s.seed)
	}
	return s
}

// Save returns the rights to a refilling limit in a form from which this process can continue.
func (s *Account) Save(mono int64) rights.Saved { return s.shares.Save(&s.bucket, mono) }

// Continue is the reverse of Save. The account has the refill of all the time since then.
func Continue(key string, p *ratelimit.Compiled, saved rights.Saved, shares *rights.Shares) *Account {
	s := empty(key, p)
	s.kind = Refilling
	s.shares = shares
	s.bucket = shares.Continue(saved, &p.Limit, s.unit, s.seed)
	return s
}

// readAllowance reads the marks that Write has added after the owner. The marks, and not the
// present policy, decide the kind, because the policy may have changed. The result is the instant
// of a refilling limit's level, on a clock that runs only while the node has its part.
func (s *Account) readAllowance(marks []storage.Mark) (stored rights.Uptime) {
	// Every budget has strictUsed, and every limit of concurrency has strictRoster. A record with
	// neither belongs to a refilling limit.
	s.kind = Refilling
	for ; len(marks) > 0; marks = marks[1:] {
		switch number, value := marks[0].Node, int64(marks[0].Mark); {
		case number == strictUsed:
			s.kind, s.allowance.Used = Periodic, value
		case number == strictDivision:
			s.roster = uint64(value)
		case number == strictUnit:
			s.unit = max(value, 1)
		case number == strictBefore:
			s.before = value
		case number == strictPaused:
			s.paused, s.pausedAt = true, value
		case number == strictDormant:
			s.dormant = true
		case number == strictEventual:
			s.eventual = true
		case number == strictCarried:
			s.allowance.Carried = value
		case number == strictOwed:
			s.owed.amount = value
		case number == strictOwedClaimed:
			s.owed.claimed = value
		case number == strictPeer && len(marks) > 4:
			sending := rights.NumberedRefund{Number: marks[2].Mark, Amount: int64(marks[3].Mark), Claimed: int64(marks[4].Mark)}
			s.owed.peers = append(s.owed.peers, refundPeer{node: uint64(value), accepted: marks[1].Mark, sending: sending})
			marks = marks[4:]
		case number == strictRoster:
			s.kind, s.roster = Concurrent, uint64(value)
		case number == strictUpRoster:
			stored.Roster = uint64(value)
		case number == strictUpAge:
			stored.Age = value
		// Any other ID is a node if it occurs twice in a row. An unknown single mark is skipped.
		case len(marks) > 1 && marks[1].Node == number:
			marks = marks[1:]
			s.allowance.Transfers = append(s.allowance.Transfers, rights.Transfer{Node: uint64(number), Given: value, Received: int64(marks[0].Mark)})
		}
	}
	return stored
}

// Unused turns another node's record of a budget into the marks of a node that has spent nothing
// in the same division. It returns nil for any other record.
//
// A node needs that for a period that began while it was away, and the caller uses it only if the
// node has no record of its own. Without any record, the node would assume that its peers had spent
// their tokens before the budget became strict, and would take its part only of the remainder.
//
// Suppose that A and B have spent 300 of their rights to a budget of 900 while C was away. Without
// a record, C would take a third of 600. With these marks, it has its whole part of 300, which no
// peer can have spent.
//
// The marks keep the division, the unit, strictBefore and strictPaused, so that this node divides
// the same amount as its peers, and pays for the same pause. They omit what the other node has
// spent, carried over, given and received, which would otherwise count on both nodes. They also
// omit strictDormant and strictEventual. These only let the unused rest of a reservation return to
// the rights, so the node can have fewer rights without them, but never more.
func Unused(k *storage.Checkpoint, self crdt.NodeID) []storage.Mark {
	at := slices.IndexFunc(k.Marks, isStrictMark)
	if at < 0 || !slices.ContainsFunc(k.Marks, func(m storage.Mark) bool { return m.Node == strictUsed }) {
		return nil
	}
	marks := []storage.Mark{{Node: strictMark, Mark: uint64(self)}, {Node: strictUsed}}
	for _, m := range k.Marks[at:] {
		if slices.Contains([]crdt.NodeID{strictDivision, strictBefore, strictPaused, strictUnit}, m.Node) {
			marks = append(marks, m)
		}
	}
	return marks
}
