package replica_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

func reserve(h *Host, agent string, n int64, ttl time.Duration) (replica.HoldOutcome, error) {
	q := &hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: agent, Tokens: n * Token}, TTL: ttl}
	out, err := h.Holds.Open(h.World.Now, q)
	for err == nil && out.Again {
		h.Flush()
		out, err = h.Holds.Open(h.World.Now, q)
	}
	return out, err
}

func openHold(h *Host, agent string, n int64, ttl time.Duration) hold.View {
	h.World.T.Helper()
	out, err := reserve(h, agent, n, ttl)
	if err != nil || !out.Decision.Allowed {
		h.World.T.Fatalf("hold %d: %+v, %v", n, out.Decision, err)
	}
	return out.Hold
}

func settleHold(h *Host, id hold.ID, n int64, final bool) (replica.SettleOutcome, error) {
	out, _, err := h.Holds.Settle(h.World.Now, &hold.Settlement{Tenant: "default", ID: id, Used: n * Token, Final: final})
	return out, err
}

// slow is a policy without a refill that a test would notice.
func slow(capacity int64) ratelimit.Policy {
	return ratelimit.Policy{Capacity: capacity, RefillRate: 1, IntervalSeconds: ratelimit.Whole(1_000_000)}
}

// net returns the consumption minus the refunds of the agent of these tests.
func net(h *Host) int64 {
	total := h.View("bot").Total
	return int64(total.Consumed.Lo) - int64(total.Refunded.Lo)
}

func TestSettlingAHold(t *testing.T) {
	for _, c := range []struct {
		name              string
		settle            func(h *Host, id hold.ID) (replica.SettleOutcome, error)
		charged, returned int64
		overrun, level    int64
		state             hold.State
	}{
		{"less", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 30, true) }, 30, 70, 0, 970, hold.Settled},
		{"all", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 100, true) }, 100, 0, 0, 900, hold.Settled},
		{"more", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 130, true) }, 130, 0, 30, 870, hold.Settled},
		{"into debt", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 1500, true) }, 1500, 0, 1400, -500, hold.Settled},
		{"below the floor", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 5000, true) }, 5000, 0, 4900, -1000, hold.Settled},
		{"nothing", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 0, true) }, 0, 100, 0, 1000, hold.Settled},
		{"a part", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 40, false) }, 100, 0, 0, 900, hold.Open},
		{"too much already", func(h *Host, id hold.ID) (replica.SettleOutcome, error) { return settleHold(h, id, 140, false) }, 140, 0, 40, 860, hold.Open},
		{"cancel", func(h *Host, id hold.ID) (replica.SettleOutcome, error) {
			v, _, err := h.Holds.Cancel(h.World.Now, "default", id)
			return replica.SettleOutcome{Hold: v}, err
		}, 0, 100, 0, 1000, hold.Cancelled},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := NewWorld(t, 1, slow(1000))
			h := w.Nodes[0]
			v := openHold(h, "bot", 100, time.Minute)
			if h.Level("bot") != 900*Token {
				t.Fatalf("level %d with the hold open", h.Level("bot"))
			}
			out, err := c.settle(h, v.ID)
			if err != nil {
				t.Fatal(err)
			}
			got := out.Hold
			if got.State != c.state || got.Charged != c.charged*Token || got.Returned != c.returned*Token || got.Overrun != c.overrun*Token {
				t.Errorf("%+v", got)
			}
			if level := h.Level("bot"); level != c.level*Token {
				t.Errorf("level %d", level)
			}
			if net(h) != c.charged*Token {
				t.Errorf("the rows have %d", net(h))
			}
			if again, err := c.settle(h, v.ID); err != nil || again.Hold.Charged != got.Charged || net(h) != c.charged*Token {
				t.Errorf("the second time: %+v, %v", again, err)
			}
		})
	}
}

