package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
)

// once consumes under a key as the node does: it asks for a former answer first.
func (h *host) once(key string, digest byte, tokens int64) (answer string, replayed bool, err error) {
	d := claim.Digest{digest}
	was, found, err := h.Recall(h.w.now, "default", key, d)
	if err != nil || found {
		return string(was), found, err
	}
	qs, outs := []Request{{Tenant: "default", Agent: "bot", Tokens: tokens * token}}, make([]Outcome, 1)
	_, _, _, err = h.ConsumeOnce(h.w.now, qs, false, &Once{
		Tenant: "default", Key: key, Digest: d,
		Answer: func(o []Outcome, _ *BatchOutcome) []byte {
			if h.flushGate.TryLock() {
				h.flushGate.Unlock()
				h.w.t.Error("a flush could begin between the tokens and the key")
			}
			answer = fmt.Sprint(h.id, " left ", o[0].Decision.Remaining)
			return []byte(answer)
		},
	}, outs)
	return answer, false, err
}

// lasting returns the agent's consumption minus refunds, in tokens.
func (h *host) lasting() int64 {
	v := h.view("bot")
	return int64(v.Total.Consumed.Uint64()-v.Total.Refunded.Uint64()) / token
}

func TestAKeyedCallTakesOnce(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	first, replayed, err := a.once("k", 1, 30)
	if err != nil || replayed || first == "" {
		t.Fatal(first, replayed, err)
	}
	a.flushTo(b)
	for _, h := range w.nodes {
		if again, replayed, err := h.once("k", 1, 30); err != nil || !replayed || again != first {
			t.Errorf("%s: %q, %v, %v", h.id, again, replayed, err)
		}
		if _, _, err := h.once("k", 2, 30); !errors.Is(err, ErrKeyReused) {
			t.Errorf("%s answers another call: %v", h.id, err)
		}
		if got := h.lasting(); got != 30 {
			t.Errorf("%s: %d tokens are taken", h.id, got)
		}
	}
}

// A denial consumes nothing, so its repetition is decided again.
func TestADenialIsNotKept(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	a.take("bot", 90)
	if answer, replayed, err := a.once("k", 1, 30); err != nil || replayed || answer != "" {
		t.Fatal(answer, replayed, err)
	}
	w.pass(time.Hour)
	if answer, replayed, err := a.once("k", 1, 30); err != nil || replayed || answer == "" {
		t.Errorf("%q, %v, %v", answer, replayed, err)
	}
}

// The charge and the idempotency key are in one flush: a crash loses both or neither.
func TestACrashForgetsKeyAndTokensTogether(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	if _, _, err := a.once("kept", 1, 10); err != nil {
		t.Fatal(err)
	}
	a.flush()
	if _, _, err := a.once("lost", 1, 20); err != nil {
		t.Fatal(err)
	}
	a.crash()
	if got := a.lasting(); got != 10 {
		t.Errorf("%d tokens are taken", got)
	}
	for key, want := range map[string]bool{"kept": true, "lost": false} {
		if _, replayed, err := a.once(key, 1, 10); err != nil || replayed != want {
			t.Errorf("%s: %v, %v", key, replayed, err)
		}
	}
}

// A call whose flush failed is undone with its key.
func TestWithdrawnCallsLeaveNothing(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a := w.nodes[0]
	if _, _, err := a.once("k", 1, 10); err != nil {
		t.Fatal(err)
	}
	if err := a.Withdraw(w.now, &Once{Tenant: "default", Key: "k"}); err != nil {
		t.Fatal(err)
	}
	if got := a.lasting(); got != 0 {
		t.Errorf("%d tokens are taken", got)
	}
	w.settle()
	for _, h := range w.nodes {
		if _, found, err := h.Recall(w.now, "default", "k", claim.Digest{1}); found || err != nil {
			t.Errorf("%s: %v, %v", h.id, found, err)
		}
	}
}

// A losing call is reversed in full, even if there was a refund meanwhile and this node lacks the other consumption.
func TestALosingCallGivesBackAllItTook(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	for _, h := range w.nodes {
		if _, _, err := h.once("k", 1, 10); err != nil {
			t.Fatal(err)
		}
		w.pass(time.Millisecond)
	}
	b := w.nodes[1]
	if given, _, err := b.Refund(w.now, &Request{Tenant: "default", Agent: "bot", Tokens: 10 * token}); given != 10*token || err != nil {
		t.Fatal(given, err)
	}
	w.settle()
	for _, h := range w.nodes {
		if got := h.lasting(); got != 0 {
			t.Errorf("%s says that %d tokens are taken: 20 were, 10 refunded, and 10 taken back", h.id, got)
		}
	}
}

// A call was reversed in favour of another, of which only the record that it also lost remains. The call counts again
// when the nodes of both rivals are forgotten.
func TestACallCountsWhereItsRivalsAreLost(t *testing.T) {
	w := newWorld(t, 3, perHour(100))
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	for _, h := range []*host{c, b, a} {
		if _, _, err := h.once("k", 1, 10); err != nil {
			t.Fatal(err)
		}
		w.pass(time.Millisecond)
	}
	c.flushTo(b) // which takes its own back
	b.flushTo(a)
	if got := a.lasting(); got != 0 {
		t.Fatalf("%d tokens are taken while an earlier call is known", got)
	}
	for _, lost := range []*host{b, c} {
		if _, err := a.Forget(w.now, lost.id); err != nil {
			t.Fatal(err)
		}
	}
	a.flush() // the walk over its claims is one over its disk
	if _, err := a.Collect(w.now, 1000); err != nil {
		t.Fatal(err)
	}
	if got := a.lasting(); got != 10 {
		t.Errorf("%d tokens are taken of the one call that is left", got)
	}
}

// An idempotency key expires on every node.
func TestKeysExpire(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	if _, _, err := w.nodes[0].once("k", 1, 10); err != nil {
		t.Fatal(err)
	}
	w.settle()
	w.pass(claim.CallLife + time.Second)
	for _, h := range w.nodes {
		if _, found, err := h.Recall(w.now, "default", "k", claim.Digest{1}); found || err != nil {
			t.Errorf("%s: %v, %v", h.id, found, err)
		}
	}
	w.settle()
	for _, h := range w.nodes {
		if _, err := h.Collect(w.now, 1000); err != nil {
			t.Fatal(err)
		}
		h.flush()
		left := 0
		err := h.store.Registers(string(crdt.SpaceOnce), "", func(string, crdt.Register) bool { left++; return true })
		if err != nil || left != 0 {
			t.Errorf("%s keeps %d, %v", h.id, left, err)
		}
	}
}
