package replicatest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Patient has a node that defers rows of peers.
func Patient(t *testing.T) (w *World, a, b *Host) {
	t.Helper()
	w = NewWorld(t, 2, PerHour(1000))
	a, b = w.Nodes[0], w.Nodes[1]
	b.Configure(func(o *replica.Options) { o.MergeInterval = 2 * time.Second })
	b.Flush() // from here on they may
	return w, a, b
}

// PutFor stores a value that expires.
func (h *Host) PutFor(key, value string, ttl time.Duration) {
	h.World.T.Helper()
	if _, _, _, err := h.KV.Put(h.World.Now, "default", key, keyvalue.Write{Value: []byte(value), TTL: ttl}); err != nil {
		h.World.T.Fatal(err)
	}
}

// Purse is what an agent under family's tenant has left of its money.
func (h *Host) Purse() int64 {
	h.World.T.Helper()
	v, err := h.Explain(h.World.Now, &ratelimit.Request{Tenant: "default", Agent: "bot-1"})
	if err != nil {
		h.World.T.Fatal(err)
	}
	for _, s := range v.Decision.Limits {
		if s.Rule.Unit == ratelimit.Money {
			return s.Left
		}
	}
	h.World.T.Fatal("no limit of money")
	return 0
}

// HoldMoney opens a hold of tokens and money.
func (h *Host) HoldMoney(tokens, nano int64) replica.HoldOutcome {
	h.World.T.Helper()
	out, err := h.Holds.Open(h.World.Now, &hold.Request{TTL: time.Minute, Request: ratelimit.Request{Tenant: "default", Agent: "bot-1", Tokens: tokens * Token, Money: nano}})
	if err != nil {
		h.World.T.Fatal(err)
	}
	return out
}

// TickHolds runs the periodic work for holds on all nodes.
func (w *World) TickHolds() {
	for _, h := range w.Nodes {
		h.Tick(w.Now)
	}
}

// Agree advances time and exchanges pages until no hold changes any more.
func (w *World) Agree() {
	for range 4 {
		w.Settle()
		w.Pass(time.Second)
		w.TickHolds()
	}
	w.Settle()
}

// Put stores a value.
func (h *Host) Put(key, value string) {
	h.World.T.Helper()
	if _, _, _, err := h.KV.Put(h.World.Now, "default", key, keyvalue.Write{Value: []byte(value)}); err != nil {
		h.World.T.Fatal(err)
	}
}

// Incr adds to a counter.
func (h *Host) Incr(key string, by int64) int64 {
	h.World.T.Helper()
	n, _, err := h.KV.Increment(h.World.Now, "default", key, by)
	if err != nil {
		h.World.T.Fatal(err)
	}
	return n
}

// Read is the value of a key as text, "" when there is none.
func (h *Host) Read(key string) string {
	h.World.T.Helper()
	e, err := h.KV.Get(h.World.Now, "default", key)
	switch {
	case errors.Is(err, errkind.NotFound):
		return ""
	case err != nil:
		h.World.T.Fatal(err)
	case e.Counter:
		return fmt.Sprint("#", e.Number)
	}
	return string(e.Value)
}

// ExpectKV checks what all nodes read under a key.
func (w *World) ExpectKV(key, want string) {
	w.T.Helper()
	for _, h := range w.Nodes {
		if got := h.Read(key); got != want {
			w.T.Errorf("node %s reads %q under %q, want %q", h.ID, got, key, want)
		}
	}
}

// Watcher applies what a stream delivers, as a client would.
type Watcher struct {
	*keyvalue.Watch
	State map[string]string
}

// Watch begins to watch the store.
func (h *Host) Watch(prefix, Token string) *Watcher {
	h.World.T.Helper()
	s, err := h.KV.Watch(h.World.Now, "default", prefix, Token)
	if err != nil {
		h.World.T.Fatal(err)
	}
	return &Watcher{Watch: s, State: make(map[string]string)}
}

// Drain reads all changes that the watch has.
func (s *Watcher) Drain(w *World) {
	w.T.Helper()
	for {
		b, err := s.Next(w.Now)
		if err != nil {
			w.T.Fatal(err)
		}
		if b.Reset {
			clear(s.State)
		}
		for _, c := range b.Changes {
			switch {
			case c.Deleted:
				delete(s.State, c.Entry.Key)
			case c.Entry.Counter:
				s.State[c.Entry.Key] = fmt.Sprint("#", c.Entry.Number)
			default:
				s.State[c.Entry.Key] = string(c.Entry.Value)
			}
		}
		if b.Ready != nil {
			return
		}
	}
}

// Limit stores a policy.
func (h *Host) Limit(p ratelimit.Policy) {
	h.World.T.Helper()
	if err := p.Validate(); err != nil {
		h.World.T.Fatal(err)
	}
	if _, _, _, err := h.Config.PutPolicy(h.World.Now, "default", p, nil); err != nil {
		h.World.T.Fatal(err)
	}
}

// Others returns all other nodes.
func (w *World) Others(h *Host) []*Host {
	var list []*Host
	for _, o := range w.Nodes {
		if o != h {
			list = append(list, o)
		}
	}
	return list
}

// Bill records a usage event.
func (h *Host) Bill(e rating.Event) billing.Outcome {
	h.World.T.Helper()
	out, _, err := h.Billing.RecordUsage(h.World.Now, "default", &e)
	if err != nil {
		h.World.T.Fatal(err)
	}
	return out
}

// Price publishes a price.
func (h *Host) Price(p rating.Price) {
	h.World.T.Helper()
	if _, _, _, err := h.Billing.PutPrice(h.World.Now, "default", p); err != nil {
		h.World.T.Fatal(err)
	}
}

// Used sums up all that the agent of world.event used, whatever the day, model and price.
func (h *Host) Used() (sum rating.Usage) {
	h.World.T.Helper()
	day := rating.DayOf(h.World.Now.Wall)
	lines, err := h.Billing.Usage("default", "bot", day-10, day+1)
	if err != nil {
		h.World.T.Fatal(err)
	}
	for _, l := range lines {
		sum = sum.Plus(l.Usage)
	}
	return sum
}

// Event returns a usage event of the agent "bot".
func (w *World) Event(id string) rating.Event {
	return rating.Event{
		EventID: id, Agent: "bot", Model: "gpt-4", OccurredAt: rating.UnixMS(w.Now.Wall),
		Usage: rating.Usage{InputTokens: 1000, CachedInputTokens: 200, OutputTokens: 100, Requests: 1},
	}
}
