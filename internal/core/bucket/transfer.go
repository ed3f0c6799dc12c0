package bucket

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// Transfer collects rights of other nodes for a request that needs more than this node has. The caller
// of the request waits for it as it waits for the disk, and then repeats the call.
type Transfer struct {
	// After must be over before the first question leaves.
	After commit.Wait

	// Bucket is the key of the limit's bucket. The request lacks Need, of which Room fits into the
	// bucket of this node.
	Bucket     string
	Need, Room int64
	// Budget is set if the limit does not refill, so that there is no bucket to fill.
	Budget bool

	purpose transferPurpose
	call    int64       // the amount of the request if it moves as a whole, else 0
	roster  uint64      // see rights.Ask.Roster
	owner   *strictCell // has reserved the room
	late    *Transfer   // takes over the room that is still free when this one ends

	pressing      bool // see rights.Ask.Pressing
	started, done bool
	ended         chan struct{}

	// A request passes these from one of its transfers to the next.
	extra int64 // tokens for this request that have no room
	tries int   // transfers that the request has started
	waits int   // repetitions of the request while this transfer was open
}

// ExpectLate returns a transfer for the answers that have not arrived when g ends. No request waits for it. The caller ends g first,
// and then the result. The room stays reserved until then, so that the tokens in those answers are not lost.
func (g *Transfer) ExpectLate() *Transfer {
	g.late = &Transfer{Bucket: g.Bucket, Budget: g.Budget, purpose: forLateAnswers, roster: g.roster, owner: g.owner}
	return g.late
}

// Ended implements ratelimit.Pending.
func (g *Transfer) Ended() <-chan struct{} { return g.ended }

// transferOf returns the last transfer of a request for a bucket, or nil.
func transferOf(q *ratelimit.Request, c *cell) *Transfer {
	for _, p := range q.Pending {
		if g, ok := p.(*Transfer); ok && g.Bucket == c.borrowKey() {
			return g
		}
	}
	return nil
}

// transferPurpose reports how much a question asks for.
type transferPurpose uint8

const (
	forRequests    transferPurpose = iota // all that is needed or nothing, and more for the next requests
	forDebt                               // as much of it as there is
	forSurvey                             // nothing
	forLateAnswers                        // it was asked before
	forRefund                             // nothing: the others take back what they have spent
)

func (s *strictCell) newTransfer(c *cell, purpose transferPurpose, need int64) *Transfer {
	return &Transfer{Bucket: c.key(), Need: need, Budget: s.kind != refilling, purpose: purpose, roster: s.roster, owner: s}
}

// credit returns the tokens that have arrived for this request alone.
func (g *Transfer) credit() int64 {
	if g == nil || g.started && !g.done {
		return 0
	}
	return g.extra
}

func (g *Transfer) spend(n int64) int64 {
	n = min(n, g.credit())
	if n > 0 {
		g.extra -= n
	}
	return n
}

// maxTries is how often a request asks the other nodes for the same rights. Other requests of this
// node may take them first.
const maxTries = 4

// prepareTransfer returns a question for what a request lacks, or nil if it must be denied.
func (t *Table) prepareTransfer(c *cell, d *debit, now crdt.Instant, q *ratelimit.Request, missing int64) *Transfer {
	before := d.transfer
	if before != nil && before.started && !before.done { // the caller has waited for that of another limit
		if before.waits++; before.waits > ratelimit.MaxChainLimits {
			return nil // nobody sends it
		}
		return before
	}
	s := c.strict()
	var call int64
	if c.movesWholeCalls(s, now.Mono, d.amount, d.size) {
		call = d.amount
	}
	if before != nil && before.tries >= maxTries {
		if c.fitsElsewhere(s, now.Mono, call) { // the rows do not show refill that a full part has forfeited
			c.setWholeLeft(now.Mono, s.left(now.Mono)+s.leftElsewhere())
		}
		before.tries = 0 // a call that waits for tokens repeats the request later
		return nil
	}
	if s.refunded != c.refunded { // some node has rights again
		s.refunded, s.fruitless, s.quiet = c.refunded, 0, min(s.quiet, s.asked+aheadPause.Nanoseconds())
	}
	if c.fitsElsewhere(s, now.Mono, call) {
		s.quiet = 0
	}
	if !t.mayTransfer(s, now) {
		return nil
	}
	g := s.newTransfer(c, forRequests, missing)
	g.call = call
	if before == nil {
		q.Pending = append(q.Pending, g)
		return g
	}
	g.tries, g.extra = before.tries, before.credit()
	q.Pending[slices.Index(q.Pending, ratelimit.Pending(before))] = g
	return g
}

