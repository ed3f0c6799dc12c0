package rights

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// A node that shuts down cleanly cannot know whether it returns. Its parts of the running budgets
// would be unusable until their periods end, so it hands them to another node. The record of that
// handover is called a will, and the node that takes over is its heir.
//
// A will cannot list every budget, because most agents have no record on the node. So it has
// seats. A seat is a position in a roster, for the periods that begin in an interval, and gives a
// part of every budget: one of three seats gives 100 of a budget of 300, and 3,000 of a budget of
// 9,000. For each budget of which the node has a record, a balance corrects that part. Suppose
// that A has spent 40 of its 100 tokens, and stops. Its heir gains 100 by the seat and loses 40 by
// the balance.
//
// The invariant is that at most one node ever executes a will, and that its writer has given up
// the rights before:
//
//	will on disk ──► an heir accepts ──► acceptance on disk ──► the heir executes the will
//
// The will, the emptied stocks and the statement that cedes the seats enter one flush, so the will
// binds A even if A returns.
//
// A will names several heirs in order, because they may be stopping, too. If B and C both took A's
// 60 tokens, the budget would be exceeded by 60. So an heir may accept only when all heirs before
// it have provably declined. Each heir is named with its term, a number that rises when that node
// makes a will of its own. C may accept when B's statement shows a later term, and no acceptance
// of this will. Unless A leaves for good, its last heir is A itself in its next term, for a
// cluster that stops as a whole.
//
// The file uses these terms:
//
//   - A roster is a numbered list of the nodes that have equal parts of every strict limit. It is
//     agreed once no node uses an earlier one.
//   - A statement is what one node publishes about its rosters and its parts.
//   - Rights are the tokens of a strict limit that a node may spend without asking another node.

// Seat is one node's part of the budgets of all periods that begin in an interval.
type Seat struct {
	Roster uint64 `json:"roster"` // the version
	From   int64  `json:"from"`   // unix ms
	Until  int64  `json:"until"`
	At     int    `json:"at"` // position among the nodes of the roster
	Of     int    `json:"of"` // number of these nodes
}

// Seats are parts of budgets that no roster of their holder describes.
type Seats []Seat

// Budget returns the part of a budget whose period begins at start, in unix ms.
func (s Seats) Budget(start, size, unit int64, seed uint64) (amount int64) {
	for _, seat := range s {
		if seat.covers(start) {
			amount += partAt(seat.At, seat.Of, size, unit, seed).amount
		}
	}
	return amount
}

func (s Seat) covers(start int64) bool { return s.From <= start && start < s.Until }

// between returns the seats for the periods that begin in an interval.
func (s Seats) between(from, until int64) (cut Seats) {
	for _, seat := range s {
		if seat.From, seat.Until = max(seat.From, from), min(seat.Until, until); seat.From < seat.Until {
			cut = append(cut, seat)
		}
	}
	return cut
}

// endedBy returns the seats without the periods that a later roster divides.
func (s Seats) endedBy(r *Roster) Seats {
	if !slices.ContainsFunc(s, func(seat Seat) bool { return seat.Roster < r.Version && seat.Until > r.From }) {
		return s
	}
	s = slices.Clone(s)
	for i := range s {
		if s[i].Roster < r.Version {
			s[i].Until = min(s[i].Until, r.From)
		}
	}
	return s.between(math.MinInt64, math.MaxInt64)
}

// maxSeats bounds the size of a statement.
const maxSeats = 256

