package bucket_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// exactCredit is a strict prepaid balance of 90 tokens.
func exactCredit() ratelimit.Policy {
	return policyOf(ratelimit.ModeStrict, budgetOf("credit", 90, nil))
}

func (w *strictWorld) refund(h *Host, tokens int64) {
	w.T.Helper()
	if _, _, err := h.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: tokens * Token}, nil); err != nil {
		w.T.Fatal(err)
	}
	h.Flush()
}

// passRefunds lets some seconds pass, in which the nodes repeat their refunds.
func (w *strictWorld) passRefunds() {
	w.T.Helper()
	for range 4 {
		w.Pass(time.Second)
		for _, h := range w.Nodes {
			h.Tick(w.Now)
			h.Flush()
			w.dispatch(h)
		}
	}
	w.Settle()
}

func (w *strictWorld) crash(h *Host) {
	h.Crash()
	h.Buckets.Requests.Enable()
	w.tickRights()
}

func TestARefundOfABudgetReachesItsNodeExactlyOnce(t *testing.T) {
	loseAnswers := func(q *escrow.Question) { q.Answered = q.Ask.Numbered == nil || q.Ask.Numbered.Amount == 0 }
	for name, disturb := range map[string]func(w *strictWorld, spender, refunder *Host){
		"the spender is cut off": func(w *strictWorld, spender, _ *Host) {
			w.cut[spender.ID] = true
			w.passRefunds()
		},
		"the refunder crashes meanwhile": func(w *strictWorld, spender, refunder *Host) {
			w.cut[spender.ID] = true
			w.passRefunds()
			w.crash(refunder)
		},
		"the answers are lost": func(w *strictWorld, _, _ *Host) {
			w.afterAnswer = loseAnswers
			w.passRefunds()
		},
		"the answers are lost, and the spender crashes": func(w *strictWorld, spender, _ *Host) {
			w.afterAnswer = loseAnswers
			w.passRefunds()
			w.crash(spender)
		},
		"the spender does not know the budget yet": func(w *strictWorld, _, _ *Host) {
			w.afterAnswer = func(q *escrow.Question) { q.Answer.NextRefund = 0 }
			w.passRefunds()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newStrictWorld(t, 3, exactCredit())
			w.tickRights()
			spender, refunder := w.Nodes[0], w.Nodes[1]
			w.spend(spender, 90)
			w.Settle()
			w.refund(refunder, 30)
			w.Settle()
			disturb(w, spender, refunder)
			clear(w.cut)
			w.afterAnswer = nil
			w.passRefunds()
			if got := w.sumOfRights(); got != 30 {
				t.Errorf("the nodes have rights to %d tokens, expected the 30 of the refund", got)
			}
		})
	}
}

// sumOfRights asks each node what it has left, because the rows would hide rights beyond the budget.
func (w *strictWorld) sumOfRights() (tokens int64) {
	w.T.Helper()
	return w.sumOfRightsIn(0)
}

func (w *strictWorld) sumOfRightsIn(division uint64) (tokens int64) {
	w.T.Helper()
	b, err := w.Nodes[0].Buckets.Balance(w.Now, agent, firstRule(w.Nodes[0]))
	if err != nil {
		w.T.Fatal(err)
	}
	for _, h := range w.Nodes {
		answer, _, err := h.Buckets.GiveRights(w.Now, 99, &rights.Ask{Bucket: []byte(b.Bucket), Roster: division})
		if err != nil {
			w.T.Fatal(err)
		}
		tokens += answer.Left
	}
	return tokens / Token
}

// Both refunds go to the first node that has spent enough, which can take back only one of them.
func TestSimultaneousRefundsFindAllNodesThatHaveSpent(t *testing.T) {
	w := newStrictWorld(t, 4, policyOf(ratelimit.ModeStrict, budgetOf("credit", 80, nil)))
	w.spend(w.Nodes[0], 20)
	w.spend(w.Nodes[1], 20)
	w.Settle()
	for _, h := range w.Nodes[2:] {
		w.refund(h, 20)
		w.dispatch(h)
	}
	w.passRefunds()
	if got := w.sumOfRights(); got != 80 {
		t.Errorf("the nodes have rights to %d tokens, expected 80", got)
	}
}

