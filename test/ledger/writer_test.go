//go:build system

package ledger

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// writer makes random changes through one node, and notes them in the ledger once they are confirmed.
type writer struct {
	*ledger
	t      *testing.T
	client *client.Client
	random *rand.Rand
	source *rand.ChaCha8
	events int

	lastEvent client.UsageEvent
}

func newWriter(t *testing.T, seed uint64) *writer {
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], seed)
	source := rand.NewChaCha8(key)
	return &writer{ledger: newLedger(), t: t, random: rand.New(source), source: source}
}

const crowdPrefix = "crowd-"

// putBudgets creates the policies of all agents that consume.
func (w *writer) putBudgets() {
	put := func(name, match string, durability ratelimit.Durability) {
		_, err := w.client.Policies.Put(w.t.Context(), client.Policy{
			Name: name, Match: match, Capacity: capacity, Durability: durability,
			Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}},
		})
		must(w.t, err)
	}
	for _, durability := range durabilities {
		put(string(durability), string(durability), durability)
	}
	put("crowd", crowdPrefix+"*", ratelimit.Sync)
}

// amount is how much one step writes.
type amount struct {
	valueBytes int // go to Pebble at once
	valueSize  int // of each value; 0 = from a byte to the largest size
	agents     int // each takes about 200 bytes of the write buffer, which is full at 8 MiB
}

// write mixes small changes of all kinds with values and agents until it has written the amount.
func (w *writer) write(rest amount) {
	if rest == (amount{}) {
		return
	}
	small := []func(context.Context){w.decide, w.hold, w.bill, w.count, w.changeSet, w.changeValue, w.changePolicy}
	ctx := w.t.Context()
	for rest.valueBytes > 0 || rest.agents > 0 {
		if rest.valueBytes > 0 {
			anySize := []int{1, 300, 20_000, 200_000, 500_000, wire.MaxValueBytes}[w.random.IntN(6)]
			size := min(cmp.Or(rest.valueSize, anySize), rest.valueBytes)
			w.put(ctx, size)
			rest.valueBytes -= size
		}
		if rest.agents > 0 {
			agents := min(1+w.random.IntN(wire.MaxBatchChecks), rest.agents)
			w.decideCrowd(ctx, agents)
			rest.agents -= agents
		}
		small[w.random.IntN(len(small))](ctx)
	}
	// A roll-back takes the latest changes, so all kinds come at the end, in any order.
	for _, i := range w.random.Perm(len(small)) {
		small[i](ctx)
	}
}

func (w *writer) name(kind string, of int) string { return fmt.Sprint(kind, "-", w.random.IntN(of)) }

func (w *writer) decide(ctx context.Context) {
	for _, durability := range durabilities {
		tokens := 1 + w.random.Int64N(1000)
		d, err := w.client.Agents.Consume(ctx, string(durability), tokens)
		must(w.t, err)
		must(w.t, d.Err())
		w.consume(string(durability), tokens)
	}
}

func (w *writer) decideCrowd(ctx context.Context, agents int) {
	const size = 100_000
	first, one := w.random.IntN(size), int64(1)
	checks := make([]wire.BatchCheck, agents)
	for i := range checks {
		checks[i] = wire.BatchCheck{Agent: fmt.Sprintf("%s%0120d", crowdPrefix, (first+i)%size), Tokens: &one}
	}
	result, err := w.client.Agents.ConsumeBatch(ctx, client.BatchRequest{Checks: checks})
	must(w.t, err)
	if !result.Allowed {
		w.t.Fatal("a batch is denied")
	}
	for i := range checks {
		w.crowd[checks[i].Agent]++
	}
}

// hold opens a hold, or settles one that may be older than the last start.
func (w *writer) hold(ctx context.Context) {
	ids := slices.Sorted(maps.Keys(w.holds))
	ids = slices.DeleteFunc(ids, func(id string) bool { return w.holds[id].state != "open" })
	if len(ids) > w.random.IntN(6) {
		h := w.holds[ids[0]]
		used := w.random.Int64N(h.tokens + 1)
		_, err := w.client.Holds.Settle(ctx, ids[0], used)
		must(w.t, err)
		w.consume(h.agent, used-h.tokens)
		delete(w.holds, ids[0]) // The consumption shows whether the settlement stays.
		return
	}
	h := hold{agent: string(ratelimit.Sync), tokens: 1 + w.random.Int64N(1000), state: "open"}
	d, err := w.client.Holds.Create(ctx, h.agent, client.HoldRequest{Tokens: &h.tokens, TTLSeconds: client.HoldTTL(time.Hour)})
	must(w.t, err)
	must(w.t, d.Err())
	w.consume(h.agent, h.tokens)
	w.holds[d.ID] = h
}