// aheadPause is the shortest time between two questions in the background about one limit.
const aheadPause = 100 * time.Millisecond

// askAhead asks the other nodes in the background when this node runs low, so that the next requests need
// not wait.
func (t *Table) askAhead(c *cell, s *strictCell, now crdt.Instant) {
	if now.Mono < s.ahead || s.transfer != nil || !t.mayTransfer(s, now) {
		return
	}
	s.ahead = now.Mono + aheadPause.Nanoseconds()
	g := s.newTransfer(c, forRequests, s.unit)
	if s.kind == refilling {
		if g.Room = s.bucket.Reserve(now.Mono, s.bucket.Capacity()/2); g.Room < g.Need {
			g.Need = g.Room
		}
	}
	s.transfer = g
	t.transfers.start(g)
}

// collectDebt asks the other nodes to pay what this node has charged beyond its rights. Otherwise they would admit
// requests with rights that are spent.
func (t *Table) collectDebt(c *cell, now crdt.Instant) {
	if s := c.strict(); s != nil && c.policy.Strict && s.kind != concurrent {
		if debt := -t.strictOf(c, now).left(now.Mono); debt > 0 {
			t.askForDebt(c, s, now, debt)
		}
	}
}

func (t *Table) askForDebt(c *cell, s *strictCell, now crdt.Instant, debt int64) {
	if s.transfer == nil && t.mayTransfer(s, now) {
		s.transfer = s.newTransfer(c, forDebt, debt)
		t.transfers.start(s.transfer)
	}
}

// mayTransfer reports whether it is useful to ask the other nodes.
func (t *Table) mayTransfer(s *strictCell, now crdt.Instant) bool {
	return now.Mono >= s.quiet && len(t.view.Load().Peers) > 0 && s.part != rights.Closed && !s.shares.Frozen() && t.transfers.available()
}

// transferAll starts the questions for all debits that were denied, if all of them lack rights only. The
// call is then repeated.
func (t *Table) transferAll(debits []debit, now crdt.Instant, out *Outcome) bool {
	for i := range debits {
		if d := &debits[i]; d.verdict == denied && !d.mayWait() {
			t.noteDenial(debits)
			return false
		}
	}
	for i := range debits {
		if d := &debits[i]; d.verdict == denied {
			out.Again, out.Wait = true, out.Wait.Join(t.requestRights(d, now))
		}
	}
	var marks Outcome // are raised in the meantime
	for i := range debits {
		if d := &debits[i]; d.amount > 0 && d.c != nil && d.c.limit().Durability == ratelimit.Reserve {
			t.coverLocked(d.sh, d.c, d.amount, &marks)
		}
	}
	out.Wait = out.Wait.Join(marks.Wait)
	return out.Again
}

// mayWait reports whether a denied debit lacks only rights that a transfer or a flush can bring.
func (d *debit) mayWait() bool { return d.transfer != nil || d.awaitsFlush }

// requestRights starts the prepared transfer of a debit, and returns what the request waits for.
func (t *Table) requestRights(d *debit, now crdt.Instant) commit.Wait {
	s, g := d.rights, d.transfer
	switch {
	case d.awaitsFlush:
		return t.node.RequestFlush()
	case g.started:
		return commit.Wait{Peers: g.ended}
	case s.kind == refilling && g.call > 0:
		g.Room = s.bucket.Reserve(now.Mono, g.call)
	case s.kind == refilling:
		g.Room = s.bucket.Reserve(now.Mono, max(g.Need, s.bucket.Capacity()/2))
	}
	s.transfer = g
	g.tries++
	if g.call > 0 {
		s.collecting++
		s.lastCall = g.call
	}
	return t.transfers.start(g)
}

// noteDenial counts the limits that deny for lack of rights. What remains of them for this request is less than it needs.
func (t *Table) noteDenial(debits []debit) {
	for i := range debits {
		d := &debits[i]
		if d.rights == nil {
			continue
		}
		d.left = min(d.left, d.amount-1)
		if d.rights.closed() {
			t.strict.deniedNoRights.Add(1)
		} else if d.rights.unanswered() {
			t.strict.deniedElsewhere.Add(1)
		}
	}
}

// unanswered reports whether a node with a part did not answer the last question.
func (s *strictCell) unanswered() bool {
	return slices.ContainsFunc(s.elsewhere, func(h ratelimit.Holder) bool { return h.Left == unknownLeft })
}

// Transfers returns the questions to send. The caller ends each with EndTransfer.
func (t *Table) Transfers() []*Transfer { return dequeue(&t.transfers, &t.transfers.rights) }

