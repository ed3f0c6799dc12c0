package waiting

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

const seeds = 3

// checkChat expects what the best static limit gives: the chat does not wait, and all other slots work.
func checkChat(t *testing.T, w *world, what ...any) {
	t.Helper()
	const d, longestPrompt = 2 * time.Minute, 130 * time.Millisecond
	m := w.run(d)
	if m.medianWait() > longestPrompt || m.busySlots(d) < 0.9*float64(w.slots-1) {
		t.Errorf("%v: the chat waits %v, and %.1f of %d slots work: %+v", what, m.medianWait(), m.busySlots(d), w.slots, w.queue.Learned(int64(w.now)))
	}
}

func TestAChatBesideBatchWorkersFindsAFreeSlot(t *testing.T) {
	for seed := range uint64(seeds) {
		for _, slots := range []int{2, 4, 8, 32} {
			for _, agents := range []int{1, 8, 64} {
				w := newWorld(seed, slots)
				w.addWorkers(max(16, 2*slots), agents, 0.75)
				w.addChat(2 * time.Second)
				w.run(30 * time.Second)
				checkChat(t, w, seed, agents)
			}
		}
	}
}

func TestAPersonWhoRarelyAsksFindsAFreeSlot(t *testing.T) {
	for _, pause := range []time.Duration{10 * time.Second, 40 * time.Second} {
		w := newWorld(1, 4)
		w.addWorkers(16, 8, 0.75)
		w.addChat(pause)
		if m := w.run(20 * time.Minute); m.medianWait() > 130*time.Millisecond {
			t.Errorf("with pauses of %v, the chat waits %v", pause, m.medianWait())
		}
	}
}

func TestTheFairOrderAloneMakesAChatWait(t *testing.T) {
	w := newWorld(1, 4)
	w.queue.Bounds.LendsAll = true
	w.addWorkers(16, 1, 0.75)
	w.addChat(2 * time.Second)
	w.run(30 * time.Second)
	if m := w.run(2 * time.Minute); m.medianWait() < 300*time.Millisecond || m.medianWait() > 2*time.Second {
		t.Errorf("the chat waits %v, want the time until one or two calls end", m.medianWait())
	}
}

func TestAllSlotsAreLentWhenTheChatHasGone(t *testing.T) {
	w := newWorld(1, 4)
	w.addWorkers(16, 16, 0.75)
	w.addChat(2 * time.Second)
	w.run(time.Minute)
	w.users[16].pause = time.Hour
	w.run(6 * time.Minute)
	if m := w.run(time.Minute); m.busySlots(time.Minute) < 3.8 {
		t.Errorf("%.2f of 4 slots work", m.busySlots(time.Minute))
	}
}

func TestTheQueueFollowsAServerWithOtherSlots(t *testing.T) {
	for seed := range uint64(seeds) {
		for _, slots := range []int{2, 8} {
			w := newWorld(seed, 4)
			w.addWorkers(16, 8, 0.75)
			w.addChat(2 * time.Second)
			w.run(time.Minute)
			w.slots = slots
			w.run(time.Minute)
			checkChat(t, w, seed)
		}
	}
}

func TestAnotherNodeRebuildsTheQueue(t *testing.T) {
	w := newWorld(1, 4)
	w.addWorkers(16, 8, 0.75)
	w.addChat(2 * time.Second)
	w.run(time.Minute)
	w.takeOver(w.queue.Learned(int64(w.now)))
	w.run(15 * time.Second)
	checkChat(t, w)

	w.users = nil // the callers vanish
	w.atServer = nil
	w.run(3 * wire.TurnLease / 2)
	if !w.queue.Idle() {
		t.Errorf("slots leak: %+v", w.queue.Status(int64(w.now), 9))
	}
}

func TestCallsWithoutAStreamShowTheCapacity(t *testing.T) {
	for seed := range uint64(seeds) {
		for slots, most := range map[int]int{4: 10, 1000: 1000} {
			w := newWorld(seed, slots)
			w.addWorkers(24, 8, 0)
			w.run(5 * time.Minute)
			m := w.run(5 * time.Minute)
			if busy := m.busySlots(5 * time.Minute); busy < 0.9*float64(min(slots, 24)) || len(w.atServer) > most {
				t.Errorf("seed %d: %.1f of %d slots work, and the server has %d calls", seed, busy, slots, len(w.atServer))
			}
		}
	}
}