// bounded returns at most maxSeats seats. If there are more, it joins adjacent ones, such as 10:00
// to 10:15 and 10:15 to 10:30. If that is not enough, it drops those in which a period is least
// likely to begin: first by their need, and then the shortest.
func (r *Rosters) bounded(s Seats) Seats {
	if len(s) <= maxSeats {
		return s
	}
	var joined Seats
	for _, seat := range slices.SortedStableFunc(slices.Values(s), func(a, b Seat) int {
		return cmp.Or(cmp.Compare(a.Of, b.Of), cmp.Compare(a.At, b.At), cmp.Compare(a.From, b.From))
	}) {
		if n := len(joined) - 1; n >= 0 && joined[n].Until == seat.From && joined[n].At == seat.At && joined[n].Of == seat.Of {
			joined[n].Until, joined[n].Roster = seat.Until, max(joined[n].Roster, seat.Roster)
		} else {
			joined = append(joined, seat)
		}
	}
	starts := r.starts()
	slices.SortStableFunc(joined, func(a, b Seat) int {
		return cmp.Or(cmp.Compare(b.need(starts, r.own.Horizon), a.need(starts, r.own.Horizon)), cmp.Compare(b.Until-b.From, a.Until-a.From))
	})
	return joined[:min(len(joined), maxSeats)]
}

// starts returns the Starts of all nodes, ascending.
func (r *Rosters) starts() (starts []int64) {
	for of := range r.statements {
		starts = append(starts, of.Starts...)
	}
	slices.Sort(starts)
	return starts
}

const dayMS = int64(24 * time.Hour / time.Millisecond)

// need ranks a seat by how likely a running period begins in it:
//
//   - 2 if a period that some node uses begins in it, if it reaches into the last two days before
//     the horizon, or if it is the first seat, which covers the budgets without periods.
//   - 1 if this month or the last one begins in it, in some time zone.
//   - 0 otherwise.
func (s Seat) need(starts []int64, horizon int64) int {
	const zones = dayMS * 14 / 24
	at, _ := slices.BinarySearch(starts, s.From)
	month := monthStart(min(s.Until, horizon) + zones)
	switch {
	case s.From == 0, s.Until > horizon-2*dayMS, at < len(starts) && starts[at] < s.Until:
		return 2
	case s.From <= month+zones && month > horizon-63*dayMS:
		return 1
	}
	return 0
}

// maxStarts bounds the size of a statement.
const maxStarts = 128

// NoteStart states that a budget is in use whose period began at start, more than a day ago. All
// nodes then keep its seats.
func (r *Rosters) NoteStart(start int64) {
	if at := slices.Index(r.own.Starts, start); r.closed || !r.Known() || at >= 0 && at < maxStarts/2 {
		return
	}
	starts := slices.DeleteFunc(slices.Clone(r.own.Starts), func(s int64) bool { return s == start })
	r.own.Starts = slices.Insert(starts[:min(len(starts), maxStarts-1)], 0, start)
	r.changed()
}

// rosterSeats returns the seats that the agreed rosters give to the node.
func (s *Statement) rosterSeats() (seats Seats) {
	until := int64(math.MaxInt64)
	for _, r := range slices.Backward(s.Rosters) {
		if at, listed := slices.BinarySearch(r.Nodes, s.Node); listed && r.Agreed && r.From < until {
			seats = append(seats, Seat{Roster: r.Version, From: r.From, Until: until, At: at, Of: len(r.Nodes)})
		}
		until = min(until, r.From)
	}
	return seats
}

// allSeats returns the seats from rosters, and the other ones.
func (s *Statement) allSeats() Seats { return append(s.rosterSeats(), s.Seats...) }

// weight returns the node's part of the budgets of this month, plus its part of a period that
// begins now.
func (s *Statement) weight(wall int64) float64 {
	seats := s.allSeats()
	return seats.share(wall) + seats.share(monthStart(wall))
}

// holder is what another node has stated about its parts of budgets.
type holder struct {
	node                   uint64
	seats                  Seats
	stopped, outside, gone bool
	borrows                bool // it runs, and may open holds on borrowed places
	earlier                bool // it runs a version of clawd that knows no wills
}