func TestAmountsAreTotals(t *testing.T) {
	w := NewWorld(t, 1, slow(1000))
	h := w.Nodes[0]
	v := openHold(h, "bot", 100, time.Minute)
	for _, n := range []int64{10, 60, 60} {
		if out, err := settleHold(h, v.ID, n, false); err != nil || out.Hold.Charged != 100*Token || out.Hold.Used != n*Token {
			t.Errorf("%d so far: %+v, %v", n, out, err)
		}
	}
	if _, err := settleHold(h, v.ID, 59, false); !errors.Is(err, hold.ErrUsed) {
		t.Errorf("less than before: %v", err)
	}
	if got, _, err := h.Holds.Cancel(w.Now, "default", v.ID); err != nil || got.Charged != 60*Token || got.State != hold.Cancelled {
		t.Errorf("cancelled after 60: %+v, %v", got, err)
	}
	if _, err := settleHold(h, v.ID, 60, true); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("settled after it was cancelled: %v", err)
	}
}

func TestAClosedHoldStaysAsItIs(t *testing.T) {
	w := NewWorld(t, 1, slow(1000))
	h := w.Nodes[0]
	v := openHold(h, "bot", 100, time.Minute)
	if _, err := settleHold(h, v.ID, 30, true); err != nil {
		t.Fatal(err)
	}
	if _, err := settleHold(h, v.ID, 31, true); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("another amount: %v", err)
	}
	if _, _, err := h.Holds.Cancel(w.Now, "default", v.ID); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("a cancellation: %v", err)
	}
	w.Pass(time.Hour) // the answer does not depend on the time, while it is known
	if out, err := settleHold(h, v.ID, 30, true); err != nil || !out.Again {
		t.Errorf("the same an hour later: %+v, %v", out, err)
	}
	if _, err := settleHold(h, hold.NewID(1, 2, 3), 1, true); !errors.Is(err, errkind.NotFound) {
		t.Errorf("no such hold: %v", err)
	}
	if _, _, err := h.Holds.Cancel(w.Now, "other", v.ID); !errors.Is(err, errkind.NotFound) {
		t.Errorf("another tenant's: %v", err)
	}
}

// An ID is permanently unknown only if its hold would have arrived by now. Its node may have restarted, or be
// unreachable for longer.
func TestAHoldThatMayCome(t *testing.T) {
	w := NewWorld(t, 3, slow(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	w.Settle()
	v := openHold(a, "bot", 100, time.Hour)
	a.Flush()
	a.Crash()
	b.Pull(c)
	for _, silence := range []time.Duration{0, time.Second, time.Minute} {
		w.Pass(silence)
		if !b.Holds.MayCome(w.Now, v.ID) {
			t.Errorf("%v after the last word of its node: it will not come", silence)
		}
		if a.Holds.MayCome(w.Now, hold.NewID(w.Now.Wall, a.Node.Run, 7)) {
			t.Error("a node waits for a hold of its own")
		}
	}
	if !b.Holds.MayCome(w.Now, hold.NewID(w.Now.Wall, 999, 1)) {
		t.Error("a hold of a node that has just started will not come")
	}
	w.Settle()
	if _, err := settleHold(b, v.ID, 30, true); err != nil {
		t.Errorf("when it came: %v", err)
	}
	w.Pass(11 * time.Second)
	w.Settle()
	for why, id := range map[string]hold.ID{
		"its node was heard since":     hold.NewID(w.Now.Wall-10_500, a.Node.Run, 9),
		"a run that nobody knows":      hold.NewID(w.Now.Wall-10_500, 999, 1),
		"of tomorrow":                  hold.NewID(w.Now.Wall+10_500, a.Node.Run, 9),
		"of last week, before any cut": hold.NewID(w.Now.Wall-7*24*3_600_000, a.Node.Run, 9),
	} {
		if b.Holds.MayCome(w.Now, id) {
			t.Errorf("%s: it may come", why)
		}
	}
}

func TestExpiry(t *testing.T) {
	for _, cancels := range []bool{false, true} {
		w := NewWorld(t, 2, slow(1000))
		h := w.Nodes[0]
		q := &hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 100 * Token}, TTL: time.Minute, OnExpiry: ratelimit.ExpiryEstimate}
		charged := int64(100)
		if cancels {
			q.OnExpiry, charged = ratelimit.ExpiryCancel, 40
		}
		out, err := h.Holds.Open(w.Now, q)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := settleHold(h, out.Hold.ID, 40, false); err != nil {
			t.Fatal(err)
		}
		w.Settle()
		w.Pass(time.Minute)
		w.Now.Wall -= time.Hour.Milliseconds() // no business of ours
		w.TickHolds()
		w.Now.Wall += time.Hour.Milliseconds()
		w.Agree()
		for _, h := range w.Nodes {
			v, err := h.Holds.Get(w.Now, "default", out.Hold.ID)
			if err != nil || v.State != hold.Expired || v.Charged != charged*Token {
				t.Errorf("%s: %+v, %v", h.ID, v, err)
			}
			if net(h) != charged*Token || h.Holds.Count(w.Now, "default", "bot") != 0 {
				t.Errorf("%s: the rows have %d, %d are open", h.ID, net(h), h.Holds.Count(w.Now, "default", "bot"))
			}
		}
		// Any node accepts a late settlement for a while.
		late, err := settleHold(w.Nodes[1], out.Hold.ID, 70, true)
		if err != nil || !late.Hold.Late || late.Hold.Charged != 70*Token {
			t.Errorf("late: %+v, %v", late, err)
		}
		w.Agree()
		for _, h := range w.Nodes {
			if net(h) != 70*Token {
				t.Errorf("%s after the late settlement: %d", h.ID, net(h))
			}
		}
		w.SameEverywhere("bot")
	}
}

