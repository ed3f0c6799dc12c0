package rights

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// A node that shuts down cleanly cannot know whether it returns. Its parts of the running budgets
// would be unusable until their periods end, so it hands them to another node. It writes a record
// of that handover. The node that takes over is called the recipient.
//
// A handover cannot list every budget, because most agents have no record on the node. So it has
// entitlements. An entitlement is a position in a roster, for the periods that begin in an
// interval, and gives a part of every budget: one of three entitlements gives 100 of a budget of
// 300, and 3,000 of a budget of 9,000. For each budget of which the node has a record, a balance
// corrects that part. Suppose that A has spent 40 of its 100 tokens, and stops. Its recipient gains
// 100 by the entitlement and loses 40 by the balance.
//
// The invariant is that at most one node ever executes a handover, and that its writer has given up
// the rights before:
//
//	handover on disk ──► a recipient accepts ──► acceptance on disk ──► the recipient executes it
//
// The handover, the emptied allowances and the declaration that cedes the entitlements enter one
// flush, so the handover binds A even if A returns.
//
// A handover names several recipients in order, because they may be stopping, too. If B and C both
// took A's 60 tokens, the budget would be exceeded by 60. So a recipient may accept only when all
// recipients before it have provably declined. Each recipient is named with its term. C may accept
// when B's declaration shows a later term, and no acceptance of this handover. Unless A leaves for
// good, its last recipient is A itself in its next term, for a cluster that stops as a whole.
//
// A later roster may divide future periods that a handover also covers. The recipient therefore
// takes only the periods before that roster's From; see Inheritance.
//
// A node's term is 0 if it runs a release that knows no handovers. Such a node is never a
// recipient. A node stays unless it has stopped, has asked for a roster without itself (Leaving),
// is gone, or is not expected to keep running; see stays. A node may borrow places while it waits
// for its first roster; see borrow.go.

// Entitlement is one node's part of the budgets of all periods that begin in an interval.
type Entitlement struct {
	Roster uint64 `json:"roster"` // the version
	From   int64  `json:"from"`   // unix ms
	Until  int64  `json:"until"`
	At     int    `json:"at"` // position among the nodes of the roster
	Of     int    `json:"of"` // number of these nodes
}

// Entitlements are parts of budgets that no roster of their holder describes.
type Entitlements []Entitlement

// Budget returns the part of a budget whose period begins at start, in unix ms.
func (s Entitlements) Budget(start, size, unit int64, seed uint64) (amount int64) {
	for _, entitlement := range s {
		if entitlement.covers(start) {
			amount += partAt(entitlement.At, entitlement.Of, size, unit, seed).amount
		}
	}
	return amount
}

func (s Entitlement) covers(start int64) bool { return s.From <= start && start < s.Until }

// between returns the entitlements for the periods that begin in an interval.
func (s Entitlements) between(from, until int64) (cut Entitlements) {
	for _, entitlement := range s {
		entitlement.From, entitlement.Until = max(entitlement.From, from), min(entitlement.Until, until)
		if entitlement.From < entitlement.Until {
			cut = append(cut, entitlement)
		}
	}
	return cut
}