// holders returns the other nodes that have seats, or have stopped.
func (r *Rosters) holders() (list []holder) {
	for i := range r.peers {
		s := &r.peers[i]
		h := holder{node: s.Node, stopped: s.Stopped, outside: s.outside() != nil, gone: slices.Contains(r.gone, s.Node), earlier: s.Term == 0}
		h.borrows = s.joins() && !s.Stopped
		if s.Division >= r.own.Division {
			h.seats = s.allSeats()
		}
		if h.gone && len(h.seats) > 0 {
			h.seats = r.Inheritance(&Will{Seats: h.seats})
		}
		if len(h.seats) > 0 || !h.gone {
			list = append(list, h)
		}
	}
	return list
}

// Holders returns the other nodes that may have rights to the budgets of a period: members, and
// nodes that are gone without a will.
func (s *Shares) Holders(start int64) (members, lost []uint64) {
	members = s.Others()
	for _, h := range s.holders {
		seated := slices.ContainsFunc(h.seats, func(seat Seat) bool { return seat.covers(start) })
		if h.gone || h.stopped && !seated {
			members = slices.DeleteFunc(members, func(id uint64) bool { return id == h.node })
		}
		if h.gone && seated {
			lost = append(lost, h.node)
		} else if seated && !slices.Contains(members, h.node) {
			members = append(members, h.node)
		}
	}
	return members, lost
}

// Stopped returns the members that have shut down cleanly but have kept rights. Such a member is
// still in the roster, or still has a part of the running budgets.
func (s *Shares) Stopped() (nodes []uint64) {
	for _, h := range s.holders {
		hasPart := !h.outside || h.seats.Cover(0)
		if h.stopped && hasPart && !h.gone {
			nodes = append(nodes, h.node)
		}
	}
	return nodes
}

// Keeps reports whether another node has places for its holds, and extends them when it is asked
// to.
func (s *Shares) Keeps(node uint64) bool {
	return slices.ContainsFunc(s.holders, func(h holder) bool {
		return h.node == node && (!h.outside || h.borrows) && !h.gone && !h.earlier
	})
}

// Lost returns the part of the running budgets, from 0 to 1, that nodes had which are gone without
// a will.
func (s *Shares) Lost(wall int64) float64 {
	return s.running(wall, func(h *holder) bool { return h.gone })
}

// Running returns another node's part of the running budgets, from 0 to 1.
func (s *Shares) Running(wall int64, node uint64) float64 {
	return s.running(wall, func(h *holder) bool { return h.node == node })
}

// Largest returns the member with the largest part of the running budgets, and that part. The part
// is 0 if no second member could share it.
func (s *Shares) Largest(wall int64) (node uint64, part float64) {
	if !slices.ContainsFunc(s.holders, func(h holder) bool { return !h.gone && !(h.stopped && h.outside) }) {
		return 0, 0
	}
	own := Statement{Node: s.self, Rosters: s.rosters, Seats: s.seats}
	all := Shares{endless: s.endless, holders: append([]holder{{node: s.self, seats: own.allSeats()}}, s.holders...)}
	for _, h := range all.holders {
		if has := all.Running(wall, h.node); !h.gone && has > part {
			node, part = h.node, has
		}
	}
	return node, part
}

// running returns the largest part that some nodes have of a period that begins now, of this
// month, or of a budget without periods.
func (s *Shares) running(wall int64, of func(*holder) bool) (most float64) {
	starts := []int64{wall, monthStart(wall)}
	if s.endless {
		starts = append(starts, 0)
	}
	for _, start := range starts {
		var part float64
		for i := range s.holders {
			if h := &s.holders[i]; of(h) {
				part += float64(h.seats.Budget(start, maxDebt, 1, 0)) / maxDebt
			}
		}
		most = max(most, part)
	}
	return most
}

// endless reports whether a node has used a budget without periods, whose start is in 1970.
func (r *Rosters) endless() bool {
	for s := range r.statements {
		if slices.ContainsFunc(s.Starts, func(start int64) bool { return start < dayMS }) {
			return true
		}
	}
	return false
}

