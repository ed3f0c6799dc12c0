package escrow

import (
	"cmp"
	"math"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
)

// This file asks the other nodes for rights to a strict limit. A question states a need, which a
// peer gives as far as it can, and a wish, which is a further amount for later calls. Collect is
// the entry point.
//
// A node that lacks rights does not know which peers have them, and each round of questions makes
// a caller wait. So the first round asks all peers for equal amounts. The answers tell what each
// has left, and a second round asks for the remainder in proportion to that.
//
// Suppose that A is 30 tokens in debt under a budget, B has 100, and C has 5. A asks each for 15,
// and gets 15 and 5. It then asks B for the missing 10.
//
// The invariant is that asking creates no rights. A peer deducts and stores what it gives before it
// answers, and this file only adds up the answers, which Account.Receive then books. So a wrong
// amount in a question can waste a round or tokens, but cannot exceed the limit.
//
// A node should not take tokens that it cannot use. If a request needs more than fits into the
// node's bucket, and the peers have too little, the tokens that do not fit would be lost. In that
// case, the node first asks what the peers have, and takes nothing unless that is enough. It does
// the same under a limit that holds only a few calls; see collectCall.
//
// The code uses these fields of a Transfer:
//
//   - Need is what the request lacks, and Room is the space that this node has reserved in its
//     bucket for the tokens that arrive.
//   - call is the whole amount of the request if the limit holds only a few such calls, and else 0.
//   - extra is what earlier transfers have brought for this request beyond their room. Only this
//     request can spend it.
//   - pressing tells the peers that this node already has more of the call than it has room for,
//     and would lose those tokens without the remainder. A peer then gives even if it is collecting
//     for a call of its own.
//   - Budget is set if the limit does not refill. There is no bucket then, and any amount fits.
//   - onCredit is set if the transfer has reserved no room, because asking is slow and the peers
//     probably have all that it needs. What arrives is for this request alone.
//   - purpose is forRequests if a call waits, forDebt if the node has spent more than its rights,
//     forSurvey if it only wants to know what the peers have, and forRefund or forOwedRefunds
//     if it passes a refund on to the nodes that have spent the tokens.

// Result is what another node has answered.
type Result struct {
	Node   crdt.NodeID
	Silent bool // it did not answer
	rights.Answer
}

// Collect asks other nodes until they have given enough, or have nothing left. ask sends a
// question to each node in the list, at the same time, and stores the answers in it.
//
// The result has an entry for each node, in which Given is the sum of all rounds. It is nil for the
// refund of a rate.
func (g *Transfer) Collect(nodes []crdt.NodeID, ask func([]Question)) []Result {
	results := make([]Result, len(nodes))
	for i, node := range nodes {
		results[i] = Result{Node: node, Answer: rights.Answer{Left: unknownLeft}}
	}
	if g.purpose == forRefund {
		g.forwardRefund(results, ask)
		return nil
	}
	if g.purpose == forOwedRefunds {
		g.deliverOwed(results, ask)
		return results
	}
	if g.call > 0 {
		g.collectCall(results, ask)
		return results
	}
	missing := g.Need
	// Tokens beyond the room would be lost if the peers had too little for the request.
	lacksRoom := !g.Budget && !g.onCredit && g.Need > g.Room
	if g.purpose == forSurvey || lacksRoom {
		g.survey(results, ask)
	}
	for round := 0; round < 2 && missing > 0; round++ {
		others, unknown := leftOf(results)
		// If the peers have too little for the request, they keep it. For a debt, any amount helps.
		if others < missing && unknown == 0 && g.purpose != forDebt {
			break
		}
		missing -= g.round(results, ask, func(a *Result) (need, wish int64) {
			// A peer is asked for its fraction of missing − 1, rounded down, plus 1. The amounts
			// thus add up to more than missing − 1, and so to at least what is missing. If 10 are
			// missing, and two peers have 60 and 20, they are asked for 9 × 60 / 80 + 1 = 7 and 9 ×
			// 20 / 80 + 1 = 3. In the first round without a survey, the fractions are equal, so
			// three peers are asked for 4 each.
			if a.Left != unknownLeft {
				return min(a.Left, MulDiv(missing-1, a.Left, others)+1), 0
			}
			return (missing-1)/int64(unknown) + 1, g.wish(unknown)
		})
	}
	return results
}

// survey asks what the nodes have left, and takes nothing.
func (g *Transfer) survey(results []Result, ask func([]Question)) {
	g.round(results, ask, func(*Result) (need, wish int64) { return 0, 0 })
}