// EndTransfer adds the rights that have arrived, and wakes the caller of the request.
func (t *Table) EndTransfer(now crdt.Instant, g *Transfer, results []TransferResult) {
	if g.started {
		defer t.transfers.end(g.ended)
	}
	sh, c, _ := t.lockCell(now, crdt.KindBucket, g.Bucket, lookup{}) // the transfer ends even if there is no cell
	defer sh.mu.Unlock()
	g.done = true
	if g.call > 0 {
		g.owner.collecting--
	}
	if g.owner.transfer == g {
		g.owner.transfer = nil
	}
	if c == nil {
		return
	}
	t.bindIfDueLocked(sh, c, now)
	if !c.policy.Strict {
		if g.Room > 0 {
			g.owner.bucket.Receive(now.Mono, g.Room, 0, 0)
		}
		return
	}
	s := t.strictOf(c, now)
	if s.kind != g.owner.kind || s.roster != g.roster || g.Room > 0 && s != g.owner {
		return // the limit or its division has changed
	}
	if g.purpose == forRefund {
		s.quiet, s.fruitless = 0, 0
	} else if s.receive(now, g, results) {
		t.markDirtyLocked(sh, c)
		t.collectDebt(c, now)
	}
}

// receive takes the answers to a question, and reports whether rights have arrived.
func (s *strictCell) receive(now crdt.Instant, g *Transfer, results []TransferResult) bool {
	had := s.stock.Left(0)
	var got int64
	for i := range results {
		if a := &results[i]; !a.Silent {
			got += a.Given
			if s.kind != refilling {
				s.stock.Receive(uint64(a.Node), a.Total)
			}
		}
	}
	if s.kind == refilling {
		debt := min(got, max(-s.bucket.Left(now.Mono), 0))
		s.bucket.Return(now.Mono, debt)
		g.extra += max(got-debt-g.Room, 0)
		filled, freed := min(got-debt, g.Room), g.Room
		if g.late != nil {
			g.late.Room, freed = g.Room-filled, filled
		}
		s.bucket.Receive(now.Mono, freed, filled, 0)
	}
	if g.call > 0 && got > 0 && s.spare(now.Mono)+g.extra >= g.call {
		s.kept.add(now.Mono, max(g.call-g.extra, 0))
	}
	if g.purpose != forLateAnswers {
		others := s.noteHolders(results)
		s.asked = now.Mono
		if g.purpose != forSurvey {
			s.backOff(now, g, got, others)
		}
	}
	return got > 0 || s.stock.Left(0) != had
}

// noteHolders lists the nodes that may have rights, and returns what those that answered have left.
func (s *strictCell) noteHolders(results []TransferResult) (others int64) {
	holders := s.shares.Others()
	s.elsewhere = nil
	if s.kind == periodic {
		holders = s.noteLost()
	}
	for _, id := range holders {
		if !slices.ContainsFunc(results, func(a TransferResult) bool { return uint64(a.Node) == id && !a.Silent && a.Strict }) {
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

// noteLost begins the list of the nodes that have rights to a budget with those that are gone. It returns the members.
func (s *strictCell) noteLost() (members []uint64) {
	members, lost := s.shares.Holders(s.start)
	for _, id := range lost {
		s.elsewhere = append(s.elsewhere, ratelimit.Holder{Node: id, Left: unknownLeft, Forgotten: true})
	}
	s.lost = len(lost)
	return members
}

// backOff notes for how long this node does not ask again. If the others had little, it waits until they
// have refilled a part that is worth a question: nothing is lost, since they keep it. The pauses double
// while the others have nothing, because then they are busy, too. Of a budget, every token is worth a
// question, because it does not refill.
func (s *strictCell) backOff(now crdt.Instant, g *Transfer, got, others int64) {
	enough := others+got >= max(s.capacity()/16, g.Need)
	if s.kind != refilling {
		enough = others+max(s.left(now.Mono), 0) > 0
	}
	if enough || s.kind == concurrent && !s.unanswered() { // a node asks for places only if it knows of fewer holds than places
		s.quiet, s.fruitless = 0, 0
		return
	}
	least, most := time.Second, 32*time.Second
	switch s.kind {
	case concurrent:
		least, most = 10*time.Millisecond, aheadPause
	case refilling:
		fill := s.bucket.TimeToFill()
		least, most = min(max(fill/64, 10*time.Millisecond), least), min(max(fill/8, 10*time.Millisecond), most)
	}
	if got > 0 {
		s.fruitless = 0
	}
	pause := min(least<<min(s.fruitless, 10), most)
	if len(s.elsewhere) > s.lost { // a node that does not answer now may do so soon
		pause = min(pause, time.Second)
	}
	s.fruitless = min(s.fruitless+1, 100)
	s.quiet = now.Mono + pause.Nanoseconds()
}
