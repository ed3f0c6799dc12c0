package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/rating"
)

const usd = rating.Unit

func (h *host) bill(e rating.Event) UsageOutcome {
	h.w.t.Helper()
	out, _, err := h.RecordUsage(h.w.now, "default", &e)
	if err != nil {
		h.w.t.Fatal(err)
	}
	return out
}

func (h *host) price(p rating.Price) {
	h.w.t.Helper()
	if _, _, _, err := h.PutPrice(h.w.now, "default", p); err != nil {
		h.w.t.Fatal(err)
	}
}

// used sums up all that the agent of world.event used, whatever the day, model and price.
func (h *host) used() (sum rating.Usage) {
	h.w.t.Helper()
	day := rating.DayOf(h.w.now.Wall)
	lines, err := h.Usage("default", "bot", day-10, day+1)
	if err != nil {
		h.w.t.Fatal(err)
	}
	for _, l := range lines {
		sum = sum.Plus(l.Usage)
	}
	return sum
}

func (w *world) event(id string) rating.Event {
	return rating.Event{
		EventID: id, Agent: "bot", Model: "gpt-4", OccurredAt: rating.UnixMS(w.now.Wall),
		Usage: rating.Usage{InputTokens: 1000, CachedInputTokens: 200, OutputTokens: 100, Requests: 1},
	}
}

// Usage rows count before and during their flush, and a lookup does not scan all rows of an agent.
func TestSumsAreFoundWhereverTheyAre(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	e := w.event("one")
	a.bill(e)
	once := a.used()
	if once != e.Usage {
		t.Fatalf("before the flush %+v are known of %+v", once, e.Usage)
	}
	f := a.BeginFlush(w.now)
	e.EventID, e.Model = "two", "gpt-5"
	a.bill(e)
	if got := a.used(); got != once.Plus(e.Usage) {
		t.Fatalf("within the flush %+v are known, want twice %+v", got, once)
	}
	err := a.store.Commit(f.Batch, true)
	if a.EndFlush(f, w.now, err); err != nil {
		t.Fatal(err)
	}
	if got := a.used(); got != once.Plus(e.Usage) {
		t.Fatalf("after the flush %+v are known, want twice %+v", got, once)
	}

	key := crdt.UsageKey{Tenant: "default", Agent: "bot", Day: 20000, Meter: 1, Model: "gpt-4"}
	other := key
	other.Day++
	sh, hash := a.locate(key.Append([]byte{byte(crdt.KindUsage)}))
	if otherShard, otherHash := a.locate(other.Append([]byte{byte(crdt.KindUsage)})); sh != otherShard || hash == otherHash {
		t.Fatalf("sums of two days: same shard %v, same hash %v", sh == otherShard, hash == otherHash)
	}
}

func TestAnEventIsBilledOnce(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	a.price(rating.Price{Model: "gpt-*", Currency: "USD", InputPerMillion: 2 * usd, OutputPerMillion: 10 * usd})
	w.pass(time.Second)
	e := w.event("e1")
	if out := a.bill(e); out.Duplicate || !out.Priced || out.Charge.Total != 3_000_000 {
		t.Fatalf("%+v", out)
	}
	if out := a.bill(e); !out.Duplicate || out.Charge.Total != 3_000_000 {
		t.Errorf("the second time, before a flush: %+v", out)
	}
	a.flushTo(b)
	if out := b.bill(e); !out.Duplicate || out.Charge.Total != 3_000_000 {
		t.Errorf("the second time, at a peer: %+v", out)
	}
	other := e
	other.Usage.OutputTokens++
	if _, _, err := b.RecordUsage(w.now, "default", &other); !errors.Is(err, ErrEventConflict) {
		t.Errorf("other contents: %v", err)
	}
	w.settle()
	for _, h := range w.nodes {
		if got := h.used(); got != e.Usage {
			t.Errorf("%s says %+v", h.id, got)
		}
		rated, err := h.Statement("default", "bot", rating.DayOf(w.now.Wall), rating.DayOf(w.now.Wall))
		if err != nil || len(rated) != 1 || rated[0].Charge.Total != 3_000_000 {
			t.Errorf("%s bills %+v, %v", h.id, rated, err)
		}
	}
}

// An event that two nodes accept without knowing of each other stays with one.
func TestTwoNodesBillOneEvent(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	e := w.event("e1")
	for _, h := range w.nodes {
		if out := h.bill(e); out.Duplicate {
			t.Fatal("a duplicate without a first")
		}
		w.pass(time.Millisecond)
	}
	w.settle()
	for _, h := range w.nodes {
		if got := h.used(); got != e.Usage {
			t.Errorf("%s says %+v", h.id, got)
		}
	}
	if n := w.nodes[1].Stats(w.now).UsageCorrected; n != 1 {
		t.Errorf("the later one corrected itself %d times", n)
	}
	w.sameEverywhere()
}

// Two claims of one event expire at different times. The losing claim must not bill the event again in between.
func TestAnEventIsNotBilledAgainWhenClaimsExpire(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	e := w.event("e1")
	for _, h := range w.nodes {
		h.bill(e)
		w.pass(2 * time.Hour)
	}
	w.settle()
	for w.pass(claim.EventLife - 5*time.Hour); w.now.Wall < int64(e.OccurredAt)+claim.EventLife.Milliseconds()+5*time.Hour.Milliseconds(); w.pass(time.Hour) {
		for _, h := range w.nodes {
			for range 3 {
				if _, err := h.Collect(w.now, 1000); err != nil {
					t.Fatal(err)
				}
			}
		}
		w.settle()
		for _, h := range w.nodes {
			if got := h.used(); got != e.Usage {
				t.Fatalf("%s says %+v %v after the first bill", h.id, got, time.Duration(w.now.Wall-int64(e.OccurredAt))*time.Millisecond)
			}
		}
	}
	left := 0
	if err := w.nodes[1].store.Registers(string(crdt.SpaceClaim), "", func(string, crdt.Register) bool { left++; return true }); err != nil || left != 0 {
		t.Errorf("%d claims are left, %v", left, err)
	}
}

