package replica

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

func (h *host) reserve(agent string, n int64, ttl time.Duration) (HoldOutcome, error) {
	q := &hold.Request{Request: Request{Tenant: "default", Agent: agent, Tokens: n * token}, TTL: ttl}
	out, err := h.OpenHold(h.w.now, q)
	for err == nil && out.Again {
		h.flush()
		out, err = h.OpenHold(h.w.now, q)
	}
	return out, err
}

func (h *host) hold(agent string, n int64, ttl time.Duration) hold.View {
	h.w.t.Helper()
	out, err := h.reserve(agent, n, ttl)
	if err != nil || !out.Decision.Allowed {
		h.w.t.Fatalf("hold %d: %+v, %v", n, out.Decision, err)
	}
	return out.Hold
}

func (h *host) settleHold(id hold.ID, n int64, final bool) (SettleOutcome, error) {
	out, _, err := h.SettleHold(h.w.now, &hold.Settlement{Tenant: "default", ID: id, Used: n * token, Final: final})
	return out, err
}

// tickHolds runs the periodic work for holds on all nodes.
func (w *world) tickHolds() {
	for _, h := range w.nodes {
		h.Tick(w.now)
	}
}

// agree advances time and exchanges pages until no hold changes any more.
func (w *world) agree() {
	for range 4 {
		w.settle()
		w.pass(time.Second)
		w.tickHolds()
	}
	w.settle()
}

// slow is a policy without a refill that a test would notice.
func slow(capacity int64) ratelimit.Policy {
	return ratelimit.Policy{Capacity: capacity, RefillRate: 1, IntervalSeconds: ratelimit.Whole(1_000_000)}
}

// net returns the consumption minus the refunds of the agent of these tests.
func (h *host) net() int64 {
	total := h.view("bot").Total
	return int64(total.Consumed.Lo) - int64(total.Refunded.Lo)
}

func TestSettlingAHold(t *testing.T) {
	for _, c := range []struct {
		name              string
		settle            func(h *host, id hold.ID) (SettleOutcome, error)
		charged, returned int64
		overrun, level    int64
		state             hold.State
	}{
		{"less", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 30, true) }, 30, 70, 0, 970, hold.Settled},
		{"all", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 100, true) }, 100, 0, 0, 900, hold.Settled},
		{"more", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 130, true) }, 130, 0, 30, 870, hold.Settled},
		{"into debt", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 1500, true) }, 1500, 0, 1400, -500, hold.Settled},
		{"below the floor", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 5000, true) }, 5000, 0, 4900, -1000, hold.Settled},
		{"nothing", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 0, true) }, 0, 100, 0, 1000, hold.Settled},
		{"a part", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 40, false) }, 100, 0, 0, 900, hold.Open},
		{"too much already", func(h *host, id hold.ID) (SettleOutcome, error) { return h.settleHold(id, 140, false) }, 140, 0, 40, 860, hold.Open},
		{"cancel", func(h *host, id hold.ID) (SettleOutcome, error) {
			v, _, err := h.CancelHold(h.w.now, "default", id)
			return SettleOutcome{Hold: v}, err
		}, 0, 100, 0, 1000, hold.Cancelled},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 1, slow(1000))
			h := w.nodes[0]
			v := h.hold("bot", 100, time.Minute)
			if h.level("bot") != 900*token {
				t.Fatalf("level %d with the hold open", h.level("bot"))
			}
			out, err := c.settle(h, v.ID)
			if err != nil {
				t.Fatal(err)
			}
			got := out.Hold
			if got.State != c.state || got.Charged != c.charged*token || got.Returned != c.returned*token || got.Overrun != c.overrun*token {
				t.Errorf("%+v", got)
			}
			if level := h.level("bot"); level != c.level*token {
				t.Errorf("level %d", level)
			}
			if h.net() != c.charged*token {
				t.Errorf("the rows have %d", h.net())
			}
			if again, err := c.settle(h, v.ID); err != nil || again.Hold.Charged != got.Charged || h.net() != c.charged*token {
				t.Errorf("the second time: %+v, %v", again, err)
			}
		})
	}
}