// endedBy returns the entitlements without the periods that a later roster divides. An entitlement
// of roster 1 from Monday on ends on Wednesday if roster 2 has that From. Otherwise, the periods
// from Wednesday on would be divided twice.
func (s Entitlements) endedBy(r *Roster) Entitlements {
	if !slices.ContainsFunc(s, func(entitlement Entitlement) bool {
		return entitlement.Roster < r.Version && entitlement.Until > r.From
	}) {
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

// maxEntitlements bounds the size of a declaration.
const maxEntitlements = 256

// bounded returns at most maxEntitlements entitlements. If there are more, it joins adjacent ones,
// such as 10:00 to 10:15 and 10:15 to 10:30. If that is not enough, it drops those in which a
// period is least likely to begin: first by their need, and then the shortest.
//
// Neither step adds rights. Joined entitlements have the same position among the same number of
// nodes, so each period keeps its amount, and a dropped one is lost to all nodes. A joined
// entitlement gets the later version, or endedBy would cut its second half off.
func (r *Rosters) bounded(s Entitlements) Entitlements {
	if len(s) <= maxEntitlements {
		return s
	}
	var joined Entitlements
	for _, entitlement := range slices.SortedStableFunc(slices.Values(s), func(a, b Entitlement) int {
		return cmp.Or(cmp.Compare(a.Of, b.Of), cmp.Compare(a.At, b.At), cmp.Compare(a.From, b.From))
	}) {
		if n := len(joined) - 1; n >= 0 && joined[n].Until == entitlement.From && joined[n].At == entitlement.At && joined[n].Of == entitlement.Of {
			joined[n].Until, joined[n].Roster = entitlement.Until, max(joined[n].Roster, entitlement.Roster)
		} else {
			joined = append(joined, entitlement)
		}
	}
	starts := r.starts()
	slices.SortStableFunc(joined, func(a, b Entitlement) int {
		return cmp.Or(cmp.Compare(b.need(starts, r.own.Horizon), a.need(starts, r.own.Horizon)), cmp.Compare(b.Until-b.From, a.Until-a.From))
	})
	return joined[:min(len(joined), maxEntitlements)]
}

// starts returns the Starts of all nodes, ascending.
func (r *Rosters) starts() (starts []int64) {
	for of := range r.declarations {
		starts = append(starts, of.Starts...)
	}
	slices.Sort(starts)
	return starts
}

const dayMS = int64(24 * time.Hour / time.Millisecond)

// need ranks an entitlement by how likely a running period begins in it:
//
//   - 2 if a period that some node uses begins in it, if it reaches into the last two days before
//     the horizon, or if it is the first entitlement, which covers the budgets without periods.
//   - 1 if this month or the last one begins in it, in some time zone.
//   - 0 otherwise.
func (s Entitlement) need(starts []int64, horizon int64) int {
	// A local month begins at most 14 hours before or after the month in UTC. month is the last
	// start of a month that the entitlement may cover. 63 days span two months of 31 days, and a
	// day for the time zones.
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

// maxStarts bounds the size of a declaration.
const maxStarts = 128

// NoteStart states that a budget is in use whose period began at start, more than a day ago. All
// nodes then keep its entitlements.
//
// The list drops its last entry when it is full. A start that is in the first half is in no danger
// yet, so it does not cost a new declaration.
func (r *Rosters) NoteStart(start int64) {
	if at := slices.Index(r.own.Starts, start); r.closed || !r.Known() || at >= 0 && at < maxStarts/2 {
		return
	}
	starts := slices.DeleteFunc(slices.Clone(r.own.Starts), func(s int64) bool { return s == start })
	r.own.Starts = slices.Insert(starts[:min(len(starts), maxStarts-1)], 0, start)
	r.changed()
}

// rosterEntitlements returns the entitlements that the agreed rosters give to the node. Each lasts
// until the From of any later roster, even of one that is not agreed or does not list the node.
// With roster 1 from Monday and roster 2 from Wednesday, the first covers Monday and Tuesday.
func (s *Declaration) rosterEntitlements() (entitlements Entitlements) {
	until := int64(math.MaxInt64)
	for _, r := range slices.Backward(s.Rosters) {
		if at, listed := slices.BinarySearch(r.Nodes, s.Node); listed && r.Agreed && r.From < until {
			entitlements = append(entitlements, Entitlement{Roster: r.Version, From: r.From, Until: until, At: at, Of: len(r.Nodes)})
		}
		until = min(until, r.From)
	}
	return entitlements
}

// allEntitlements returns the entitlements from rosters, and the other ones.
func (s *Declaration) allEntitlements() Entitlements {
	return append(s.rosterEntitlements(), s.Entitlements...)
}

// weight returns the node's part of the budgets of this month, plus its part of a period that
// begins now.
func (s *Declaration) weight(wall int64) float64 {
	entitlements := s.allEntitlements()
	return entitlements.share(wall) + entitlements.share(monthStart(wall))
}

// holder is what another node has stated about its parts of budgets.
type holder struct {
	node                   uint64
	entitlements           Entitlements
	stopped, outside, gone bool
	borrows                bool // it runs, and may open holds on borrowed places
	earlier                bool // it runs a version of clawd that knows no handovers
}

// holders returns the other nodes that have entitlements, or have stopped.
func (r *Rosters) holders() (list []holder) {
	for i := range r.peers {
		s := &r.peers[i]
		h := holder{node: s.Node, stopped: s.Stopped, outside: s.outside() != nil, gone: slices.Contains(r.gone, s.Node), earlier: s.Term == 0}
		h.borrows = s.joins() && !s.Stopped
		// The entitlements of an earlier division are void.
		if s.Division >= r.own.Division {
			h.entitlements = s.allEntitlements()
		}
		// A gone node adopts no further rosters, so its declaration still claims the periods that
		// those rosters have divided again.
		if h.gone && len(h.entitlements) > 0 {
			h.entitlements = r.Inheritance(&Handover{Entitlements: h.entitlements})
		}
		if len(h.entitlements) > 0 || !h.gone {
			list = append(list, h)
		}
	}
	return list
}

// Holders returns the other nodes that may have rights to the budgets of a period: members, and
// nodes that are gone without a handover.
//
// It begins with the nodes of the newest roster. It removes those that are gone, and those that
// have stopped and have no entitlement for the period. It adds the members that have an entitlement
// although that roster does not list them.
func (s *Shares) Holders(start int64) (members, lost []uint64) {
	members = s.Others()
	for _, h := range s.holders {
		entitled := slices.ContainsFunc(h.entitlements, func(entitlement Entitlement) bool { return entitlement.covers(start) })
		if h.gone || h.stopped && !entitled {
			members = slices.DeleteFunc(members, func(id uint64) bool { return id == h.node })
		}
		if h.gone && entitled {
			lost = append(lost, h.node)
		} else if entitled && !slices.Contains(members, h.node) {
			members = append(members, h.node)
		}
	}
	return members, lost
}

// Stopped returns the members that have shut down cleanly but have kept rights. Such a member is
// still in the roster, or still has a part of the running budgets.
func (s *Shares) Stopped() (nodes []uint64) {
	for _, h := range s.holders {
		hasPart := !h.outside || h.entitlements.Cover(0)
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
// a handover.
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
	own := Declaration{Node: s.self, Rosters: s.rosters, Entitlements: s.entitlements}
	all := Shares{endless: s.endless, holders: append([]holder{{node: s.self, entitlements: own.allEntitlements()}}, s.holders...)}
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
				// maxDebt serves as a budget so large that rounding does not matter.
				part += float64(h.entitlements.Budget(start, maxDebt, 1, 0)) / maxDebt
			}
		}
		most = max(most, part)
	}
	return most
}

// endless reports whether a node has used a budget without periods, whose start is in 1970.
func (r *Rosters) endless() bool {
	for s := range r.declarations {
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

// HandoverID identifies a handover by its node, and by the term that the handover has ended.
type HandoverID struct {
	Node uint64 `json:"node"`
	Term uint64 `json:"term"`
}

// Recipient is a node that may accept a handover during one of its terms.
type Recipient struct {
	Node uint64 `json:"node"`
	Term uint64 `json:"term"`
}

// Handover is the record by which a node passes on the budgets of all periods that begin before
// Until. Most budgets have no record on the node, so the entitlements describe them. For each of
// the others, the caller adds a [Balance].
type Handover struct {
	HandoverID
	Recipients   []Recipient  `json:"heirs"`
	Entitlements Entitlements `json:"seats"`
	Until        int64        `json:"until"` // unix ms
	// Division is the division to which the entitlements and balances belong. A later one makes
	// them void.
	Division uint64 `json:"division,omitempty"`
}

// Valid reports whether the entitlements of a received handover are parts of a roster.
func (w *Handover) Valid() bool {
	return !slices.ContainsFunc(w.Entitlements, func(s Entitlement) bool { return s.At < 0 || s.At >= s.Of || s.From < 0 })
}

// Balance is the state of one budget in a handover. The recipient gains the part that the
// entitlements give, plus Carried, plus Beyond. Carried is what the node has moved over from
// earlier periods.
//
// Suppose that A has a part of 100, has carried 10 over, and has spent 40, so that 70 are left. The
// balance has Carried 10, Beyond −40 and Used 40, and the recipient gains 100 + 10 − 40 = 70.
type Balance struct {
	Bucket  []byte `json:"bucket"`
	Beyond  int64  `json:"beyond,omitempty"`  // what the node had left, minus Carried and the part of its entitlements
	Carried int64  `json:"carried,omitempty"` // see [Allowance]
	Used    int64  `json:"used,omitempty"`    // what a refund may return; Beyond already lacks it
	// Basis is nil in the balances of releases up to 0.8.0.
	Basis *Basis `json:"basis,omitempty"`
}

// Basis is how the node of a balance has divided its budget.
type Basis struct {
	Before   int64 `json:"before,omitempty"` // consumed without rights; the entitlements divide the rest
	Unit     int64 `json:"unit,omitempty"`
	Paused   bool  `json:"paused,omitempty"` // the budget was not strict, so its size was unknown
	PausedAt int64 `json:"paused_at,omitempty"`
}

// Acceptance states that a node is the one recipient of a handover.
type Acceptance struct {
	Handover HandoverID `json:"will"`
	Term     uint64     `json:"term"` // of the recipient
	Executed bool       `json:"executed,omitempty"`
}

// maxAccepted bounds the size of a declaration.
const maxAccepted = 64

// A declaration states by its Revision which later parts of the protocol its node knows. Releases
// before these state 0.
const (
	revisionOfRebalancings = 1 // the node inherits open holds, and gives inherited entitlements away
	revisionOfSplits       = 2 // it also gives the entitlements of earlier rosters, and pieces of entitlements
)

// SetRuns sets the present run of each node, as far as it is known.
func (r *Rosters) SetRuns(runs map[uint64]uint64) { r.runs = runs }

// hasRights reports whether the present process of a node has stated that it has the node's
// rights. A process on a backup or a copy never does. Suppose that run 7 of B has written its
// declaration, and run 8 starts on a backup. A handover then passes over B. Run 8 could not decline
// instead, because it cannot know whether another process of B has accepted that handover.
//
// A run of 0 is unknown, or belongs to a release that states none. The node then counts as having
// its rights.
func (r *Rosters) hasRights(s *Declaration) bool {
	return s.Run == 0 || r.runs[s.Node] == 0 || s.Run == r.runs[s.Node]
}

// Serve states that this node runs and can accept handovers. The caller calls it periodically.
func (r *Rosters) Serve() {
	if r.closed || r.stopping || !r.Known() {
		return
	}
	if r.own.Revision != revisionOfSplits || r.own.Run != r.runs[r.own.Node] {
		r.own.Revision = revisionOfSplits
		r.own.Run = r.runs[r.own.Node]
		r.changed()
	}
	// The declaration may still say that an earlier process has stopped, or wanted to leave the
	// roster. This process withdraws both, but keeps a wish to leave if it is about to stop itself.
	if r.own.Term != 0 && !r.own.Stopped && (r.own.Leaving == 0 || r.declining) {
		return
	}
	r.changed()
	r.own.Stopped, r.own.Leaving = false, 0
	// The epoch grows with every change of the declaration, so it exceeds every earlier term.
	// A term of 0 also results if an earlier release has rewritten the declaration, and has dropped
	// its acceptances. Unlisted therefore says that the list proves nothing about the earlier
	// terms.
	if r.own.Term == 0 {
		r.own.Term, r.own.Unlisted = r.own.Epoch, r.own.Epoch-1
	}
}

// Decline makes this process accept no further handovers, because it is about to stop.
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

// Handover returns what this node can hand to one of the reachable nodes, and changes nothing.
// permanent is set if the node leaves the cluster. Otherwise, the node may return, so it names
// itself as the last recipient.
func (r *Rosters) Handover(wall int64, reachable []uint64, permanent bool) (w Handover, ok bool) {
	// A node that may return keeps its rights if no other node stays, or only one of three or more.
	// That node probably stops next, and may be the one that does not start again.
	if !r.mayMakeHandover() || (!permanent && r.WouldGather(reachable)) {
		return w, false
	}
	recipients, until := r.extentOfHandover(r.eligibleRecipients(wall, reachable), permanent)
	w = Handover{
		HandoverID: HandoverID{r.own.Node, r.own.Term}, Recipients: termsOf(recipients),
		Entitlements: r.own.allEntitlements().between(math.MinInt64, until), Until: until, Division: r.own.Division,
	}
	if !permanent {
		w.Recipients = append(w.Recipients, Recipient{r.own.Node, r.own.Term + 1})
	}
	return w, len(recipients) > 0
}

// mayMakeHandover reports whether entitlements describe all that this node has. They do not while
// the node has accepted a handover that it has yet to execute.
func (r *Rosters) mayMakeHandover() bool {
	inheriting := slices.ContainsFunc(r.own.Accepted, func(a Acceptance) bool { return !a.Executed })
	if r.closed || r.own.Term == 0 || inheriting {
		return false
	}
	// A handover is possible if the newest roster x is agreed, and otherwise unless one of these
	// holds:
	//
	//   - x begins a division. The node has dropped its old parts, and gets the new ones only with
	//     the agreement.
	//   - The node knows an earlier roster as agreed (r.Agreed), and its horizon has passed x.From.
	//     It may then have used periods in which it has the smaller of its old and its new part,
	//     and an entitlement cannot describe such a part.
	x := r.newest()
	usesTwoRosters := r.Agreed() && x.From < r.own.Horizon
	return x.Agreed || !x.Anew && !usesTwoRosters
}

// eligibleRecipients returns the reachable nodes that can take budgets over. Those with the
// smallest parts come first, so that rights do not gather on one node.
func (r *Rosters) eligibleRecipients(wall int64, reachable []uint64) (recipients []*Declaration) {
	for i := range r.peers {
		s := &r.peers[i]
		usesBudgets := s.Term != 0 && s.Horizon > 0 && r.hasRights(s)
		if r.stays(s) && usesBudgets && slices.Contains(reachable, s.Node) {
			recipients = append(recipients, s)
		}
	}
	slices.SortStableFunc(recipients, func(a, b *Declaration) int { return cmp.Compare(a.weight(wall), b.weight(wall)) })
	return recipients
}

// extentOfHandover returns the recipients of a handover, and the start of the first period that the
// handover does not cover.
//
// A handover covers the periods up to the horizon. A node that has left the roster or the cluster
// also hands over the later periods, which the next roster may divide again. Only nodes of the
// agreed roster can inherit those: no roster is agreed without them, so they learn where the
// entitlements end.
//
// A node outside has no part from the From of the roster that omits it, so its handover need not go
// further. A node that leaves for good while it is still listed has a part of all future periods,
// so until is math.MaxInt64.
func (r *Rosters) extentOfHandover(eligible []*Declaration, permanent bool) (recipients []*Declaration, until int64) {
	inRoster := slices.DeleteFunc(slices.Clone(eligible), func(s *Declaration) bool { return !r.Agreed() || !r.own.inUse()[0].lists(s.Node) })
	rosterWithout := r.own.outside()
	switch {
	case len(inRoster) > 0 && rosterWithout != nil:
		return inRoster, max(r.own.Horizon, rosterWithout.From)
	case len(inRoster) > 0 && permanent:
		return inRoster, math.MaxInt64
	}
	return eligible, r.own.Horizon
}

// termsOf names nodes as recipients during their present terms.
func termsOf(nodes []*Declaration) (recipients []Recipient) {
	for _, s := range nodes {
		recipients = append(recipients, Recipient{s.Node, s.Term})
	}
	return recipients
}

// PassesHolds reports whether each recipient of a handover would take the custody of open holds.
func (r *Rosters) PassesHolds(w *Handover) bool {
	return !slices.ContainsFunc(w.Recipients, func(h Recipient) bool {
		return h.Node != r.own.Node && r.declaration(h.Node).Revision < revisionOfRebalancings
	})
}

// Cede gives up what a handover covers. The declaration, the handover and the emptied allowances
// must reach the disk together. The rosters themselves lose the periods, so that earlier versions
// of clawd are bound, too.
//
// The new term declines every handover that names this node in the old term, and that it has not
// accepted.
func (r *Rosters) Cede(w *Handover) {
	r.own.cede(w.Until)
	r.own.Term++
	r.changed()
}

// cede gives up the budgets of all periods that begin before until. A roster gives no part of a
// period that begins before its From, so raising From from Monday to Wednesday gives up Monday and
// Tuesday.
func (s *Declaration) cede(until int64) {
	for i := range s.Rosters {
		s.Rosters[i].From = max(s.Rosters[i].From, until)
	}
	s.Entitlements = s.Entitlements.between(until, math.MaxInt64)
}

// IsRecipient reports whether this node may accept a handover, or has accepted it and has yet to
// execute it.
func (r *Rosters) IsRecipient(w *Handover) bool {
	// The handover must wait if it belongs to a division that this node has not adopted yet, or
	// while the nodes change to a new division. Adopting a division and agreeing on it each replace
	// the node's entitlements, so an inheritance before then would be lost.
	if x := r.newest(); w.Division > r.own.Division || x != nil && x.Anew && !x.Agreed {
		return false
	}
	if a := r.own.acceptance(w.HandoverID); a != nil || r.closed {
		return !r.closed && !a.Executed
	}
	// This node's turn comes only if it is still in the term that the handover names, and every
	// recipient before it has declined. Suppose that the recipients are B in term 4 and C in term
	// 7. C waits while it knows B in term 4, even if B is down, because B may have accepted. It
	// goes ahead once B declares term 5 without the acceptance. Terms only rise, so B can never
	// accept afterwards.
	for _, h := range w.Recipients {
		if h == (Recipient{r.own.Node, r.own.Term}) {
			return !r.declining
		}
		if r.MayAccept(h, w.HandoverID) {
			return false
		}
	}
	return false
}

// MayAccept reports whether a recipient has not declined a handover, as far as this node knows.
func (r *Rosters) MayAccept(h Recipient, id HandoverID) bool {
	s := r.declaration(h.Node)
	if h.Node == r.own.Node {
		s = &r.own
	}
	return s == nil || !s.declines(id, h.Term)
}

func (s *Declaration) acceptance(id HandoverID) *Acceptance {
	if at := slices.IndexFunc(s.Accepted, func(a Acceptance) bool { return a.Handover == id }); at >= 0 {
		return &s.Accepted[at]
	}
	return nil
}

// declines reports whether the declaration proves that a term has ended without an acceptance of
// the handover. It proves nothing about the terms up to Unlisted, whose acceptances it may have
// dropped.
func (s *Declaration) declines(id HandoverID, term uint64) bool {
	return s.Term > term && s.Unlisted < term && s.acceptance(id) == nil
}

// Accept accepts a handover for which IsRecipient is true. It reports whether the acceptance is on
// disk. Only then may the caller execute the handover: a crash could otherwise make this node
// decline a handover whose rights it has spent.
func (r *Rosters) Accept(w *Handover) (saved bool) {
	if r.own.acceptance(w.HandoverID) == nil {
		r.own.Accepted = append(r.own.Accepted, Acceptance{Handover: w.HandoverID, Term: r.own.Term})
		r.changed()
	}
	return slices.ContainsFunc(r.savedAccepted, func(a Acceptance) bool { return a.Handover == w.HandoverID })
}

// Void reports whether the budgets of a handover were divided again since.
func (r *Rosters) Void(w *Handover) bool { return w.Division < r.own.Division }

// Inheritance returns the entitlements of a handover that no later roster has ended. Suppose that A
// hands over its third of roster 1 for all future periods, and that roster 2 divides the periods
// from Wednesday on between B and C. B inherits the third only until Wednesday, or the parts would
// add up to 4/3 from then on. Adopt applies the same cut for rosters that arrive later.
func (r *Rosters) Inheritance(w *Handover) Entitlements {
	entitlements := w.Entitlements
	for _, x := range r.own.Rosters {
		// A rebalancing raises From, to give this node's own part of earlier periods away. For the
		// entitlements of another node, the original From counts, which Began keeps.
		//
		// Cede raises From, too, and keeps no original. But it also ends the term, so this node
		// then accepts only its own handovers, and those whose writer has heard of the new term.
		// Such a writer has already ended its entitlements at each roster that was agreed before
		// Cede.
		x.From = cmp.Or(x.Began, x.From)
		entitlements = entitlements.endedBy(&x)
	}
	return entitlements
}

// Execute takes the entitlements of an accepted handover. The caller has added the balances to its
// allowances, and stores them together with the declaration and the deletion of the handover.
//
// A void handover gives nothing, because the new division has distributed its budgets again. It
// still counts as executed.
func (r *Rosters) Execute(w *Handover) {
	if !r.Void(w) {
		r.own.Entitlements = r.bounded(slices.Concat(r.own.Entitlements, r.Inheritance(w)))
	}
	r.own.acceptance(w.HandoverID).Executed = true
	// A dropped acceptance would look like a refusal, and the next recipient would execute the
	// handover again. Unlisted tells the others that the list proves nothing about those terms.
	for len(r.own.Accepted) > maxAccepted && r.own.Accepted[0].Executed {
		r.own.Unlisted = max(r.own.Unlisted, r.own.Accepted[0].Term)
		r.own.Accepted = r.own.Accepted[1:]
	}
	r.changed()
}
