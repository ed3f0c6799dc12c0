package rights

import (
	"cmp"
	"math"
	"slices"
)

// A node that stops hands its parts of the running budgets, its entitlements, to another node; see
// handover.go. After a rolling restart, one node would thus have most of every budget. The others
// would have to ask it for each call, and a crash of that node would block most of the budget. A
// new node has no part either.
//
// So a running node gives entitlements to a member that has less. Such a handover is called a
// rebalancing. It is a [Handover] for some of the entitlements, and the recipient treats it like
// any other. The invariant is the same: the giver has lost the entitlements on its disk before one
// recipient gains them.
//
// The entitlements go with the same fraction of what the giver has left of each budget. Suppose
// that A has all entitlements, and 400 tokens left of a budget of 600. A gives B half of the
// entitlements, and 200 tokens. If the entitlements brought their full 300, A would keep only 100,
// and would be in debt under every budget of which it has spent more than half.
//
// These details matter below:
//
//   - The Revision of a declaration tells which parts of the protocol the node knows, and its Epoch
//     grows with every change.
//   - A declaration has entitlements in two places. Its Rosters imply some (rosterEntitlements).
//     Its field Entitlements lists the others: those that the node has inherited, and those that it
//     has moved out of its rosters. allEntitlements returns both kinds.
//   - A handover covers only periods that begin before its Until.
//   - A recipient may accept only in the term with which the handover names it, so a later term
//     without an acceptance proves that it has declined. If B stops without accepting and C accepts
//     instead, B cannot return and accept, too.

// rebalancingBit distinguishes the ID of a rebalancing from the ID of a stopping node's handover,
// which is a term of its node. A rebalancing ends no term, so its node can still accept the
// handovers that name it.
const rebalancingBit = 1 << 62

// share returns the part of the budgets whose period begins at start, from 0 to 1.
func (s Entitlements) share(start int64) (share float64) {
	for _, entitlement := range s {
		if entitlement.covers(start) {
			share += 1 / float64(entitlement.Of)
		}
	}
	return share
}

// Cover reports whether an entitlement is for the period that begins at start.
func (s Entitlements) Cover(start int64) bool {
	return slices.ContainsFunc(s, func(entitlement Entitlement) bool { return entitlement.covers(start) })
}

// surplus divides the entitlements that a node can give into those that are due to another node,
// and the rest.
func (r *Rosters) surplus(giver, taker *Declaration) (given, kept Entitlements) {
	s := spread{
		giver: giver.allEntitlements(), taker: taker.allEntitlements(), movable: giver.Entitlements,
		nodes: len(r.newest().Nodes), maySplit: func(Entitlement) bool { return false },
	}
	// A node of an earlier revision of the protocol gives only from the field Entitlements, and
	// splits nothing. A later one also gives from its rosters, and may split. It keeps the periods
	// from the newest roster's From on, because that roster divides them equally. divide puts every
	// piece of movable into exactly one of its two results.
	if giver.Revision >= revisionOfSplits && len(giver.Rosters) > 0 {
		s.movable = slices.Concat(giver.rosterEntitlements().between(math.MinInt64, giver.lastFrom()), giver.Entitlements)
		s.maySplit = r.isNeeded(giver.Horizon)
	}
	return s.divide()
}

// isNeeded returns a test for the entitlements in which a running period may begin.
func (r *Rosters) isNeeded(horizon int64) func(Entitlement) bool {
	starts := r.starts()
	return func(s Entitlement) bool { return s.need(starts, horizon) > 0 }
}

func (s *Declaration) lastFrom() int64 { return s.Rosters[len(s.Rosters)-1].From }

// keepOnly makes entitlements the node's only parts of the periods that begin before until. Its
// rosters then apply only from that instant on, so a piece that the node keeps of them must be in
// entitlements, and counts once. entitlements replaces the whole field Entitlements.
//
// Began keeps the original From of a roster whose From is raised here.
func (r *Rosters) keepOnly(entitlements Entitlements, until int64) {
	for i := range r.own.Rosters {
		if x := &r.own.Rosters[i]; x.From < until {
			x.Began = cmp.Or(x.Began, x.From)
			x.From = until
		}
	}
	r.own.Entitlements = r.bounded(entitlements)
	r.changed()
}

// exchangesRebalancings reports whether a node runs, knows rebalancings, and has its part in the
// newest roster.
//
// The roster lists the nodes that have equal parts, and is agreed once no node uses an earlier one.
// This node takes no part while it may use no rights (closed or frozen), or is about to stop
// (declining). Both nodes must be in the same division, because a new division of the running
// budgets voids all entitlements. A node with the horizon 0 has not begun to use budgets.
func (r *Rosters) exchangesRebalancings(s *Declaration) bool {
	x := r.newest()
	if x == nil || !x.Agreed || r.closed || r.frozen || r.declining {
		return false
	}
	return s.Revision >= revisionOfRebalancings && s.Division == r.own.Division && s.Horizon > 0 && x.lists(s.Node) && r.serves(s)
}

