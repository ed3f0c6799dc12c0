package waiting

import (
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// middleware sends the turns of requests as the middlewares of the SDKs do.
type middleware struct {
	*Queue
	now  int64
	sent int
}

// newMiddleware returns a pool that has learned two slots, for requests of 100 ms.
func newMiddleware(bounds Bounds) *middleware {
	const took = 100 * time.Millisecond
	known := mlrefill.RequestSlotsState{Windows: 9, Limit: 2, Reason: mlrefill.SlotsLowered, Mean: took, MilliSlots: 2000, Base: took, UntilDip: 9}
	m := &middleware{now: int64(time.Hour)}
	m.Queue = NewQueue(m.now, mlrefill.NewModel(mlrefill.DefaultPrior()), Learned{Requests: known})
	m.Bounds = bounds
	return m
}

var learning = Bounds{LearnsSlots: true, Wait: Forever}

func (m *middleware) send(t wire.Turn) wire.TurnState {
	return m.Update(m.now, []Share{{Name: "customer", Weight: 1}}, &t, 0)
}

func (m *middleware) ask(id string) wire.TurnState {
	return m.send(wire.Turn{ID: id, State: wire.TurnWaiting})
}

func (m *middleware) expect(t *testing.T, want wire.TurnState, ids ...string) {
	t.Helper()
	for _, id := range ids {
		if got := m.ask(id); got != want {
			t.Fatalf("request %s is %s, want %s", id, got, want)
		}
	}
}

func (m *middleware) pass(d time.Duration) {
	m.now += int64(d)
	m.Tick(m.now)
}

// serve keeps so many requests in the queue, and ends the oldest one after each duration.
func (m *middleware) serve(open, ends int, each time.Duration) {
	for i := range open + ends {
		if i >= open {
			m.pass(each)
			m.send(wire.Turn{ID: strconv.Itoa(m.sent - open), State: wire.TurnEnded, InputTokens: each.Milliseconds()})
		}
		if i < ends {
			m.ask(strconv.Itoa(m.sent))
		}
		m.sent++
	}
}

func TestLearnedSlotsHoldBackRequestsButNoModelCalls(t *testing.T) {
	m := newMiddleware(learning)
	m.expect(t, wire.TurnRunning, "a", "b")
	m.expect(t, wire.TurnWaiting, "c")
	if got := m.send(wire.Turn{ID: "chat", State: wire.TurnWaiting, Model: "llama", InputTokens: 10}); got != wire.TurnRunning {
		t.Errorf("a model call is %s", got)
	}
	if s := m.Status(m.now, 0); s.Slots != 2 || s.LimitsNothing || s.LearnedSlots.Reason != "lowered" || s.LearnedSlots.Detail == "" {
		t.Errorf("the status is %+v with %+v", s, s.LearnedSlots)
	}
	m.send(wire.Turn{ID: "a", State: wire.TurnEnded, InputTokens: 100})
	m.expect(t, wire.TurnRunning, "c")
}

func TestARequestWaitsHalfASecondByDefault(t *testing.T) {
	m := newMiddleware(learning)
	m.expect(t, wire.TurnRunning, "a", "b")
	m.expect(t, wire.TurnWaiting, "c")
	m.pass(490 * time.Millisecond)
	m.expect(t, wire.TurnWaiting, "c")
	m.pass(20 * time.Millisecond) // No sweep is due.
	m.send(wire.Turn{ID: "a", State: wire.TurnEnded, InputTokens: 510})
	m.expect(t, wire.TurnBusy, "c")
}

func TestLongRequestsGiveUpTheirLearnedSlots(t *testing.T) {
	m := newMiddleware(learning)
	m.expect(t, wire.TurnRunning, "a", "b")
	m.pass(990 * time.Millisecond)
	m.expect(t, wire.TurnWaiting, "c")
	m.pass(20 * time.Millisecond)
	m.expect(t, wire.TurnRunning, "c", "d")
	m.send(wire.Turn{ID: "a", State: wire.TurnEnded, InputTokens: 1010})
	m.expect(t, wire.TurnWaiting, "e")
}

func TestDeniedRequestsTeachNothing(t *testing.T) {
	m := newMiddleware(learning)
	m.serve(1, 1, 100*time.Millisecond)
	before := m.Learned(m.now).Requests
	m.serve(5, 500, time.Millisecond)
	if after := m.Learned(m.now).Requests; after != before {
		t.Errorf("the pool has gone from %+v to %+v", before, after)
	}
}

func TestTheSlotsOfAVeryFastServiceStillRise(t *testing.T) {
	m := newMiddleware(learning)
	m.serve(5, 500, time.Millisecond)
	if s := m.Status(m.now, 0); s.Slots <= 2 {
		t.Errorf("the slots are %+v", s.LearnedSlots)
	}
}

func TestAPoolSaysThatItLimitsNoRequest(t *testing.T) {
	m := newMiddleware(Bounds{Wait: Forever})
	expect := func(want bool, when string) {
		t.Helper()
		if s := m.Status(m.now, 0); s.LimitsNothing != want || s.LearnedSlots != nil {
			t.Errorf("%s, the status is %+v", when, s)
		}
	}
	m.send(wire.Turn{ID: "chat", State: wire.TurnWaiting, InputTokens: 10})
	expect(false, "after a model call")
	m.expect(t, wire.TurnRunning, "a", "b", "c")
	expect(true, "after requests")
	m.Bounds.Calls = 6
	expect(false, "with stated slots")
	m.Bounds.Calls = 0
	m.pass(15 * time.Minute)
	expect(false, "15 minutes later")
}