// Two nodes void the same call, and either undoes its void, before or after the other has searched
// for a node that has spent the rights.
func TestAVoidThatTwoNodesBookReturnsOnce(t *testing.T) {
	for variant := range 6 {
		w := newStrictWorld(t, 3, exactCredit())
		w.spend(w.Nodes[0], 30)
		w.Settle()
		b, err := w.Nodes[0].Buckets.Balance(w.Now, agent, firstRule(w.Nodes[0]))
		void := []ratelimit.Effect{{Bucket: b.Bucket, Tokens: -30 * Token}}
		voiders := w.Nodes[variant%2:][:2]
		for _, h := range voiders {
			err = errors.Join(err, h.Buckets.Apply(w.Now, void))
		}
		for range []int{0, 1, 5}[variant/2] {
			w.passRefunds()
		}
		for i, loser := range voiders {
			if i == variant/2%2 {
				err = errors.Join(err, loser.Buckets.Revert(w.Now, void))
			}
		}
		w.sumOfRights() // A question about the budget resumes a search that has ended.
		w.passRefunds()
		if got := w.sumOfRights(); err != nil || got != 90 {
			t.Errorf("variant %d: the nodes have rights to %d tokens, expected 90: %v", variant, got, err)
		}
	}
}

func TestARefundWaitsForTheReturnOfItsBudget(t *testing.T) {
	credit := exactCredit()
	w := newStrictWorld(t, 3, credit)
	w.spend(w.Nodes[0], 90)
	w.Settle()
	b, err := w.Nodes[1].Buckets.Balance(w.Now, agent, firstRule(w.Nodes[1]))
	if err != nil {
		t.Fatal(err)
	}
	w.put(policyOf(ratelimit.ModeStrict, budgetOf("other", 90, day)))
	if err := w.Nodes[1].Buckets.Apply(w.Now, []ratelimit.Effect{{Bucket: b.Bucket, Tokens: -30 * Token}}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.put(credit)
	w.sumOfRights() // The first question about the budget sets the refund in motion.
	w.passRefunds()
	if got := w.sumOfRights(); got != 30 {
		t.Errorf("the nodes have rights to %d tokens, expected the 30 of the void", got)
	}
}

func TestALateSettlementReturnsTheRightsToItsRest(t *testing.T) {
	for name, window := range map[string]*ratelimit.Window{"monthly": month, "prepaid": nil} {
		for at := range 2 {
			w := newStrictWorld(t, 3, policyOf(ratelimit.ModeStrict, budgetOf(name, 90, window)))
			id, _ := w.openHold(w.Nodes[0], hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: 81 * Token}})
			w.Settle()
			w.Pass(10 * time.Minute)
			late := hold.Settlement{Tenant: "default", Agent: "a", ID: id, Used: 9 * Token, Final: true}
			if _, _, err := w.Nodes[at].Calls.SettleDetached(w.Now, &late); err != nil {
				t.Fatal(err)
			}
			w.passRefunds()
			if got := w.sumOfRights(); got != 81 {
				t.Errorf("%s, settled at node %d: the nodes have rights to %d tokens, expected 81", name, at, got)
			}
		}
	}
}

func TestAnExpiryReturnsTheRightsToUnusedOutput(t *testing.T) {
	limit := budgetOf("weighted", 90, nil)
	limit.Weights = ratelimit.Weights{Output: new(ratelimit.Whole(4))}
	w := newStrictWorld(t, 3, policyOf(ratelimit.ModeStrict, limit))
	// The hold takes 10 + 4 × 5 = 30. The report has the same total of 15, and counts 14 + 4 × 1 = 18.
	held, used := classed(10, 0, 5), classed(14, 0, 1)
	held.Agent = "a"
	id, _ := w.openHold(w.Nodes[0], hold.Request{Request: held, OnExpiry: ratelimit.ExpiryCancel})
	if _, _, err := w.Nodes[0].Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: id, Used: used.Tokens, Classes: used.Classes}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.Pass(2 * time.Minute)
	w.passRefunds()
	if got := w.sumOfRights(); got != 72 {
		t.Errorf("the nodes have rights to %d tokens, expected 72", got)
	}
	w.crash(w.Nodes[0])
	w.passRefunds()
	if got := w.sumOfRights(); got != 72 {
		t.Errorf("after a restart, the nodes have rights to %d tokens, expected 72", got)
	}
}

// The parts of a new division cannot be negative, so the nodes must keep the debt beside them.
func TestCreditThatIsDividedAgainInDebtCanBeRefunded(t *testing.T) {
	w := newStrictWorld(t, 3, exactCredit())
	w.tickRights()
	h := w.Nodes[0]
	w.settle(h, w.hold(h, 30), 120)
	w.Settle()
	division := h.Rights.Redivide(w.Now)
	w.divide()
	w.mustTopUp(h, "pack", 30)
	w.Settle()
	w.refund(h, 120)
	w.passRefunds()
	if got := w.sumOfRightsIn(division); got != 120 {
		t.Errorf("the nodes have rights to %d, expected 120", got)
	}
}