// Rebalancing returns the entitlements that this node should give away, and changes nothing. It
// passes over the nodes for which a handover is waiting, because their declarations do not show
// their parts yet.
func (r *Rosters) Rebalancing(wall int64, expectsHandover func(node uint64) bool) (w Handover, due bool) {
	if r.own.Revision < revisionOfSplits || !r.exchangesRebalancings(&r.own) {
		return w, false
	}
	recipients := slices.DeleteFunc(r.eligibleRecipients(wall, r.reachable), func(s *Declaration) bool { return !r.exchangesRebalancings(s) })
	for i, taker := range recipients {
		given, _ := r.surplus(&r.own, taker)
		if len(given) == 0 || expectsHandover(taker.Node) {
			continue
		}
		// The recipients may accept in this order, each only if those before it have declined: the
		// taker, the other nodes, and then this node in its present term, which takes the
		// entitlements back while it runs.
		return r.rebalancingOf(given, termsOf(slices.Concat(recipients[i:], recipients[:i], []*Declaration{&r.own}))), true
	}
	return w, false
}

// rebalancingOf returns the handover of some entitlements. After the given recipients, it names
// this node in its next term, which takes them back after a restart if the whole cluster stops
// meanwhile.
func (r *Rosters) rebalancingOf(entitlements Entitlements, recipients []Recipient) Handover {
	w := Handover{HandoverID: HandoverID{r.own.Node, rebalancingBit | r.own.Epoch}, Entitlements: entitlements, Division: r.own.Division}
	for _, entitlement := range entitlements {
		w.Until = max(w.Until, entitlement.Until)
	}
	w.Recipients = append(recipients, Recipient{r.own.Node, r.own.Term + 1})
	return w
}

// Give removes the entitlements of a result of Rebalancing from this node. The declaration, the
// rebalancing and the reduced allowances must reach the disk together.
//
// Give repeats the call of surplus for the taker, which is the first recipient. kept is the exact
// complement of w.Entitlements only if no declaration has changed since Rebalancing, so the caller
// makes both calls under one lock.
func (r *Rosters) Give(w *Handover) {
	_, kept := r.surplus(&r.own, r.declaration(w.Recipients[0].Node))
	r.keepOnly(kept, r.own.lastFrom())
}

// GiveToSecondRecipient splits a handover if only two nodes stay, and returns the piece for the
// second recipient as a rebalancing. If A stops with 60 tokens left, and B and C have equal parts,
// each gets 30. The first recipient would otherwise have most of the budgets, and might stop before
// it has passed any on.
//
// The node has not given up w yet. The caller first computes the balances of the rebalancing, as
// for a running node, and then calls Cede with the reduced w.
func (r *Rosters) GiveToSecondRecipient(w *Handover) (rebalancing Handover, due bool) {
	// A node that may return names itself as the last recipient, so two others make three.
	hasTwoRecipients := len(w.Recipients) == 3 && w.Recipients[2].Node == r.own.Node
	// PassesHolds is true if all recipients have the revision that passes holds on. The same
	// revision is the first that knows rebalancings, which is what matters here.
	if !hasTwoRecipients || !r.PassesHolds(w) {
		return rebalancing, false
	}
	// Compute the rebalancing that the first recipient would make if it had inherited all of w: it
	// counts as the giver, but only the entitlements of w can move. divide puts each piece of them
	// into exactly one of given and kept.
	first, second := w.Recipients[0], w.Recipients[1]
	s := spread{
		giver: slices.Concat(r.declaration(first.Node).allEntitlements(), w.Entitlements), taker: r.declaration(second.Node).allEntitlements(),
		movable: w.Entitlements, nodes: 2, maySplit: r.isNeeded(r.own.Horizon),
	}
	given, kept := s.divide()
	if len(given) == 0 {
		return rebalancing, false
	}
	rebalancing = r.rebalancingOf(given, []Recipient{second, first})
	// given and kept together are w.Entitlements, which is all that this node has before w.Until.
	// The balances of the rebalancing depend on what the node still has, so it now gives up given
	// alone, and keeps kept and its later entitlements. If A had a third, it has a sixth until
	// Cede. keepOnly may join or drop entitlements to bound the declaration, so w takes what the
	// node really has, instead of kept.
	r.keepOnly(slices.Concat(kept, r.own.Entitlements.between(w.Until, math.MaxInt64)), w.Until)
	w.Entitlements = r.own.Entitlements.between(math.MinInt64, w.Until)
	return rebalancing, true
}

// ExpectsRebalancing reports whether another node is about to give entitlements to this one.
func (r *Rosters) ExpectsRebalancing() bool {
	return r.exchangesRebalancings(&r.own) && slices.ContainsFunc(r.peers, func(s Declaration) bool {
		given, _ := r.surplus(&s, &r.own)
		return len(given) > 0 && r.exchangesRebalancings(&s)
	})
}