func TestTeamsShareByWeightWhateverTheirSize(t *testing.T) {
	for weight, want := range map[float64]float64{9: 0.9, 1: 0.5} {
		w := newWorld(1, 4)
		w.addWorkers(8, 1, 0.75, Share{Name: "a", Team: true, Weight: weight})
		w.run(time.Minute) // the second team gets no credit for this time
		w.addWorkers(8, 8, 0.75, Share{Name: "b", Team: true, Weight: 1})
		m := w.run(2 * time.Minute)
		if got := m.tokens["a"] / (m.tokens["a"] + m.tokens["b"]); math.Abs(got-want) > 0.03 {
			t.Errorf("the weight %v gets %.2f of the tokens, want %v", weight, got, want)
		}
	}
}

func TestAGuaranteeGoesBeforeWeights(t *testing.T) {
	w := newWorld(1, 4)
	w.addWorkers(16, 8, 1, Share{Name: "a", Team: true, Weight: 100})
	w.addWorkers(4, 1, 1, Share{Name: "b", Team: true, Weight: 1, Guarantee: 200})
	w.run(time.Minute)
	if got := w.run(5 * time.Minute).tokens["b"] / 300; got < 190 || got > 220 {
		t.Errorf("a guarantee of 200 tokens a second gives %.0f", got)
	}
}

func TestTheQueueLearnsAQuota(t *testing.T) {
	for seed := range uint64(seeds) {
		for _, headers := range []bool{true, false} {
			w := newWorld(seed, 1000)
			w.quota = 60_000
			w.headers = headers
			w.addWorkers(16, 8, 0.75, Share{Name: "all", Team: true, Weight: 1})
			w.run(2 * time.Minute)
			m := w.run(10 * time.Minute)
			if used := m.tokens["all"] / 10 / w.quota; used < 0.9 || m.rejected*50 > m.calls {
				t.Errorf("seed %d, headers %t: %.2f of the quota is used, and %d of %d calls are rejected", seed, headers, used, m.rejected, m.calls)
			}
		}
	}
}

func TestAStatedCapacityIsAnUpperBound(t *testing.T) {
	w := newWorld(1, 1000)
	w.queue.Bounds.Calls = 3
	w.addWorkers(16, 8, 1, Share{Name: "all", Team: true, Weight: 1})
	w.addChat(time.Second)
	for range 6000 {
		w.run(simStep)
		if len(w.atServer) > 3 {
			t.Fatalf("the server has %d calls", len(w.atServer))
		}
	}
	w.queue.Bounds.TokensPerMinute = 12_000
	w.run(3 * time.Minute)
	m := w.run(10 * time.Minute)
	if got := (m.tokens["all"] + m.tokens["chat"]) / 10; math.Abs(got-12_000) > 300 {
		t.Errorf("%.0f tokens a minute pass, want 12000", got)
	}
}

func TestNothingWaitsAtAFifthOfTheCapacity(t *testing.T) {
	w := newWorld(1, 20)
	w.addWorkers(40, 4, 0.75)
	for _, u := range w.users {
		u.pause = 20 * time.Second
		u.nextCall = time.Duration(w.random.Int64N(int64(u.pause)))
	}
	if m := w.run(10 * time.Minute); m.refused > 0 || w.queue.totals.WaitedSeconds > 0 {
		t.Errorf("%d calls are refused, and all wait for %.1f s", m.refused, w.queue.totals.WaitedSeconds)
	}
}

func TestTheQueueIsBoundedInLengthBytesAndTime(t *testing.T) {
	for bytes, places := range map[int64]int{100: MaxWaiting, 1 << 20: 64} {
		q := newWorld(1, 1).queue
		q.Bounds = Bounds{Calls: 1, Wait: time.Second}
		ask := func(at time.Duration, name string, id int) wire.TurnState {
			return q.Update(int64(at), []Share{agent(name)}, &wire.Turn{ID: fmt.Sprint(id), State: wire.TurnWaiting, Bytes: bytes}, 0)
		}
		states := map[wire.TurnState]int{}
		for id := range 1 + places + 5 {
			states[ask(time.Second, "flood", id)]++
		}
		if states[wire.TurnWaiting] != places || states[wire.TurnBusy] != 5 {
			t.Errorf("calls of %d bytes: %v", bytes, states)
		}
		if first, later := ask(time.Second, "other", 0), ask(3*time.Second, "other", 0); first != wire.TurnWaiting || later != wire.TurnBusy {
			t.Errorf("the call of another agent is %s, and then %s", first, later)
		}
	}
}

func TestRefusedCallsTakeNoRoom(t *testing.T) {
	q := newWorld(1, 1).queue
	q.Bounds = Bounds{Calls: 1, Wait: 100 * time.Millisecond}
	now := time.Second
	expect := func(name string, id int, want wire.TurnState) {
		t.Helper()
		if got := q.Update(int64(now), []Share{agent(name)}, &wire.Turn{ID: fmt.Sprint(id), State: wire.TurnWaiting}, 0); got != want {
			t.Fatalf("call %d of %s is %s, want %s", id, name, got, want)
		}
	}
	expect("first", 0, wire.TurnRunning)
	for from := 0; from < maxCalls; from += MaxWaiting {
		for id := range MaxWaiting {
			expect("flood", from+id, wire.TurnWaiting)
		}
		now += 300 * time.Millisecond
		for id := range MaxWaiting {
			expect("flood", from+id, wire.TurnBusy)
		}
	}
	expect("quiet", 0, wire.TurnWaiting)
}