func TestAmountsAreTotals(t *testing.T) {
	w := newWorld(t, 1, slow(1000))
	h := w.nodes[0]
	v := h.hold("bot", 100, time.Minute)
	for _, n := range []int64{10, 60, 60} {
		if out, err := h.settleHold(v.ID, n, false); err != nil || out.Hold.Charged != 100*token || out.Hold.Used != n*token {
			t.Errorf("%d so far: %+v, %v", n, out, err)
		}
	}
	if _, err := h.settleHold(v.ID, 59, false); !errors.Is(err, hold.ErrUsed) {
		t.Errorf("less than before: %v", err)
	}
	if got, _, err := h.CancelHold(w.now, "default", v.ID); err != nil || got.Charged != 60*token || got.State != hold.Cancelled {
		t.Errorf("cancelled after 60: %+v, %v", got, err)
	}
	if _, err := h.settleHold(v.ID, 60, true); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("settled after it was cancelled: %v", err)
	}
}

func TestAClosedHoldStaysAsItIs(t *testing.T) {
	w := newWorld(t, 1, slow(1000))
	h := w.nodes[0]
	v := h.hold("bot", 100, time.Minute)
	if _, err := h.settleHold(v.ID, 30, true); err != nil {
		t.Fatal(err)
	}
	if _, err := h.settleHold(v.ID, 31, true); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("another amount: %v", err)
	}
	if _, _, err := h.CancelHold(w.now, "default", v.ID); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("a cancellation: %v", err)
	}
	w.pass(time.Hour) // the answer does not depend on the time, while it is known
	if out, err := h.settleHold(v.ID, 30, true); err != nil || !out.Again {
		t.Errorf("the same an hour later: %+v, %v", out, err)
	}
	if _, err := h.settleHold(hold.NewID(1, 2, 3), 1, true); !errors.Is(err, ErrNotFound) {
		t.Errorf("no such hold: %v", err)
	}
	if _, _, err := h.CancelHold(w.now, "other", v.ID); !errors.Is(err, ErrNotFound) {
		t.Errorf("another tenant's: %v", err)
	}
}

// An ID is permanently unknown only if its hold would have arrived by now. Its node may have restarted, or be
// unreachable for longer.
func TestAHoldThatMayCome(t *testing.T) {
	w := newWorld(t, 3, slow(1000))
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	w.settle()
	v := a.hold("bot", 100, time.Hour)
	a.flush()
	a.crash()
	b.pull(c)
	for _, silence := range []time.Duration{0, time.Second, time.Minute} {
		w.pass(silence)
		if !b.HoldMayCome(w.now, v.ID) {
			t.Errorf("%v after the last word of its node: it will not come", silence)
		}
		if a.HoldMayCome(w.now, hold.NewID(w.now.Wall, a.run, 7)) {
			t.Error("a node waits for a hold of its own")
		}
	}
	if !b.HoldMayCome(w.now, hold.NewID(w.now.Wall, 999, 1)) {
		t.Error("a hold of a node that has just started will not come")
	}
	w.settle()
	if _, err := b.settleHold(v.ID, 30, true); err != nil {
		t.Errorf("when it came: %v", err)
	}
	w.pass(11 * time.Second)
	w.settle()
	for why, id := range map[string]hold.ID{
		"its node was heard since":     hold.NewID(w.now.Wall-10_500, a.run, 9),
		"a run that nobody knows":      hold.NewID(w.now.Wall-10_500, 999, 1),
		"of tomorrow":                  hold.NewID(w.now.Wall+10_500, a.run, 9),
		"of last week, before any cut": hold.NewID(w.now.Wall-7*24*3_600_000, a.run, 9),
	} {
		if b.HoldMayCome(w.now, id) {
			t.Errorf("%s: it may come", why)
		}
	}
}

