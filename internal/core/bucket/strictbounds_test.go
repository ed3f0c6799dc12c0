package bucket_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/peerqueue"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// A node that has spent nothing forwards each refund. More of them than may be open at a time wait, and none is lost.
func TestRefundsBeyondTheBoundOnTransfersAreNotLost(t *testing.T) {
	const budget = peerqueue.MaxOpenRefunds + 1000
	w := newStrictWorld(t, 2, daily(budget))
	spender, refunder := w.Nodes[0], w.Nodes[1]
	if !w.tokens(spender, "a", budget) {
		t.Fatal("the whole budget was denied")
	}
	w.Settle()
	for range budget {
		if _, _, err := refunder.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: Token}, nil); err != nil {
			t.Fatal(err)
		}
	}
	w.dispatch(refunder)
	w.dispatch(refunder) // the refunds that had to wait
	w.Settle()
	if !w.tokens(spender, "a", budget) {
		t.Error("the refunded budget was denied")
	}
}

func TestTheBoundOnAnswersMakesNoNodeGiveTwice(t *testing.T) {
	const capacity = 10 * escrow.MaxAnswers
	w := newStrictWorld(t, 2, strictPerDay(capacity))
	var out bucket.Outcome
	if err := w.Nodes[0].Buckets.Consume(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: capacity * Token}, &out); err != nil {
		t.Fatal(err)
	}
	key := []byte(w.Nodes[0].Buckets.Requests.Transfers()[0].Bucket)
	ask := func(id uint64) (rights.Answer, error) {
		answer, _, err := w.Nodes[1].Buckets.GiveRights(w.Now, 1, &rights.Ask{Bucket: key, Need: Token, ID: id})
		return answer, err
	}
	first, err := ask(1)
	if err != nil || first.Given != Token {
		t.Fatalf("the first answer is %+v, %v", first, err)
	}
	for id := uint64(2); id <= 2*escrow.MaxAnswers+1; id++ {
		if _, err := ask(id); errors.Is(err, errkind.Unavailable) != (id > escrow.MaxAnswers) {
			t.Fatalf("question %d: %v", id, err)
		}
	}
	if again, err := ask(1); err != nil || again != first {
		t.Errorf("the repeated question gets %+v, %v; want %+v", again, err, first)
	}
	w.Pass(15 * time.Second)
	if later, err := ask(3 * escrow.MaxAnswers); err != nil || later.Given != Token {
		t.Errorf("a question after 15 seconds gets %+v, %v", later, err)
	}
}