func TestCallersThatAskAgainPassInTheFairOrder(t *testing.T) {
	var o Order
	paths := [][]Share{{{Name: "light", Weight: 1}}, {{Name: "heavy", Weight: 9}}, {{Name: "chat", Weight: 0.01, Guarantee: 250}}}
	passed := make([]int, len(paths))
	var room time.Duration // the pool has 1000 tokens a second
	for now := time.Second; now < 401*time.Second; now += OrderPoll {
		for i, path := range paths {
			switch first := o.Enter(int64(now), path); {
			case first && now < room:
				o.Denied(int64(now), path, room-now)
			case first:
				o.Leave(int64(now), path, 1000)
				passed[i]++
				room = now + time.Second
			}
		}
	}
	for i, want := range []int{30, 270, 100} {
		if math.Abs(float64(passed[i]-want)) > 2 {
			t.Errorf("%s has passed %d times, want %d", paths[i][0].Name, passed[i], want)
		}
	}
}

func TestSlowFirstTokensAreNoQueue(t *testing.T) {
	for seed := range uint64(seeds) {
		for _, workers := range []int{12, 80} {
			w := newWorld(seed, 1000)
			w.latency = time.Second
			w.addWorkers(workers, 8, 0.75)
			w.run(time.Minute)
			before := w.queue.totals.WaitedSeconds
			w.run(2 * time.Minute)
			if waiting := (w.queue.totals.WaitedSeconds - before) / 120; waiting > 0.05*float64(workers) {
				t.Errorf("seed %d: %.1f of %d workers wait for a provider without a limit", seed, waiting, workers)
			}
		}
	}
}

func TestAModelThatLoadsSlowlyMisleadsNothing(t *testing.T) {
	for seed := range uint64(seeds) {
		w := newWorld(seed, 0)
		w.addWorkers(16, 8, 0.75)
		w.addChat(2 * time.Second)
		w.run(15 * time.Second)
		w.slots = 4
		w.run(30 * time.Second)
		checkChat(t, w, seed)
	}
}

// turns makes calls by hand.
type turns struct {
	*Queue
	now time.Duration
	ids int
}

func newTurns() *turns { return &turns{Queue: newWorld(1, 1).queue, now: time.Second} }

func (q *turns) ask(name, model string) *wire.Turn {
	q.ids++
	q.now += time.Millisecond
	turn := &wire.Turn{ID: fmt.Sprint(q.ids), State: wire.TurnWaiting, Model: model, InputTokens: 100}
	turn.State = q.Update(int64(q.now), []Share{agent(name)}, turn, 0)
	return turn
}

func (q *turns) answer(name string, status int, headers map[string]string) {
	turn := q.ask(name, "m")
	turn.State = wire.TurnEnded
	turn.Status = status
	turn.Headers = headers
	q.Update(int64(q.now), []Share{agent(name)}, turn, 0)
}

func TestHeadersLimitOnlyTheirModel(t *testing.T) {
	for name, tc := range map[string]struct {
		headers map[string]string
		want    wire.TurnState
	}{
		"output of Anthropic": {map[string]string{
			"anthropic-ratelimit-output-tokens-limit": "90000", "anthropic-ratelimit-output-tokens-remaining": "0",
			"anthropic-ratelimit-tokens-limit": "540000", "anthropic-ratelimit-tokens-remaining": "450000",
		}, wire.TurnWaiting},
		"project of OpenAI": {map[string]string{
			"x-ratelimit-limit-project-tokens": "6000", "x-ratelimit-remaining-project-tokens": "0", "x-ratelimit-reset-project-tokens": "1m0s",
		}, wire.TurnWaiting},
		"day of Groq": {map[string]string{
			"x-ratelimit-limit-requests": "14400", "x-ratelimit-remaining-requests": "10", "x-ratelimit-reset-requests": "23h59m0s",
		}, wire.TurnRunning},
		"unknown to Azure": {map[string]string{"x-ratelimit-limit-tokens": "-1", "x-ratelimit-remaining-tokens": "-1"}, wire.TurnRunning},
	} {
		q := newTurns()
		q.answer("a", 200, tc.headers)
		if same, other := q.ask("a", "m:latest").State, q.ask("a", "other").State; same != tc.want || other != wire.TurnRunning {
			t.Errorf("%s: the next call is %s, and one to another model is %s", name, same, other)
		}
	}
}