func TestExpiry(t *testing.T) {
	for _, cancels := range []bool{false, true} {
		w := newWorld(t, 2, slow(1000))
		h := w.nodes[0]
		q := &hold.Request{Request: Request{Tenant: "default", Agent: "bot", Tokens: 100 * token}, TTL: time.Minute, OnExpiry: ratelimit.ExpiryEstimate}
		charged := int64(100)
		if cancels {
			q.OnExpiry, charged = ratelimit.ExpiryCancel, 40
		}
		out, err := h.OpenHold(w.now, q)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := h.settleHold(out.Hold.ID, 40, false); err != nil {
			t.Fatal(err)
		}
		w.settle()
		w.pass(time.Minute)
		w.now.Wall -= time.Hour.Milliseconds() // no business of ours
		w.tickHolds()
		w.now.Wall += time.Hour.Milliseconds()
		w.agree()
		for _, h := range w.nodes {
			v, err := h.Hold(w.now, "default", out.Hold.ID)
			if err != nil || v.State != hold.Expired || v.Charged != charged*token {
				t.Errorf("%s: %+v, %v", h.id, v, err)
			}
			if h.net() != charged*token || h.CountHolds(w.now, "default", "bot") != 0 {
				t.Errorf("%s: the rows have %d, %d are open", h.id, h.net(), h.CountHolds(w.now, "default", "bot"))
			}
		}
		// Any node accepts a late settlement for a while.
		late, err := w.nodes[1].settleHold(out.Hold.ID, 70, true)
		if err != nil || !late.Hold.Late || late.Hold.Charged != 70*token {
			t.Errorf("late: %+v, %v", late, err)
		}
		w.agree()
		for _, h := range w.nodes {
			if h.net() != 70*token {
				t.Errorf("%s after the late settlement: %d", h.id, h.net())
			}
		}
		w.sameEverywhere("bot")
	}
}

func TestTooLate(t *testing.T) {
	w := newWorld(t, 1, slow(1000))
	h := w.nodes[0]
	v := h.hold("bot", 100, time.Minute)
	w.pass(time.Minute + hold.SettleAfterExpiry)
	if _, err := h.settleHold(v.ID, 30, true); !errors.Is(err, hold.ErrExpired) {
		t.Errorf("%v", err)
	}
	if _, _, err := h.CancelHold(w.now, "default", v.ID); !errors.Is(err, hold.ErrExpired) {
		t.Errorf("%v", err)
	}
}

func TestExtension(t *testing.T) {
	w := newWorld(t, 2, slow(1000))
	a, b := w.nodes[0], w.nodes[1]
	v := a.hold("bot", 100, time.Minute)
	w.settle()
	w.pass(50 * time.Second)
	out, _, err := b.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: 10 * token, TTL: time.Minute})
	if err != nil || out.Hold.Expires != w.now.Wall+60_000 {
		t.Fatalf("%+v, %v", out, err)
	}
	w.settle()
	w.pass(30 * time.Second)
	w.tickHolds()
	for _, h := range w.nodes {
		if n := h.CountHolds(w.now, "default", "bot"); n != 1 {
			t.Errorf("%s: %d open", h.id, n)
		}
	}
	w.pass(31 * time.Second)
	for _, h := range w.nodes {
		if n := h.CountHolds(w.now, "default", "bot"); n != 0 {
			t.Errorf("%s: %d open after the extension", h.id, n)
		}
	}
}

func TestHowManyHolds(t *testing.T) {
	policy := slow(1000)
	policy.MaxHolds = 3
	w := newWorld(t, 2, policy)
	h := w.nodes[0]
	var ids []hold.ID
	for range 3 {
		ids = append(ids, h.hold("bot", 1, time.Minute).ID)
		w.pass(time.Second)
	}
	w.settle()
	out, err := w.nodes[1].reserve("bot", 1, time.Minute)
	if err != nil || out.Decision.Allowed || !out.TooMany || out.Decision.RetryAfter != hold.FirstDelay {
		t.Errorf("the fourth, at the peer: %+v, %v", out, err)
	}
	if h.net() != 3*token {
		t.Errorf("a denial took %d", h.net()-3*token)
	}
	if _, err := h.settleHold(ids[1], 1, true); err != nil {
		t.Fatal(err)
	}
	h.hold("bot", 1, time.Minute)
	w.pass(57 * time.Second)
	h.hold("bot", 1, time.Minute) // the first has expired
}