func TestTooLate(t *testing.T) {
	w := NewWorld(t, 1, slow(1000))
	h := w.Nodes[0]
	v := openHold(h, "bot", 100, time.Minute)
	w.Pass(time.Minute + hold.SettleAfterExpiry)
	if _, err := settleHold(h, v.ID, 30, true); !errors.Is(err, hold.ErrExpired) {
		t.Errorf("%v", err)
	}
	if _, _, err := h.Holds.Cancel(w.Now, "default", v.ID); !errors.Is(err, hold.ErrExpired) {
		t.Errorf("%v", err)
	}
}

func TestExtension(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	v := openHold(a, "bot", 100, time.Minute)
	w.Settle()
	w.Pass(50 * time.Second)
	out, _, err := b.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: 10 * Token, TTL: time.Minute})
	if err != nil || out.Hold.Expires != w.Now.Wall+60_000 {
		t.Fatalf("%+v, %v", out, err)
	}
	w.Settle()
	w.Pass(30 * time.Second)
	w.TickHolds()
	for _, h := range w.Nodes {
		if n := h.Holds.Count(w.Now, "default", "bot"); n != 1 {
			t.Errorf("%s: %d open", h.ID, n)
		}
	}
	w.Pass(31 * time.Second)
	for _, h := range w.Nodes {
		if n := h.Holds.Count(w.Now, "default", "bot"); n != 0 {
			t.Errorf("%s: %d open after the extension", h.ID, n)
		}
	}
}

func TestHowManyHolds(t *testing.T) {
	policy := slow(1000)
	policy.MaxHolds = 3
	w := NewWorld(t, 2, policy)
	h := w.Nodes[0]
	var ids []hold.ID
	for range 3 {
		ids = append(ids, openHold(h, "bot", 1, time.Minute).ID)
		w.Pass(time.Second)
	}
	w.Settle()
	out, err := reserve(w.Nodes[1], "bot", 1, time.Minute)
	if err != nil || out.Decision.Allowed || out.Decision.Cause != ratelimit.CauseMaxHolds || out.Decision.RetryAfter != hold.FirstDelay {
		t.Errorf("the fourth, at the peer: %+v, %v", out, err)
	}
	if net(h) != 3*Token {
		t.Errorf("a denial took %d", net(h)-3*Token)
	}
	if _, err := settleHold(h, ids[1], 1, true); err != nil {
		t.Fatal(err)
	}
	openHold(h, "bot", 1, time.Minute)
	w.Pass(57 * time.Second)
	openHold(h, "bot", 1, time.Minute) // the first has expired
}