func TestRejectionsPauseOnlyTheirAgent(t *testing.T) {
	q := newTurns()
	for range longRow {
		q.answer("unpaid", 429, map[string]string{"retry-after-ms": "5000"})
	}
	q.now += time.Second
	if own, other := q.ask("unpaid", "m").State, q.ask("chat", "m").State; own != wire.TurnWaiting || other != wire.TurnRunning {
		t.Errorf("the rejected agent's call is %s, and another agent's is %s", own, other)
	}
}

func TestAStatedCapacityCoversAnyNumberOfModels(t *testing.T) {
	q := newTurns()
	q.Bounds.Calls = 3
	for i := range 3 * maxLanes {
		q.ask("a", fmt.Sprint(i))
	}
	if s := q.Status(int64(q.now), 0); s.Running != 3 || len(s.Models) != maxLanes+1 {
		t.Errorf("%d calls run, and the queue keeps %d models", s.Running, len(s.Models))
	}
}

func (q *turns) report(turn *wire.Turn) wire.TurnState {
	return q.Update(int64(q.now), []Share{agent("a")}, turn, 0)
}

func TestTheNewestCallGoesFirstWhileCallersTimeOut(t *testing.T) {
	for since, wantsNewest := range map[time.Duration]bool{time.Second / 2: true, 3 * time.Second / 2: false} {
		q := newTurns()
		q.Bounds.Calls = 1
		running, impatient := q.ask("a", "m"), q.ask("a", "m")
		q.ask("a", "m")
		q.now += time.Second
		impatient.State = wire.TurnEnded
		q.report(impatient)
		newest := q.ask("a", "m")
		q.now += since
		running.State = wire.TurnEnded
		q.report(running)
		if got := q.report(newest); (got == wire.TurnRunning) != wantsNewest {
			t.Errorf("%v after a timeout of 1 s, the newest call is %s", since, got)
		}
	}
}

// Calls that have waited for a model to load reach its one slot in any order.
func TestCallsThatWaitedForALoadProveNoSlots(t *testing.T) {
	q := newTurns()
	var calls []*wire.Turn
	for i := range 48 {
		q.now += 30 * time.Millisecond
		turn := &wire.Turn{ID: fmt.Sprint(i), State: wire.TurnWaiting, Model: "m", Stream: i%2 != 0}
		turn.State = q.report(turn)
		calls = append(calls, turn)
	}
	for _, turn := range calls[12:] {
		q.now += time.Millisecond
		turn.Generating = turn.Stream
		turn.Status = 200
		q.report(turn)
		q.now += 100 * time.Millisecond
		turn.State = wire.TurnEnded
		q.report(turn)
		if slots := q.Status(int64(q.now), 0).Slots; slots > 1 {
			t.Fatalf("the queue has learned %d slots", slots)
		}
	}
}

func TestSeveralChatsGetTheSlotsThatStayFree(t *testing.T) {
	const slots, chats = 8, 4
	w := newWorld(1, slots)
	w.addWorkers(64, 64, 1)
	for i := range chats {
		w.users = append(w.users, &user{path: []Share{agent(fmt.Sprint("person", i))}, pause: 3 * time.Second, streams: 1})
	}
	w.run(time.Minute)
	for range 1000 {
		w.run(10 * simStep)
		l := w.queue.lanes[0]
		if len(l.room.waiting) > 0 && len(l.running) < l.knownSlots() {
			t.Fatalf("at %v, a chat waits while %d of %d slots work", w.now, len(l.running), l.knownSlots())
		}
	}
}

func TestOnlyStatus429LeadsToAGuessedQuota(t *testing.T) {
	for status, want := range map[int]bool{429: true, 503: false, 529: false} {
		q := newTurns()
		for i := range 110 {
			answer := 200
			if i >= 100 {
				answer = status
			}
			q.answer(fmt.Sprint(i%10), answer, nil)
		}
		if got := q.Status(int64(q.now), 0).TokensPerMinute; (got > 0) != want {
			t.Errorf("after status %d, the quota is %v", status, got)
		}
	}
}

func TestAnAgentPausesForUpToTwoMinutes(t *testing.T) {
	for asked, want := range map[string]wire.TurnState{"120": wire.TurnWaiting, "86400": wire.TurnRunning} {
		q := newTurns()
		for range longRow {
			q.answer("a", 429, map[string]string{"retry-after": asked})
		}
		q.now += 100 * time.Second
		if got := q.ask("a", "m").State; got != want {
			t.Errorf("100 s after a Retry-After of %s, a call is %s", asked, got)
		}
	}
}