// A thousand at once on a budget for fifty: fifty get one.
func TestHoldsOnABudget(t *testing.T) {
	w := newWorld(t, 1, slow(500))
	h := w.nodes[0]
	granted := make(chan bool)
	for range 1000 {
		go func() {
			out, err := h.OpenHold(w.now, &hold.Request{Request: Request{Tenant: "default", Agent: "bot", Tokens: 10 * token}, TTL: time.Minute})
			granted <- err == nil && out.Decision.Allowed
		}()
	}
	n := 0
	for range 1000 {
		if <-granted {
			n++
		}
	}
	if n != 50 || h.level("bot") != 0 {
		t.Errorf("%d were granted, %d are left", n, h.level("bot"))
	}
}

// Any node can settle a hold, also after its opener has died.
func TestAPeerSettles(t *testing.T) {
	w := newWorld(t, 3, slow(1000))
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	v := a.hold("bot", 100, time.Minute)
	lost := a.hold("bot", 100, time.Hour)
	a.flushTo(b, c)
	w.nodes = w.nodes[1:] // a is never seen again
	if out, err := b.settleHold(v.ID, 30, true); err != nil || out.Hold.Returned != 70*token {
		t.Fatalf("%+v, %v", out, err)
	}
	w.agree()
	for _, h := range w.nodes {
		if h.net() != 130*token {
			t.Errorf("%s: %d", h.id, h.net())
		}
		if got := h.level("bot"); got != 870*token {
			t.Errorf("%s: level %d", h.id, got)
		}
	}
	if _, err := c.settleHold(lost.ID, 0, true); err != nil {
		t.Fatal(err)
	}
	w.agree()
	w.sameEverywhere("bot")
	if b.net() != 30*token {
		t.Errorf("%d are left of both", b.net())
	}
}

// An expired hold returns its tokens even if its opener is dead.
func TestTheDeadIssuersHoldsExpire(t *testing.T) {
	policy := slow(1000)
	policy.OnExpiry = ratelimit.ExpiryCancel
	w := newWorld(t, 3, policy)
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	a.hold("bot", 100, time.Minute)
	a.flushTo(b, c)
	w.nodes = w.nodes[1:]
	for _, h := range w.nodes {
		h.seePeers() // a has failed
	}
	w.pass(time.Minute)
	w.agree()
	for _, h := range w.nodes {
		if h.net() != 0 || h.level("bot") != 1000*token {
			t.Errorf("%s: the rows have %d, the level is %d", h.id, h.net(), h.level("bot"))
		}
	}
	w.sameEverywhere("bot")
}

func TestHoldsSurviveACrash(t *testing.T) {
	w := newWorld(t, 2, slow(1000))
	h := w.nodes[0]
	kept := h.hold("bot", 100, time.Minute)
	h.flush()
	gone := h.hold("bot", 100, time.Minute)
	if _, err := h.settleHold(kept.ID, 10, true); err != nil {
		t.Fatal(err)
	}
	h.crash() // forgets the settlement and the second hold, with what it took
	if h.net() != 100*token || h.CountHolds(w.now, "default", "bot") != 1 {
		t.Errorf("the rows have %d, %d are open", h.net(), h.CountHolds(w.now, "default", "bot"))
	}
	if _, err := h.settleHold(gone.ID, 10, true); !errors.Is(err, ErrNotFound) {
		t.Errorf("what was lost: %v", err)
	}
	if out, err := h.settleHold(kept.ID, 20, true); err != nil || out.Hold.Charged != 20*token {
		t.Errorf("what was kept: %+v, %v", out, err)
	}
	w.agree()
	w.sameEverywhere("bot")
	if w.nodes[1].net() != 20*token {
		t.Errorf("the peer has %d", w.nodes[1].net())
	}
}

func TestDurableHolds(t *testing.T) {
	for _, mode := range []ratelimit.Durability{ratelimit.Reserve, ratelimit.Sync} {
		policy := slow(1000)
		policy.Durability = mode
		w := newWorld(t, 1, policy)
		h := w.nodes[0]
		out, err := h.reserve("bot", 100, time.Minute)
		if err != nil || out.Wait == 0 {
			t.Fatalf("%s: %+v, %v", mode, out, err)
		}
		h.flush()
		if h.Durable() < out.Wait {
			t.Errorf("%s: the flush did not bring it to disk", mode)
		}
		h.crash()
		if _, wait, err := h.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 5 * token, Final: true}); err != nil || wait == 0 {
			t.Errorf("%s: settled with %d, %v", mode, wait, err)
		}
	}
}