// A thousand at once on a budget for fifty: fifty get one.
func TestHoldsOnABudget(t *testing.T) {
	w := NewWorld(t, 1, slow(500))
	h := w.Nodes[0]
	granted := make(chan bool)
	for range 1000 {
		go func() {
			out, err := h.Holds.Open(w.Now, &hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 10 * Token}, TTL: time.Minute})
			granted <- err == nil && out.Decision.Allowed
		}()
	}
	n := 0
	for range 1000 {
		if <-granted {
			n++
		}
	}
	if n != 50 || h.Level("bot") != 0 {
		t.Errorf("%d were granted, %d are left", n, h.Level("bot"))
	}
}

// Any node can settle a hold, also after its opener has died.
func TestAPeerSettles(t *testing.T) {
	w := NewWorld(t, 3, slow(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	v := openHold(a, "bot", 100, time.Minute)
	lost := openHold(a, "bot", 100, time.Hour)
	a.FlushTo(b, c)
	w.Nodes = w.Nodes[1:] // a is never seen again
	if out, err := settleHold(b, v.ID, 30, true); err != nil || out.Hold.Returned != 70*Token {
		t.Fatalf("%+v, %v", out, err)
	}
	w.Agree()
	for _, h := range w.Nodes {
		if net(h) != 130*Token {
			t.Errorf("%s: %d", h.ID, net(h))
		}
		if got := h.Level("bot"); got != 870*Token {
			t.Errorf("%s: level %d", h.ID, got)
		}
	}
	if _, err := settleHold(c, lost.ID, 0, true); err != nil {
		t.Fatal(err)
	}
	w.Agree()
	w.SameEverywhere("bot")
	if net(b) != 30*Token {
		t.Errorf("%d are left of both", net(b))
	}
}

// An expired hold returns its tokens even if its opener is dead.
func TestTheDeadIssuersHoldsExpire(t *testing.T) {
	policy := slow(1000)
	policy.OnExpiry = ratelimit.ExpiryCancel
	w := NewWorld(t, 3, policy)
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	openHold(a, "bot", 100, time.Minute)
	a.FlushTo(b, c)
	w.Nodes = w.Nodes[1:]
	for _, h := range w.Nodes {
		h.SeePeers() // a has failed
	}
	w.Pass(time.Minute)
	w.Agree()
	for _, h := range w.Nodes {
		if net(h) != 0 || h.Level("bot") != 1000*Token {
			t.Errorf("%s: the rows have %d, the level is %d", h.ID, net(h), h.Level("bot"))
		}
	}
	w.SameEverywhere("bot")
}

func TestHoldsSurviveACrash(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	h := w.Nodes[0]
	kept := openHold(h, "bot", 100, time.Minute)
	h.Flush()
	gone := openHold(h, "bot", 100, time.Minute)
	if _, err := settleHold(h, kept.ID, 10, true); err != nil {
		t.Fatal(err)
	}
	h.Crash() // forgets the settlement and the second hold, with what it took
	if net(h) != 100*Token || h.Holds.Count(w.Now, "default", "bot") != 1 {
		t.Errorf("the rows have %d, %d are open", net(h), h.Holds.Count(w.Now, "default", "bot"))
	}
	if _, err := settleHold(h, gone.ID, 10, true); !errors.Is(err, errkind.NotFound) {
		t.Errorf("what was lost: %v", err)
	}
	if out, err := settleHold(h, kept.ID, 20, true); err != nil || out.Hold.Charged != 20*Token {
		t.Errorf("what was kept: %+v, %v", out, err)
	}
	w.Agree()
	w.SameEverywhere("bot")
	if net(w.Nodes[1]) != 20*Token {
		t.Errorf("the peer has %d", net(w.Nodes[1]))
	}
}

func TestDurableHolds(t *testing.T) {
	for _, mode := range []ratelimit.Durability{ratelimit.Reserve, ratelimit.Sync} {
		policy := slow(1000)
		policy.Durability = mode
		w := NewWorld(t, 1, policy)
		h := w.Nodes[0]
		out, err := reserve(h, "bot", 100, time.Minute)
		if err != nil || out.Wait.None() {
			t.Fatalf("%s: %+v, %v", mode, out, err)
		}
		h.Flush()
		if h.Node.Durable() < out.Wait.Flush {
			t.Errorf("%s: the flush did not bring it to disk", mode)
		}
		h.Crash()
		if _, wait, err := h.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 5 * Token, Final: true}); err != nil || wait.None() {
			t.Errorf("%s: settled with %d, %v", mode, wait, err)
		}
	}
}

