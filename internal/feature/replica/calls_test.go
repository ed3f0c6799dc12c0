package replica_test

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// once consumes under a key as the node does: it asks for a former answer first.
func once(h *Host, key string, digest byte, tokens int64) (answer string, replayed bool, err error) {
	call := &replica.Once{Tenant: "default", Key: key, Digest: claim.Digest{digest}}
	was, found, err := h.Calls.Recall(h.World.Now, call)
	if err != nil || found {
		return string(was), found, err
	}
	qs, outs := []ratelimit.Request{{Tenant: "default", Agent: "bot", Tokens: tokens * Token}}, make([]bucket.Outcome, 1)
	call.Answer = func(o []bucket.Outcome, _ *bucket.BatchOutcome) []byte {
		// Only the private gate shows at once that a flush would wait.
		gate := (*sync.RWMutex)(reflect.ValueOf(h.Node).Elem().FieldByName("gate").Addr().UnsafePointer())
		if gate.TryLock() {
			gate.Unlock()
			h.World.T.Error("a flush could begin between the tokens and the key")
		}
		answer = fmt.Sprint(h.ID, " left ", o[0].Decision.Remaining)
		return []byte(answer)
	}
	_, err = h.Calls.Consume(h.World.Now, qs, false, call, outs)
	return answer, false, err
}

// lasting returns the agent's consumption minus refunds, in tokens.
func lasting(h *Host) int64 {
	v := h.View("bot")
	return int64(v.Total.Consumed.Uint64()-v.Total.Refunded.Uint64()) / Token
}

func TestAKeyedCallTakesOnce(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	first, replayed, err := once(a, "k", 1, 30)
	if err != nil || replayed || first == "" {
		t.Fatal(first, replayed, err)
	}
	a.FlushTo(b)
	for _, h := range w.Nodes {
		if again, replayed, err := once(h, "k", 1, 30); err != nil || !replayed || again != first {
			t.Errorf("%s: %q, %v, %v", h.ID, again, replayed, err)
		}
		if _, _, err := once(h, "k", 2, 30); !errors.Is(err, replica.ErrKeyReused) {
			t.Errorf("%s answers another call: %v", h.ID, err)
		}
		if got := lasting(h); got != 30 {
			t.Errorf("%s: %d tokens are taken", h.ID, got)
		}
	}
}

// A denial consumes nothing, so its repetition is decided again.
func TestADenialIsNotKept(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	a.Take("bot", 90)
	if answer, replayed, err := once(a, "k", 1, 30); err != nil || replayed || answer != "" {
		t.Fatal(answer, replayed, err)
	}
	w.Pass(time.Hour)
	if answer, replayed, err := once(a, "k", 1, 30); err != nil || replayed || answer == "" {
		t.Errorf("%q, %v, %v", answer, replayed, err)
	}
}

// The charge and the idempotency key are in one flush: a crash loses both or neither.
func TestACrashForgetsKeyAndTokensTogether(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	if _, _, err := once(a, "kept", 1, 10); err != nil {
		t.Fatal(err)
	}
	a.Flush()
	if _, _, err := once(a, "lost", 1, 20); err != nil {
		t.Fatal(err)
	}
	a.Crash()
	if got := lasting(a); got != 10 {
		t.Errorf("%d tokens are taken", got)
	}
	for key, want := range map[string]bool{"kept": true, "lost": false} {
		if _, replayed, err := once(a, key, 1, 10); err != nil || replayed != want {
			t.Errorf("%s: %v, %v", key, replayed, err)
		}
	}
}

// A call whose flush failed is undone with its key.
func TestWithdrawnCallsLeaveNothing(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a := w.Nodes[0]
	if _, _, err := once(a, "k", 1, 10); err != nil {
		t.Fatal(err)
	}
	if err := a.Calls.Withdraw(w.Now, &replica.Once{Tenant: "default", Key: "k"}); err != nil {
		t.Fatal(err)
	}
	if got := lasting(a); got != 0 {
		t.Errorf("%d tokens are taken", got)
	}
	w.Settle()
	for _, h := range w.Nodes {
		if _, found, err := h.Calls.Recall(w.Now, &replica.Once{Tenant: "default", Key: "k", Digest: claim.Digest{1}}); found || err != nil {
			t.Errorf("%s: %v, %v", h.ID, found, err)
		}
	}
}