// collectCall takes one call from the nodes that have the most. If another call gets their rights
// first, it continues with the next nodes. It stops as soon as the need is met, or the peers have
// too little to meet it. The number of rounds is bounded, because a peer may report tokens and
// still give none.
//
// Suppose that this node has 4 tokens of a call of 10, so that Need is 6. B has 7, and C has 5. B
// alone covers the need, so only B is asked, and gives its 7.
func (g *Transfer) collectCall(results []Result, ask func([]Question)) {
	g.survey(results, ask)
	var got int64
	step := max(g.Need/8, 1) // smaller differences do not change the order of the nodes
	for range len(results) + 1 {
		if others, _ := leftOf(results); got >= g.Need || got+others < g.Need {
			return
		}
		// The nodes with the most come first, and empty nodes come last. The ID breaks a tie, so
		// that competing calls choose the same order.
		slices.SortStableFunc(results, func(a, b Result) int {
			return cmp.Or(cmp.Compare(b.Left/step, a.Left/step), cmp.Compare(min(b.Left, 1), min(a.Left, 1)), cmp.Compare(a.Node, b.Node))
		})
		// givers is the number of nodes, from the front, that cover the need. The test above has
		// shown that all nodes together do, so the index stays in range.
		givers := 0
		for covered := got; covered < g.Need; givers++ {
			covered += results[givers].Left
		}
		keepsFractions := g.Room != 0 || g.Budget
		if givers > 1 && got == 0 && !keepsFractions {
			// This node has no room to keep a part of a call, so it first asks only one peer.
			// Suppose that B and C have 5 tokens each, and that two calls of 10 compete for them.
			// If each call asked both peers at once, each could get 5, and both would lose them.
			// Instead, both begin at B. The call that gets nothing there stops, and the other call
			// also gets the 5 of C.
			givers = 1
		}
		// Each call asks for its whole amount, because other calls may count on the tokens that
		// this node has. Suppose that this node has 4 tokens, and two calls of 10 wait. If each
		// fetched only the 6 that it lacks, the node would have 16, and could admit only one of
		// them.
		wanted := g.call - g.extra - got
		g.pressing = !g.Budget && g.extra+got > g.Room
		got += g.round(results[:givers], ask, func(a *Result) (need, wish int64) {
			need = min(a.Left, wanted)
			wanted -= need
			return need, 0
		})
	}
}

// unknownLeft is the value of Answer.Left before a node has answered.
const unknownLeft = -1

// leftOf adds up what the nodes have left, and counts those that were not asked yet.
func leftOf(results []Result) (left int64, unknown int) {
	for i := range results {
		switch a := &results[i]; {
		case a.Silent:
		case a.Left == unknownLeft:
			unknown++
		default:
			left += a.Left
		}
	}
	return left, unknown
}

// wish returns what each of n nodes may give beyond the need, so that the next requests need not
// ask. A request under a limit that does not refill sets no bound, because the giver does: half of
// what it can spare after the need.
func (g *Transfer) wish(n int) int64 {
	if g.Budget && g.purpose == forRequests {
		return math.MaxInt64
	}
	return max(g.Room-g.Need, 0) / int64(n)
}

// Question is a question to one node. Answered reports that Answer is set.
type Question struct {
	Node     crdt.NodeID
	Ask      rights.Ask
	Answer   rights.Answer
	Answered bool
}

// round asks the nodes once, and returns what they gave in this round. It omits the nodes that have
// nothing left, or have failed to answer before. amount returns the question for a node. Each
// answer replaces that node's entry in results, except that Given accumulates.
func (g *Transfer) round(
	results []Result, ask func([]Question), amount func(*Result) (need, wish int64),
) (given int64) {
	var list []Question
	for i := range results {
		if a := &results[i]; !a.Silent && a.Left != 0 {
			q := Question{Node: a.Node, Ask: rights.Ask{Bucket: []byte(g.Bucket), Roster: g.roster, Pressing: g.pressing}}
			q.Ask.Need, q.Ask.Wish = amount(a)
			list = append(list, q)
		}
	}
	ask(list)
	for i := range list {
		q := &list[i]
		a := &results[slices.IndexFunc(results, func(a Result) bool { return a.Node == q.Node })]
		a.Silent = !q.Answered
		if a.Silent {
			a.Left = 0
			continue
		}
		given += q.Answer.Given
		q.Answer.Given += a.Given
		a.Answer = q.Answer
	}
	return given
}