func TestHoldsOfADeletedAgent(t *testing.T) {
	w := newWorld(t, 2, slow(1000))
	a, b := w.nodes[0], w.nodes[1]
	v := a.hold("bot", 100, time.Minute)
	w.settle()
	if _, err := a.DeleteAgent(w.now, "default", "bot"); err != nil {
		t.Fatal(err)
	}
	w.settle()
	if _, err := b.settleHold(v.ID, 500, true); err != nil {
		t.Fatal(err)
	}
	w.agree()
	for _, h := range w.nodes {
		if h.net() != 0 || h.level("bot") != 1000*token {
			t.Errorf("%s: the hold of a former life counts %d", h.id, h.net())
		}
	}
	w.sameEverywhere("bot")
}

func TestASettlementThatBills(t *testing.T) {
	w := newWorld(t, 2, slow(1000))
	a := w.nodes[0]
	a.price(rating.Price{Model: "gpt-*", Currency: "USD", OutputPerMillion: 10 * usd})
	w.pass(time.Second)
	v := a.hold("bot", 100, time.Minute)
	s := &hold.Settlement{Tenant: "default", ID: v.ID, Used: 30 * token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 30, Requests: 1}}}
	w.settle()
	for _, h := range w.nodes { // both, without knowing of each other
		if out, wait, err := h.SettleHold(w.now, s); err != nil || wait == 0 || out.Usage.Charge.Total != 300_000 {
			t.Errorf("%s: %+v %d %v", h.id, out.Usage, wait, err)
		}
	}
	if out, _, err := a.SettleHold(w.now, s); err != nil || !out.Again || !out.Usage.Duplicate {
		t.Errorf("again: %+v, %v", out, err)
	}
	other := *s
	other.Usage = &rating.Event{EventID: v.ID.String(), Model: "gpt-4", Usage: rating.Usage{OutputTokens: 31, Requests: 1}}
	if _, _, err := a.SettleHold(w.now, &other); !errors.Is(err, ErrEventConflict) {
		t.Errorf("other usage: %v", err)
	}
	w.agree()
	for _, h := range w.nodes {
		if h.net() != 30*token || h.used().Requests != 1 {
			t.Errorf("%s: %d tokens, %+v", h.id, h.net(), h.used())
		}
	}
}

// An unsuccessful settlement bills nothing, an unbillable one settles nothing.
func TestSettleAndBillTogetherOrNotAtAll(t *testing.T) {
	w := newWorld(t, 1, slow(1000))
	h := w.nodes[0]
	v := h.hold("bot", 100, time.Minute)
	late := &rating.Event{Model: "m", OccurredAt: rating.UnixMS(w.now.Wall - 2*MaxEventAge.Milliseconds()), Usage: rating.Usage{OutputTokens: 1, Requests: 1}}
	if _, _, err := h.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: token, Final: true, Usage: late}); !errors.Is(err, ErrTooLate) {
		t.Errorf("%v", err)
	}
	if got, err := h.Hold(w.now, "default", v.ID); err != nil || got.State != hold.Open || h.net() != 100*token {
		t.Errorf("%+v, %v", got, err)
	}
	if _, _, err := h.CancelHold(w.now, "default", v.ID); err != nil {
		t.Fatal(err)
	}
	usage := &rating.Event{Model: "m", Usage: rating.Usage{OutputTokens: 1, Requests: 1}}
	if _, _, err := h.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: token, Final: true, Usage: usage}); !errors.Is(err, hold.ErrClosed) {
		t.Errorf("%v", err)
	}
	if h.used().Requests != 0 {
		t.Errorf("billed %+v", h.used())
	}
}