// The bill of a forgotten member stands, and the others reverse theirs.
func TestTheBillOfAForgottenNodeStays(t *testing.T) {
	w := newWorld(t, 3, perHour(100))
	a, b, dead := w.nodes[0], w.nodes[1], w.nodes[2]
	e := w.event("e1")
	a.bill(e)
	w.pass(time.Millisecond)
	dead.bill(e)
	dead.flushTo(b) // and is never seen again
	w.nodes = w.nodes[:2]
	w.settle()
	for _, h := range w.nodes {
		if got := h.used().Requests; got != 2 {
			t.Errorf("%s says %d requests: the one that should have given way is not gone yet", h.id, got)
		}
	}
	if _, err := a.Forget(w.now, dead.id); err != nil {
		t.Fatal(err)
	}
	w.settle()
	for _, h := range w.nodes {
		if _, err := h.Collect(w.now, 1000); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	for _, h := range w.nodes {
		if got := h.used(); got != e.Usage {
			t.Errorf("%s says %+v after it was forgotten", h.id, got)
		}
	}
}

// A retry may leave the time out again.
func TestAnEventWithoutATimeIsTheSameLater(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	e := w.event("e1")
	e.OccurredAt = 0
	w.nodes[0].bill(e)
	w.pass(time.Minute)
	if out := w.nodes[0].bill(e); !out.Duplicate {
		t.Errorf("%+v", out)
	}
}

func TestTheAgeOfEvents(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	for offset, want := range map[time.Duration]error{
		-MaxEventAge:                     nil,
		-MaxEventAge - time.Millisecond:  ErrTooLate,
		MaxEventAhead:                    nil,
		MaxEventAhead + time.Millisecond: ErrFuture,
	} {
		e := w.event(offset.String())
		e.OccurredAt += rating.UnixMS(offset.Milliseconds())
		if _, _, err := a.RecordUsage(w.now, "default", &e); !errors.Is(err, want) {
			t.Errorf("%v: %v", offset, err)
		}
	}
}

// An expired claim is collected, and its usage remains.
func TestClaimsAreForgotten(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	e := w.event("e1")
	a.bill(e)
	w.settle()
	count := func(h *host) (n int) {
		err := h.store.Registers(string(crdt.SpaceClaim), "", func(string, crdt.Register) bool { n++; return true })
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if count(a) != 1 || count(b) != 1 {
		t.Fatalf("%d and %d claims", count(a), count(b))
	}
	w.pass(claim.EventLife + time.Second)
	for range 3 {
		for _, h := range w.nodes {
			if _, err := h.Collect(w.now, 1000); err != nil {
				t.Fatal(err)
			}
		}
		w.settle()
	}
	for _, h := range w.nodes {
		if n := count(h); n != 0 || h.used() != e.Usage {
			t.Errorf("%s has %d claims and says %+v", h.id, n, h.used())
		}
	}
}

// A claim is looked up before the merge lock is taken. Another call may bill the same event in between.
func TestAnEventIsBilledOnceIfAnotherCallOvertakesItsLookup(t *testing.T) {
	for _, flushes := range []int{0, 1, 2} {
		w := newWorld(t, 2, perHour(100))
		a, e := w.nodes[0], w.event("e")
		p, err := a.prepareEvent(w.now, "default", &e)
		if err != nil {
			t.Fatal(err)
		}
		a.bill(e)
		for range flushes {
			a.flush()
		}
		a.merge.Lock()
		out, _, err := a.recordUsageLocked(w.now, "default", &e, &p)
		a.merge.Unlock()
		if billed := a.used().Requests; err != nil || !out.Duplicate || billed != 1 {
			t.Errorf("after %d flushes: duplicate %v, billed %d times, %v", flushes, out.Duplicate, billed, err)
		}
	}
}

// An event is looked up under all nodes that may have claimed it. That includes a former member exactly as long as its
// claims matter, also after a restart.
func TestLongAbsentNodesAreNotAskedForClaims(t *testing.T) {
	w := newWorld(t, 3, perHour(100))
	a, b, dead := w.nodes[0], w.nodes[1], w.nodes[2]
	e := w.event("e1")
	dead.bill(e)
	w.settle()
	w.nodes = w.nodes[:2]
	if _, err := a.Forget(w.now, dead.id); err != nil {
		t.Fatal(err)
	}
	w.settle()
	if out := b.bill(e); !out.Duplicate {
		t.Error("what a node billed is billed again when it is gone")
	}
	asked := func(h *host) int {
		h.Tick(w.now)
		return len(*h.claimNodes.Load())
	}
	w.pass(claimsAfterLeaving(a.longestLife()) - time.Minute)
	for _, h := range w.nodes {
		if n := asked(h); n != 2 {
			t.Errorf("%s looks at %d others while the claims matter", h.id, n)
		}
	}
	w.pass(time.Minute)
	b.crash()
	for _, h := range w.nodes {
		if n := asked(h); n != 1 {
			t.Errorf("%s looks at %d others when they do not", h.id, n)
		}
	}
}