// A losing call is reversed in full, even if there was a refund meanwhile and this node lacks the other consumption.
func TestALosingCallGivesBackAllItTook(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	for _, h := range w.Nodes {
		if _, _, err := once(h, "k", 1, 10); err != nil {
			t.Fatal(err)
		}
		w.Pass(time.Millisecond)
	}
	b := w.Nodes[1]
	if given, _, err := b.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 10 * Token}, nil); given != 10*Token || err != nil {
		t.Fatal(given, err)
	}
	w.Settle()
	for _, h := range w.Nodes {
		if got := lasting(h); got != 0 {
			t.Errorf("%s says that %d tokens are taken: 20 were, 10 refunded, and 10 taken back", h.ID, got)
		}
	}
}

// A call was reversed in favour of another, of which only the record that it also lost remains. The call counts again
// when the nodes of both competitors are forgotten.
func TestACallCountsWhereItsCompetitorsAreLost(t *testing.T) {
	w := NewWorld(t, 3, PerHour(100))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	for _, h := range []*Host{c, b, a} {
		if _, _, err := once(h, "k", 1, 10); err != nil {
			t.Fatal(err)
		}
		w.Pass(time.Millisecond)
	}
	c.FlushTo(b) // which takes its own back
	b.FlushTo(a)
	if got := lasting(a); got != 0 {
		t.Fatalf("%d tokens are taken while an earlier call is known", got)
	}
	for _, lost := range []*Host{b, c} {
		if _, err := a.Peers.Forget(w.Now, lost.ID); err != nil {
			t.Fatal(err)
		}
	}
	a.Flush() // the walk over its claims is one over its disk
	if _, err := a.Collect(w.Now, 1000); err != nil {
		t.Fatal(err)
	}
	if got := lasting(a); got != 10 {
		t.Errorf("%d tokens are taken of the one call that is left", got)
	}
}

// An idempotency key expires on every node.
func TestKeysExpire(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	if _, _, err := once(w.Nodes[0], "k", 1, 10); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.Pass(claim.CallLife + time.Second)
	for _, h := range w.Nodes {
		if _, found, err := h.Calls.Recall(w.Now, &replica.Once{Tenant: "default", Key: "k", Digest: claim.Digest{1}}); found || err != nil {
			t.Errorf("%s: %v, %v", h.ID, found, err)
		}
	}
	w.Settle()
	for _, h := range w.Nodes {
		if _, err := h.Collect(w.Now, 1000); err != nil {
			t.Fatal(err)
		}
		h.Flush()
		left := 0
		err := h.Node.Store.Registers(string(crdt.SpaceOnce), "", func(string, crdt.Register) bool { left++; return true })
		if err != nil || left != 0 {
			t.Errorf("%s keeps %d, %v", h.ID, left, err)
		}
	}
}

func openOnce(h *Host, call *replica.Once, ttl time.Duration) hold.View {
	h.World.T.Helper()
	q := &hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 100 * Token}, TTL: ttl}
	out, kept, err := h.Calls.OpenHold(h.World.Now, q, call, func(*replica.HoldOutcome) []byte { return []byte("held") })
	if err != nil || !kept {
		h.World.T.Fatalf("the key of the hold is kept: %v, %v", kept, err)
	}
	return out.Hold
}

// Both nodes open the hold, so the second one also rewrites its claim.
func TestOnlyAKeyForRetriesIsForgottenEarly(t *testing.T) {
	for _, c := range []struct {
		forRetries bool
		ttl, life  time.Duration
	}{
		{true, time.Minute, 10 * time.Minute},
		{true, time.Hour, time.Hour},
		{false, time.Minute, 24 * time.Hour},
	} {
		w := NewWorld(t, 2, slow(1000))
		for _, h := range w.Nodes {
			openOnce(h, &replica.Once{Tenant: "default", Key: "k", ForRetries: c.forRetries}, c.ttl)
		}
		w.Agree()
		w.Pass(c.life - time.Minute)
		for _, want := range []bool{true, false} {
			for _, h := range w.Nodes {
				if _, found, err := h.Calls.Recall(w.Now, &replica.Once{Tenant: "default", Key: "k"}); err != nil || found != want {
					t.Errorf("%+v: %s knows the key: %v, %v; want %v", c, h.ID, found, err, want)
				}
			}
			w.Pass(2 * time.Minute)
		}
	}
}

func TestAClaimThatArrivesAfterTheLookupStillWins(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	late := &replica.Once{Tenant: "default", Key: "k"}
	if _, found, err := b.Calls.Recall(w.Now, late); found || err != nil {
		t.Fatalf("a new key is known: %v, %v", found, err)
	}
	openOnce(a, &replica.Once{Tenant: "default", Key: "k"}, time.Minute)
	w.Agree()
	duplicate := openOnce(b, late, time.Minute)
	if v, err := b.Holds.Get(w.Now, "default", duplicate.ID); err != nil || v.State != hold.Cancelled {
		t.Errorf("the second hold is %v, %v; want it cancelled", v.State, err)
	}
}