func TestHoldsOfADeletedAgent(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	v := openHold(a, "bot", 100, time.Minute)
	w.Settle()
	if _, err := a.Buckets.Epochs.DeleteAgent(w.Now, "default", "bot"); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	if _, err := settleHold(b, v.ID, 500, true); err != nil {
		t.Fatal(err)
	}
	w.Agree()
	for _, h := range w.Nodes {
		if net(h) != 0 || h.Level("bot") != 1000*Token {
			t.Errorf("%s: the hold of a former life counts %d", h.ID, net(h))
		}
	}
	w.SameEverywhere("bot")
}

func TestASettlementThatBills(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	a := w.Nodes[0]
	a.Price(rating.Price{Model: "gpt-*", Currency: "USD", OutputPerMillion: 10 * USD})
	w.Pass(time.Second)
	v := openHold(a, "bot", 100, time.Minute)
	s := &hold.Settlement{Tenant: "default", ID: v.ID, Used: 30 * Token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 30, Requests: 1}}}
	w.Settle()
	for _, h := range w.Nodes { // both, without knowing of each other
		if out, wait, err := h.Holds.Settle(w.Now, s); err != nil || wait.None() || out.Usage.Charge.Total != 300_000 {
			t.Errorf("%s: %+v %d %v", h.ID, out.Usage, wait, err)
		}
	}
	if out, _, err := a.Holds.Settle(w.Now, s); err != nil || !out.Again || !out.Usage.Duplicate {
		t.Errorf("again: %+v, %v", out, err)
	}
	other := *s
	other.Usage = &rating.Event{EventID: v.ID.String(), Model: "gpt-4", Usage: rating.Usage{OutputTokens: 31, Requests: 1}}
	if _, _, err := a.Holds.Settle(w.Now, &other); !errors.Is(err, billing.ErrEventConflict) {
		t.Errorf("other usage: %v", err)
	}
	w.Agree()
	for _, h := range w.Nodes {
		if net(h) != 30*Token || h.Used().Requests != 1 {
			t.Errorf("%s: %d tokens, %+v", h.ID, net(h), h.Used())
		}
	}
}

// An unsuccessful settlement bills nothing, an unbillable one settles nothing.
func TestSettleAndBillTogetherOrNotAtAll(t *testing.T) {
	w := NewWorld(t, 1, slow(1000))
	h := w.Nodes[0]
	v := openHold(h, "bot", 100, time.Minute)
	late := &rating.Event{Model: "m", OccurredAt: rating.UnixMS(w.Now.Wall - 2*billing.MaxEventAge.Milliseconds()), Usage: rating.Usage{OutputTokens: 1, Requests: 1}}
	if _, _, err := h.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: Token, Final: true, Usage: late}); !errors.Is(err, billing.ErrTooLate) {
		t.Errorf("%v", err)
	}
	if got, err := h.Holds.Get(w.Now, "default", v.ID); err != nil || got.State != hold.Open || net(h) != 100*Token {
		t.Errorf("%+v, %v", got, err)
	}
	if _, _, err := h.Holds.Cancel(w.Now, "default", v.ID); err != nil {
		t.Fatal(err)
	}
	usage := &rating.Event{Model: "m", Usage: rating.Usage{OutputTokens: 1, Requests: 1}}
	if _, _, err := h.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: Token, Final: true, Usage: usage}); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("%v", err)
	}
	if h.Used().Requests != 0 {
		t.Errorf("billed %+v", h.Used())
	}
}

func TestHoldsAreListed(t *testing.T) {
	w := NewWorld(t, 1, slow(1000))
	h := w.Nodes[0]
	var ids []hold.ID
	for range 5 {
		ids = append(ids, openHold(h, "bot", 1, time.Minute).ID)
	}
	openHold(h, "other", 1, time.Minute)
	if _, err := settleHold(h, ids[2], 1, true); err != nil {
		t.Fatal(err)
	}
	first, more := h.Holds.List(w.Now, "default", "bot", hold.ID{}, 3)
	if len(first) != 3 || !more || first[2].ID != ids[3] {
		t.Fatalf("%v %v", first, more)
	}
	rest, more := h.Holds.List(w.Now, "default", "bot", first[2].ID, 3)
	if len(rest) != 1 || more || rest[0].ID != ids[4] {
		t.Errorf("%v %v", rest, more)
	}
}