func (w *writer) bill(ctx context.Context) {
	w.events++
	event := client.UsageEvent{
		EventID: fmt.Sprint(w.events), Agent: w.name("billed", 5), Model: "gpt-4o", OccurredAt: rating.UnixMS(w.now().UnixMilli()),
		Usage: rating.Usage{InputTokens: 1 + w.random.Uint64N(5000)},
	}
	_, err := w.client.Usage.Record(ctx, event)
	must(w.t, err)
	w.lastEvent = event
	w.billed[event.Agent] += event.InputTokens
}

func (w *writer) count(ctx context.Context) {
	key, by := w.name("counter", 5), 1+w.random.Int64N(100)
	if w.random.IntN(4) == 0 {
		by = -by
	}
	_, err := w.client.KV.Increment(ctx, key, by)
	must(w.t, err)
	w.counters[key] += by
}

func (w *writer) changeSet(ctx context.Context) {
	key, member := w.name("set", 3), w.name("member", 10)
	if w.sets[key] == nil {
		w.sets[key] = map[string]bool{}
	}
	var err error
	if w.sets[key][member] && len(w.sets[key]) > 1 {
		_, err = w.client.KV.Remove(ctx, key, member)
		delete(w.sets[key], member)
	} else {
		_, err = w.client.KV.Add(ctx, key, member)
		w.sets[key][member] = true
	}
	must(w.t, err)
}

const valueKeys = 40

// lifetime returns 0, for a value that does not expire, or some hours.
func (w *writer) lifetime() (ttl time.Duration, expires time.Time) {
	if w.random.IntN(2) == 0 {
		return 0, time.Time{}
	}
	ttl = time.Duration(2+w.random.IntN(100)) * time.Hour
	return ttl, w.now().Add(ttl)
}

func (w *writer) put(ctx context.Context, size int) {
	key, content := w.name("value", valueKeys), make([]byte, size)
	_, _ = w.source.Read(content)
	ttl, expires := w.lifetime()
	_, err := w.client.KV.Put(ctx, key, content, client.PutOptions{TTL: ttl})
	must(w.t, err)
	w.values[key] = value{sum: sha256.Sum256(content), expires: expires}
}

// changeValue deletes a value or changes its expiry.
func (w *writer) changeValue(ctx context.Context) {
	key := w.name("value", valueKeys)
	v, found := w.values[key]
	if !found || v.deleted {
		return
	}
	var ttl time.Duration
	ttl, v.expires = w.lifetime()
	v.deleted = w.random.IntN(3) == 0
	switch {
	case v.deleted:
		must(w.t, w.client.KV.Delete(ctx, key, ""))
	case ttl == 0:
		must(w.t, w.client.KV.Persist(ctx, key))
	default:
		must(w.t, w.client.KV.Expire(ctx, key, ttl))
	}
	w.values[key] = v
}

func (w *writer) changePolicy(ctx context.Context) {
	name := w.name("policy", 5)
	if w.policies[name] > 0 && w.random.IntN(3) == 0 {
		must(w.t, w.client.Policies.Delete(ctx, name))
		w.policies[name] = 0
		return
	}
	w.policies[name] = 1 + w.random.Int64N(1_000_000)
	_, err := w.client.Policies.Put(ctx, client.Policy{
		Name: name, Capacity: w.policies[name], RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1),
	})
	must(w.t, err)
}

// decideUntilKilled consumes with the durability sync, and calls kill while it does. The call that fails may have counted.
func (w *writer) decideUntilKilled(kill func() error) {
	agent, killed := string(ratelimit.Sync), make(chan error, 1)
	for calls := w.random.IntN(5); ; calls-- {
		if calls == 0 {
			go func() { killed <- kill() }()
		}
		if _, err := w.client.Agents.Consume(w.t.Context(), agent, 1); err != nil {
			if calls > 0 {
				w.t.Fatal(err)
			}
			break
		}
		w.consume(agent, 1)
	}
	w.consumed[agent].most++
	must(w.t, <-killed)
}