func TestHoldsAreListed(t *testing.T) {
	w := newWorld(t, 1, slow(1000))
	h := w.nodes[0]
	var ids []hold.ID
	for range 5 {
		ids = append(ids, h.hold("bot", 1, time.Minute).ID)
	}
	h.hold("other", 1, time.Minute)
	if _, err := h.settleHold(ids[2], 1, true); err != nil {
		t.Fatal(err)
	}
	first, more := h.Holds(w.now, "default", "bot", hold.ID{}, 3)
	if len(first) != 3 || !more || first[2].ID != ids[3] {
		t.Fatalf("%v %v", first, more)
	}
	rest, more := h.Holds(w.now, "default", "bot", first[2].ID, 3)
	if len(rest) != 1 || more || rest[0].ID != ids[4] {
		t.Errorf("%v %v", rest, more)
	}
}

// An ended hold is removed from memory and disk when all members have it. Its charge remains.
func TestHoldsAreForgotten(t *testing.T) {
	w := newWorld(t, 2, slow(1000))
	a, b := w.nodes[0], w.nodes[1]
	v := a.hold("bot", 100, time.Minute)
	w.settle()
	if _, err := b.settleHold(v.ID, 30, true); err != nil {
		t.Fatal(err)
	}
	w.agree()
	segments := func(h *host) (n int) {
		if err := h.store.Registers(string(crdt.SpaceHold), "", func(key string, _ crdt.Register) bool {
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
		for _, h := range w.nodes {
			if _, err := h.Collect(w.now, 1000); err != nil {
				t.Fatal(err)
			}
		}
		w.agree()
	}
	collect()
	if segments(a) != 2 || segments(b) != 2 {
		t.Fatalf("%d and %d segments", segments(a), segments(b))
	}
	w.pass(time.Hour)
	collect() // no peer has sent a page for that hour
	if segments(a) != 2 {
		t.Errorf("forgotten before the peer was heard")
	}
	collect()
	collect()
	for _, h := range w.nodes {
		if s := h.Stats(w.now); segments(h) != 0 || s.HoldsEnded != 0 || s.Holds != 0 {
			t.Errorf("%s: %d segments, %d holds remembered", h.id, segments(h), s.HoldsEnded)
		}
		if h.net() != 30*token {
			t.Errorf("%s: %d", h.id, h.net())
		}
	}
	w.sameEverywhere("bot")
}

func TestTheMemoryOfHoldsIsBounded(t *testing.T) {
	w := newWorld(t, 1, slow(1000))
	h := w.nodes[0]
	h.holds.Max = 10
	var ids []hold.ID
	for range 10 {
		ids = append(ids, h.hold("bot", 1, time.Hour).ID)
	}
	if _, err := h.reserve("bot", 1, time.Hour); !errors.Is(err, hold.ErrFull) {
		t.Errorf("one more: %v", err)
	}
	for _, id := range ids {
		if _, err := h.settleHold(id, 1, true); err != nil {
			t.Fatal(err)
		}
	}
	for range 30 {
		w.pass(time.Millisecond)
		if _, err := h.settleHold(h.hold("bot", 1, time.Hour).ID, 1, true); err != nil {
			t.Fatal(err)
		}
	}
	if s := h.Stats(w.now); s.HoldsEnded != 10 || s.Holds != 0 || h.holds.AgentOpen(agentName("default", "bot")) != 0 {
		t.Errorf("%d ended, %d open", s.HoldsEnded, s.Holds)
	}
}

func TestTwoSettlementsOfOneHoldCountAsTheLargerOne(t *testing.T) {
	w := newWorld(t, 2, slow(1000))
	open := w.nodes[0].hold("bot", 100, time.Minute)
	w.settle()
	for i, used := range []int64{30, 70} {
		if _, err := w.nodes[i].settleHold(open.ID, used, true); err != nil {
			t.Fatal(err)
		}
	}
	w.agree()
	var corrected uint64
	for _, h := range w.nodes {
		stats := h.Stats(w.now)
		if corrected += stats.HoldsCorrected; h.net() != 70*token || stats.HoldConflicts != 1 {
			t.Errorf("%s counts %d tokens and %d conflicts, want 70 and 1", h.id, h.net()/token, stats.HoldConflicts)
		}
	}
	if corrected != 1 {
		t.Errorf("%d nodes have corrected the hold, want 1", corrected)
	}
}