// An ended hold is removed from memory and disk when all members have it. Its charge remains.
func TestHoldsAreForgotten(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	v := openHold(a, "bot", 100, time.Minute)
	w.Settle()
	if _, err := settleHold(b, v.ID, 30, true); err != nil {
		t.Fatal(err)
	}
	w.Agree()
	segments := func(h *Host) (n int) {
		if err := h.Node.Store.Registers(string(crdt.SpaceHold), "", func(key string, _ crdt.Register) bool {
			if !strings.HasSuffix(key, "/floor") {
				n++
			}
			return true
		}); err != nil {
			t.Fatal(err)
		}
		return n
	}
	collect := func() {
		for _, h := range w.Nodes {
			if _, err := h.Collect(w.Now, 1000); err != nil {
				t.Fatal(err)
			}
		}
		w.Agree()
	}
	collect()
	if segments(a) != 2 || segments(b) != 2 {
		t.Fatalf("%d and %d segments", segments(a), segments(b))
	}
	w.Pass(time.Hour)
	collect() // no peer has sent a page for that hour
	if segments(a) != 2 {
		t.Errorf("forgotten before the peer was heard")
	}
	collect()
	collect()
	for _, h := range w.Nodes {
		if s := h.Stats(w.Now); segments(h) != 0 || s.Holds.Ended != 0 || s.Holds.Open != 0 {
			t.Errorf("%s: %d segments, %d holds remembered", h.ID, segments(h), s.Holds.Ended)
		}
		if net(h) != 30*Token {
			t.Errorf("%s: %d", h.ID, net(h))
		}
	}
	w.SameEverywhere("bot")
}

func TestTheMemoryOfHoldsIsBounded(t *testing.T) {
	w := NewWorld(t, 1, slow(1000))
	h := w.Nodes[0]
	h.Holds.Table().Max = 10
	h.Holds.Table().MaxEnded = 10
	var ids []hold.ID
	for range 10 {
		ids = append(ids, openHold(h, "bot", 1, time.Hour).ID)
	}
	if _, err := reserve(h, "bot", 1, time.Hour); !errors.Is(err, hold.ErrFull) {
		t.Errorf("one more: %v", err)
	}
	for _, id := range ids {
		if _, err := settleHold(h, id, 1, true); err != nil {
			t.Fatal(err)
		}
	}
	for range 30 {
		h.Flush() // only a hold that is on the disk can be evicted
		if _, err := settleHold(h, openHold(h, "bot", 1, time.Hour).ID, 1, true); err != nil {
			t.Fatal(err)
		}
	}
	if s := h.Stats(w.Now); s.Holds.Ended != 10 || s.Holds.Open != 0 || h.Holds.Table().AgentOpen(hold.Owner("default", "bot")) != 0 {
		t.Errorf("%d ended, %d open", s.Holds.Ended, s.Holds)
	}
}

func TestTwoSettlementsOfOneHoldCountAsTheLargerOne(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	open := openHold(w.Nodes[0], "bot", 100, time.Minute)
	w.Settle()
	for i, used := range []int64{30, 70} {
		if _, err := settleHold(w.Nodes[i], open.ID, used, true); err != nil {
			t.Fatal(err)
		}
	}
	w.Agree()
	var corrected uint64
	for _, h := range w.Nodes {
		stats := h.Stats(w.Now)
		corrected += stats.Holds.Corrected
		if net(h) != 70*Token || stats.Holds.Conflicts != 1 {
			t.Errorf("%s counts %d tokens and %d conflicts, want 70 and 1", h.ID, net(h)/Token, stats.Holds.Conflicts)
		}
	}
	if corrected != 1 {
		t.Errorf("%d nodes have corrected the hold, want 1", corrected)
	}
}