// monthStart returns the start of the month in UTC. A month is the longest usual period. Both
// instants are in unix ms.
func monthStart(wall int64) int64 {
	year, month, _ := time.UnixMilli(wall).UTC().Date()
	return time.Date(year, month, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
}

// WillID identifies a will by its node, and by the term that the will has ended.
type WillID struct {
	Node uint64 `json:"node"`
	Term uint64 `json:"term"`
}

// Heir is a node that may accept a will during one of its terms.
type Heir struct {
	Node uint64 `json:"node"`
	Term uint64 `json:"term"`
}

// Will hands over the budgets of all periods that begin before Until. Most budgets have no record
// on the node, so the seats describe them. For each of the others, the caller adds a [Balance].
type Will struct {
	WillID
	Heirs []Heir `json:"heirs"`
	Seats Seats  `json:"seats"`
	Until int64  `json:"until"` // unix ms
	// Division is the division to which the seats and balances belong. A later one makes them
	// void.
	Division uint64 `json:"division,omitempty"`
}

// Valid reports whether the seats of a received will are parts of a roster.
func (w *Will) Valid() bool {
	return !slices.ContainsFunc(w.Seats, func(s Seat) bool { return s.At < 0 || s.At >= s.Of || s.From < 0 })
}

// Balance is the state of one budget in a will.
type Balance struct {
	Bucket  []byte `json:"bucket"`
	Beyond  int64  `json:"beyond,omitempty"`  // what the node had left, minus Carried and the part of its seats
	Carried int64  `json:"carried,omitempty"` // see [Stock]
	Used    int64  `json:"used,omitempty"`    // what a refund may return; Beyond already lacks it
	// Basis is nil in the balances of releases up to 0.8.0.
	Basis *Basis `json:"basis,omitempty"`
}

// Basis is how the node of a balance has divided its budget.
type Basis struct {
	Before   int64 `json:"before,omitempty"` // consumed without rights; the seats divide the rest
	Unit     int64 `json:"unit,omitempty"`
	Paused   bool  `json:"paused,omitempty"` // the budget was not strict, so its size was unknown
	PausedAt int64 `json:"paused_at,omitempty"`
}

// Acceptance states that a node is the one heir of a will.
type Acceptance struct {
	Will     WillID `json:"will"`
	Term     uint64 `json:"term"` // of the heir
	Executed bool   `json:"executed,omitempty"`
}

// maxAccepted bounds the size of a statement.
const maxAccepted = 64

const (
	revisionOfGifts  = 1 // the node inherits open holds, and gives inherited seats away
	revisionOfSplits = 2 // it also gives the seats of earlier rosters, and pieces of seats
)

// SetRuns sets the present process of each node, as far as it is known.
func (r *Rosters) SetRuns(runs map[uint64]uint64) { r.runs = runs }

// hasRights reports whether the present process of a node has stated that it has the node's
// rights. A process on a backup or a copy never does. Suppose that run 7 of B has written its
// statement, and run 8 starts on a backup. A will then passes over B. Run 8 could not decline
// instead, because it cannot know whether another process of B has accepted that will.
func (r *Rosters) hasRights(s *Statement) bool {
	return s.Run == 0 || r.runs[s.Node] == 0 || s.Run == r.runs[s.Node]
}

// Serve states that this node runs and can accept wills. The caller calls it periodically.
func (r *Rosters) Serve() {
	if r.closed || r.stopping || !r.Known() {
		return
	}
	if r.own.Revision != revisionOfSplits || r.own.Run != r.runs[r.own.Node] {
		r.own.Revision = revisionOfSplits
		r.own.Run = r.runs[r.own.Node]
		r.changed()
	}
	if r.own.Term != 0 && !r.own.Stopped && (r.own.Leaving == 0 || r.declining) {
		return
	}
	r.changed()
	r.own.Stopped, r.own.Leaving = false, 0
	if r.own.Term == 0 { // an earlier version may have dropped the acceptances
		r.own.Term, r.own.Unlisted = r.own.Epoch, r.own.Epoch-1
	}
}

// Decline makes this process accept no further wills, because it is about to stop.
func (r *Rosters) Decline() { r.declining = true }

// Stop ends the use of budgets in this process, and states for how long the node has run.
func (r *Rosters) Stop() {
	r.stopping = true
	if !r.closed && r.Known() {
		r.own.Stopped = true
		if r.newest().lists(r.own.Node) {
			r.own.Leaving = 0 // the others could not agree on a roster without this node any more
		}
		r.changed()
	}
}

// Will returns what this node can hand to one of the reachable nodes, and changes nothing.
// permanent is set if the node leaves the cluster. Otherwise, the node may return, so it names
// itself as the last heir.
func (r *Rosters) Will(wall int64, reachable []uint64, permanent bool) (w Will, ok bool) {
	if !r.mayMakeWill() || (!permanent && r.WouldGather(reachable)) {
		return w, false
	}
	heirs, until := r.extentOfWill(r.eligibleHeirs(wall, reachable), permanent)
	w = Will{
		WillID: WillID{r.own.Node, r.own.Term}, Heirs: termsOf(heirs),
		Seats: r.own.allSeats().between(math.MinInt64, until), Until: until, Division: r.own.Division,
	}
	if !permanent {
		w.Heirs = append(w.Heirs, Heir{r.own.Node, r.own.Term + 1})
	}
	return w, len(heirs) > 0
}

// mayMakeWill reports whether seats describe all that this node has.
func (r *Rosters) mayMakeWill() bool {
	inheriting := slices.ContainsFunc(r.own.Accepted, func(a Acceptance) bool { return !a.Executed })
	if r.closed || r.own.Term == 0 || inheriting {
		return false
	}
	// Until the newest roster is agreed, the node uses the smaller of its old and its new part for
	// the periods from the roster's From on. A seat cannot describe such a part.
	x := r.newest()
	usesTwoRosters := r.Agreed() && x.From < r.own.Horizon
	return x.Agreed || !x.Anew && !usesTwoRosters
}

// eligibleHeirs returns the reachable nodes that can use an inheritance. Those with the smallest
// parts come first, so that rights do not gather on one node.
func (r *Rosters) eligibleHeirs(wall int64, reachable []uint64) (heirs []*Statement) {
	for i := range r.peers {
		s := &r.peers[i]
		usesBudgets := s.Term != 0 && s.Horizon > 0 && r.hasRights(s)
		if r.stays(s) && usesBudgets && slices.Contains(reachable, s.Node) {
			heirs = append(heirs, s)
		}
	}
	slices.SortStableFunc(heirs, func(a, b *Statement) int { return cmp.Compare(a.weight(wall), b.weight(wall)) })
	return heirs
}

// extentOfWill returns the heirs of a will, and the start of the first period that the will does
// not hand over.
//
// A will covers the periods up to the horizon. A node that has left the roster or the cluster also
// hands over the later periods, which the next roster may divide again. Only nodes of the agreed
// roster can inherit those: no roster is agreed without them, so they learn where the seats end.
func (r *Rosters) extentOfWill(eligible []*Statement, permanent bool) (heirs []*Statement, until int64) {
	inRoster := slices.DeleteFunc(slices.Clone(eligible), func(s *Statement) bool { return !r.Agreed() || !r.own.inUse()[0].lists(s.Node) })
	rosterWithout := r.own.outside()
	switch {
	case len(inRoster) > 0 && rosterWithout != nil:
		return inRoster, max(r.own.Horizon, rosterWithout.From)
	case len(inRoster) > 0 && permanent:
		return inRoster, math.MaxInt64
	}
	return eligible, r.own.Horizon
}

// termsOf names nodes as heirs during their present terms.
func termsOf(nodes []*Statement) (heirs []Heir) {
	for _, s := range nodes {
		heirs = append(heirs, Heir{s.Node, s.Term})
	}
	return heirs
}

// PassesHolds reports whether each heir of a will would take the custody of open holds.
func (r *Rosters) PassesHolds(w *Will) bool {
	return !slices.ContainsFunc(w.Heirs, func(h Heir) bool {
		return h.Node != r.own.Node && r.statement(h.Node).Revision < revisionOfGifts
	})
}

// Cede gives up what a will hands over. The statement, the will and the emptied stocks must reach
// the disk together. The rosters themselves lose the periods, so that earlier versions of clawd
// are bound, too.
func (r *Rosters) Cede(w *Will) {
	r.own.cede(w.Until)
	r.own.Term++
	r.changed()
}

// cede gives up the budgets of all periods that begin before until.
func (s *Statement) cede(until int64) {
	for i := range s.Rosters {
		s.Rosters[i].From = max(s.Rosters[i].From, until)
	}
	s.Seats = s.Seats.between(until, math.MaxInt64)
}

// IsHeir reports whether this node may accept a will, or has accepted it and has yet to execute it.
func (r *Rosters) IsHeir(w *Will) bool {
	if x := r.newest(); w.Division > r.own.Division || x != nil && x.Anew && !x.Agreed {
		return false
	}
	if a := r.own.acceptance(w.WillID); a != nil || r.closed {
		return !r.closed && !a.Executed
	}
	for _, h := range w.Heirs {
		if h == (Heir{r.own.Node, r.own.Term}) {
			return !r.declining
		}
		if r.MayAccept(h, w.WillID) {
			return false
		}
	}
	return false
}

// MayAccept reports whether an heir has not declined a will, as far as this node knows.
func (r *Rosters) MayAccept(h Heir, id WillID) bool {
	s := r.statement(h.Node)
	if h.Node == r.own.Node {
		s = &r.own
	}
	return s == nil || !s.declines(id, h.Term)
}

func (s *Statement) acceptance(id WillID) *Acceptance {
	if at := slices.IndexFunc(s.Accepted, func(a Acceptance) bool { return a.Will == id }); at >= 0 {
		return &s.Accepted[at]
	}
	return nil
}

// declines reports whether the statement proves that a term has ended without an acceptance of the
// will. It proves nothing about the terms up to Unlisted, whose acceptances it may have dropped.
func (s *Statement) declines(id WillID, term uint64) bool {
	return s.Term > term && s.Unlisted < term && s.acceptance(id) == nil
}

// Accept accepts a will for which IsHeir is true. It reports whether the acceptance is on disk.
// Only then may the caller execute the will: a crash could otherwise make this node decline a will
// whose rights it has spent.
func (r *Rosters) Accept(w *Will) (saved bool) {
	if r.own.acceptance(w.WillID) == nil {
		r.own.Accepted = append(r.own.Accepted, Acceptance{Will: w.WillID, Term: r.own.Term})
		r.changed()
	}
	return slices.ContainsFunc(r.savedAccepted, func(a Acceptance) bool { return a.Will == w.WillID })
}

// Void reports whether the budgets of a will were divided again since.
func (r *Rosters) Void(w *Will) bool { return w.Division < r.own.Division }

// Inheritance returns the seats of a will that no later roster has ended.
func (r *Rosters) Inheritance(w *Will) Seats {
	seats := w.Seats
	for _, x := range r.own.Rosters {
		x.From = cmp.Or(x.Began, x.From)
		seats = seats.endedBy(&x)
	}
	return seats
}

// Execute takes the seats of an accepted will. The caller has added the balances to its stocks,
// and stores them together with the statement and the deletion of the will.
func (r *Rosters) Execute(w *Will) {
	if !r.Void(w) {
		r.own.Seats = r.bounded(slices.Concat(r.own.Seats, r.Inheritance(w)))
	}
	r.own.acceptance(w.WillID).Executed = true
	for len(r.own.Accepted) > maxAccepted && r.own.Accepted[0].Executed {
		r.own.Unlisted = max(r.own.Unlisted, r.own.Accepted[0].Term)
		r.own.Accepted = r.own.Accepted[1:]
	}
	r.changed()
}
