package waiting

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

const simStep = 10 * time.Millisecond

// world is a queue in front of a model server, in virtual time.
type world struct {
	queue  *Queue
	now    time.Duration
	random *rand.Rand
	users  []*user

	slots    int           // calls beyond them wait in their order of arrival
	latency  time.Duration // the mean, before a call reaches its slot
	atServer []*user       // in that order
	// A provider has a quota of tokens a minute.
	quota, spent float64
	headers      bool

	measured
}

type measured struct {
	tokens                   map[string]float64 // by the outermost party
	generated                float64
	chatWaits                []time.Duration
	calls, refused, rejected int
}

// user makes one call after the other.
type user struct {
	path    []Share
	pause   time.Duration
	streams float64 // part of its calls

	turn                  wire.Turn
	nextCall, asked, sent time.Duration
	reading, output, done float64 // tokens
}

// A slot reads and writes so many tokens a second.
const readRate, writeRate = 4000, 50

func newWorld(seed uint64, slots int) *world {
	w := &world{now: time.Second, random: rand.New(rand.NewPCG(seed, 1)), slots: slots}
	w.takeOver(Learned{})
	return w
}

func (w *world) takeOver(known Learned) {
	w.queue = NewQueue(int64(w.now), mlrefill.NewModel(mlrefill.DefaultPrior()), known)
	w.queue.Bounds.Wait = 50 * time.Second
}

func agent(name string) Share { return Share{Name: name, Weight: 1} }

func (w *world) addWorkers(workers, agents int, streams float64, teams ...Share) {
	for i := range workers {
		name := fmt.Sprint("batch", teams, i%agents)
		w.users = append(w.users, &user{path: append(slices.Clone(teams), agent(name)), streams: streams})
	}
}

func (w *world) addChat(pause time.Duration) {
	w.users = append(w.users, &user{path: []Share{agent("chat")}, pause: pause, streams: 1})
}

// run returns what has happened in some time.
func (w *world) run(d time.Duration) measured {
	w.measured = measured{tokens: map[string]float64{}}
	for end := w.now + d; w.now < end; w.now += simStep {
		w.spent = max(w.spent-w.quota*simStep.Minutes(), 0)
		for _, u := range slices.Clone(w.atServer[:min(w.slots, len(w.atServer))]) {
			w.work(u)
		}
		w.queue.Tick(int64(w.now))
		news := w.queue.TakeNews()
		for _, u := range w.users {
			woken := slices.ContainsFunc(news, func(n News) bool { return n.ID == u.turn.ID })
			switch {
			case u.turn.ID == "" && w.now >= u.nextCall:
				w.begin(u)
			case u.turn.ID != "" && (woken || w.now-u.sent >= wire.TurnRenewal):
				w.send(u)
			}
		}
	}
	return w.measured
}

func (w *world) begin(u *user) {
	u.asked = w.now
	u.reading = 20 + 400*w.random.Float64()
	u.output = 5 + 100*w.random.ExpFloat64()
	u.done = 0
	u.turn = wire.Turn{ID: fmt.Sprint(w.random.Uint64()), State: wire.TurnWaiting, InputTokens: int64(u.reading)}
	u.turn.Stream = w.random.Float64() < u.streams
	w.calls++
	w.send(u)
}

func (w *world) send(u *user) {
	u.sent = w.now
	switch state := w.queue.Update(int64(w.now), u.path, &u.turn, 0); {
	case state == wire.TurnBusy:
		w.refused++
		w.end(u, 0, 0)
	case state == wire.TurnRunning && u.turn.State == wire.TurnWaiting:
		u.turn.State = wire.TurnRunning
		w.arrive(u)
	}
}

func (w *world) arrive(u *user) {
	fits := w.quota == 0 || w.spent+u.reading+u.output <= w.quota
	if fits {
		w.spent += u.reading + u.output
		u.reading += readRate * w.latency.Seconds() * (0.5 + w.random.Float64())
		w.atServer = append(w.atServer, u)
	}
	if w.headers {
		u.turn.Headers = map[string]string{
			"x-ratelimit-limit-tokens": fmt.Sprint(int(w.quota)), "x-ratelimit-remaining-tokens": fmt.Sprint(int(w.quota - w.spent)),
		}
	}
	if !fits {
		w.rejected++
		u.turn.Status = 429
		w.end(u, 0, 0)
	}
}

func (w *world) work(u *user) {
	if u.reading > 0 {
		u.reading -= readRate * simStep.Seconds()
		return
	}
	if u.done == 0 && u.path[0].Name == "chat" {
		w.chatWaits = append(w.chatWaits, w.now-u.asked)
	}
	if u.done == 0 && u.turn.Stream {
		u.turn.Status = 200
		u.turn.Generating = true
		w.send(u)
	}
	u.done += writeRate * simStep.Seconds()
	w.generated += writeRate * simStep.Seconds()
	if u.done >= u.output {
		w.atServer = slices.DeleteFunc(w.atServer, func(other *user) bool { return other == u })
		w.end(u, u.turn.InputTokens, int64(u.output))
	}
}

func (w *world) end(u *user, input, output int64) {
	u.turn.State = wire.TurnEnded
	u.turn.Status = cmp.Or(u.turn.Status, 200)
	u.turn.InputTokens = input
	u.turn.OutputTokens = output
	w.send(u)
	w.tokens[u.path[0].Name] += float64(input + output)
	u.turn = wire.Turn{}
	u.nextCall = w.now + time.Duration((0.5+w.random.Float64())*float64(u.pause))
}

func (m *measured) medianWait() time.Duration {
	if len(m.chatWaits) == 0 {
		return math.MaxInt64
	}
	return slices.Sorted(slices.Values(m.chatWaits))[len(m.chatWaits)/2]
}

// busySlots is the mean number of slots that have generated tokens in some time.
func (m *measured) busySlots(d time.Duration) float64 { return m.generated / writeRate / d.Seconds() }
