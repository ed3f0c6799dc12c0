package replica_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// settleAs settles 30 tokens in the name of an agent, with or without the hold.
func settleAs(h *Host, agent string, id hold.ID, billed bool) error {
	s := &hold.Settlement{Tenant: "default", Agent: agent, ID: id, Used: 30 * Token, Final: true}
	if billed {
		s.Usage = &rating.Event{Model: "m", Usage: rating.Usage{InputTokens: 10, OutputTokens: 20, Requests: 1}}
	}
	_, _, err := h.Holds.Settle(h.World.Now, s)
	if replica.LacksHold(err) {
		_, _, err = h.Calls.SettleDetached(h.World.Now, s)
	}
	return err
}

func expectOneCall(t *testing.T, w *World, billed bool) {
	t.Helper()
	w.Pass(11 * time.Second) // A restarted node waits before it corrects holds.
	for range 3 {
		w.Agree()
	}
	want := uint64(0)
	if billed {
		want = 1
	}
	for i, h := range w.Nodes {
		open := h.Holds.Count(w.Now, "default", "bot")
		if net(h) != 30*Token || h.Used().Requests != want || open != 0 {
			t.Errorf("node %d counts %d tokens, %d bills and %d open holds", i, net(h)/Token, h.Used().Requests, open)
		}
	}
}

func TestASettlementWithItsAgentCountsOnceInAnyOrder(t *testing.T) {
	for seed := range uint64(200) {
		random := Seeded(seed)
		w := NewWorld(t, 3, slow(1000))
		w.Settle()
		id := openHold(w.Nodes[0], "bot", 100, time.Minute).ID
		if seed%3 == 0 {
			w.Nodes[0].Crash() // The hold is lost.
		}
		billed := seed%2 == 0
		for range 1 + random.IntN(4) {
			h := w.Nodes[random.IntN(3)]
			if err := settleAs(h, "bot", id, billed); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			h.Flush()
			w.Pass(time.Millisecond)
			if other := w.Nodes[random.IntN(3)]; other != h {
				other.Pull(h)
				w.TickHolds()
			}
		}
		expectOneCall(t, w, billed)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// The second node settles a hold that it does not know, and restarts before it has ended that hold.
func TestADetachedSettlementFindsItsHoldAfterARestart(t *testing.T) {
	for variant := range 4 {
		hasArrived, isRepeated := variant%2 == 0, variant >= 2
		t.Run(fmt.Sprintf("arrived %v, repeated %v", hasArrived, isRepeated), func(t *testing.T) {
			w := NewWorld(t, 2, slow(1000))
			a, b := w.Nodes[0], w.Nodes[1]
			id := openHold(a, "bot", 100, time.Hour).ID
			a.Flush()
			err := settleAs(b, "bot", id, true)
			if isRepeated {
				err = errors.Join(err, settleAs(a, "bot", id, true))
			}
			if err != nil {
				t.Fatal(err)
			}
			if hasArrived {
				b.Pull(a)
			}
			b.Flush()
			w.Pass(10 * time.Minute)
			for range 2 {
				b.Crash()
				expectOneCall(t, w, true)
			}
		})
	}
}

func TestLateUsageReplacesWhatAnEndedHoldHasTaken(t *testing.T) {
	for name, end := range map[string]func(*Host, hold.ID){
		"cancelled": func(h *Host, id hold.ID) { _, _, _ = h.Holds.Cancel(h.World.Now, "default", id) },
		"expired":   func(h *Host, _ hold.ID) { h.World.Pass(7 * time.Minute) },
		"forgotten": func(h *Host, id hold.ID) {
			for range 5 {
				h.World.Pass(time.Hour)
				h.World.Agree()
				_, _ = h.Collect(h.World.Now, 1000)
			}
			if len(h.Holds.Parts(id)) > 0 {
				h.World.T.Fatal("the hold is still known")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(t, 1, slow(1000))
			h := w.Nodes[0]
			id := openHold(h, "bot", 100, time.Minute).ID
			end(h, id)
			if err := errors.Join(settleAs(h, "bot", id, true), settleAs(h, "bot", id, true)); err != nil {
				t.Fatal(err)
			}
			expectOneCall(t, w, true)
		})
	}
}

func TestAnotherAgentNeitherEndsAHoldNorDisplacesItsBill(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	id := openHold(a, "bot", 100, time.Minute).ID
	if err := settleAs(a, "other", id, true); !errors.Is(err, hold.ErrAgent) {
		t.Errorf("with the hold: %v", err)
	}
	if err := settleAs(b, "other", id, true); err != nil {
		t.Fatal(err)
	}
	w.Agree()
	if b.Holds.Count(w.Now, "default", "bot") != 1 {
		t.Error("the hold has ended")
	}
	if err := errors.Join(settleAs(a, "bot", id, true), settleAs(b, "bot", id, true)); err != nil {
		t.Fatal(err)
	}
	expectOneCall(t, w, true)
}

func TestOnlyASlotThatMayEndEarlyIsShortened(t *testing.T) {
	slots := ratelimit.LimitSpec{Name: "slots", Unit: ratelimit.Concurrency, Capacity: ratelimit.WholeQuantity(2)}
	for name, c := range map[string]struct {
		limit ratelimit.LimitSpec
		q     hold.Request
		want  time.Duration
	}{
		"a slot":           {slots, hold.Request{Lease: true, TTL: time.Hour}, hold.LeaseTTL},
		"no renewal":       {slots, hold.Request{TTL: time.Hour}, time.Hour},
		"a short lifetime": {slots, hold.Request{Lease: true, TTL: time.Minute}, time.Minute},
		"expiry cancels":   {slots, hold.Request{Lease: true, TTL: time.Hour, OnExpiry: ratelimit.ExpiryCancel}, time.Hour},
		"no slot":          {PerDay("daily", ratelimit.Tokens, 100), hold.Request{Lease: true, TTL: time.Hour}, time.Hour},
	} {
		w := NewWorld(t, 1, slow(1000))
		h := w.Nodes[0]
		h.Limit(ratelimit.Policy{Name: "p", Match: "bot", Limits: []ratelimit.LimitSpec{c.limit}})
		c.q.Request = ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: Token}
		var lease time.Duration
		if c.want == hold.LeaseTTL || c.q.OnExpiry == ratelimit.ExpiryCancel {
			lease = c.want
		}
		out, err := h.Holds.Open(w.Now, &c.q)
		if err != nil || out.Hold.Expires-w.Now.Wall != c.want.Milliseconds() || out.Lease != lease {
			t.Errorf("%s: %+v, %v", name, out, err)
		}
	}
}
