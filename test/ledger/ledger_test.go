//go:build system

package ledger

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

// ledger is what the nodes have confirmed.
type ledger struct {
	now func() time.Time // of the nodes

	values   map[string]value
	counters map[string]int64
	sets     map[string]map[string]bool
	policies map[string]int64 // capacities; 0 = deleted
	consumed map[string]*span // by agent
	crowd    map[string]int64 // consumption of the many agents that fill the write buffer
	holds    map[string]hold
	billed   map[string]uint64 // input tokens by agent
}

type value struct {
	sum     [sha256.Size]byte
	expires time.Time // zero = never
	deleted bool
}

type hold struct {
	agent  string
	tokens int64
	state  string
}

// span is the consumption that a node may show. Only a crash widens it.
type span struct{ least, most, atStart int64 }

func newLedger() *ledger {
	l := &ledger{
		now:    time.Now,
		values: map[string]value{}, counters: map[string]int64{}, sets: map[string]map[string]bool{}, policies: map[string]int64{},
		consumed: map[string]*span{}, crowd: map[string]int64{}, holds: map[string]hold{}, billed: map[string]uint64{},
	}
	for _, durability := range durabilities {
		l.consumed[string(durability)] = new(span)
	}
	return l
}

// Each durability has an agent of its name, with a budget of this capacity.
var durabilities = []ratelimit.Durability{ratelimit.Async, ratelimit.Reserve, ratelimit.Sync}

const capacity = 1_000_000_000

func (l *ledger) consume(agent string, tokens int64) {
	l.consumed[agent].least += tokens
	l.consumed[agent].most += tokens
}

// crash allows what the durabilities allow: async loses its latest decisions, and reserve counts up to 1 % of the capacity more.
func (l *ledger) crash() {
	async := l.consumed[string(ratelimit.Async)]
	async.least = async.atStart
	l.consumed[string(ratelimit.Reserve)].most += capacity / 100
}

// compare returns all differences between a node and the ledger.
func (l *ledger) compare(ctx context.Context, c *client.Client) error {
	return errors.Join(l.compareValues(ctx, c), l.compareCountersAndSets(ctx, c), l.comparePolicies(ctx, c),
		l.compareConsumption(ctx, c), l.compareHolds(ctx, c), l.compareBills(ctx, c))
}

func (l *ledger) compareValues(ctx context.Context, c *client.Client) error {
	const slack = 2 * time.Minute // between the clocks of the request and of the node; the lifetimes differ by hours
	for key, want := range l.values {
		got, err := c.KV.Get(ctx, key)
		switch {
		case want.deleted && errors.Is(err, client.ErrNotFound):
		case err != nil:
			return fmt.Errorf("value %s: %w", key, err)
		case want.deleted || sha256.Sum256(got.Value) != want.sum:
			return fmt.Errorf("%s has another value, of %d bytes (deleted: %v)", key, len(got.Value), want.deleted)
		case got.ExpiresAt.Sub(want.expires).Abs() > slack:
			return fmt.Errorf("%s expires at %v, want %v", key, got.ExpiresAt, want.expires)
		}
	}
	return nil
}

func (l *ledger) compareCountersAndSets(ctx context.Context, c *client.Client) error {
	for key, want := range l.counters {
		got, err := c.KV.Get(ctx, key)
		if err != nil || got.Counter == nil || *got.Counter != want {
			return errors.Join(fmt.Errorf("%s is %s, want %d", key, got.Value, want), err)
		}
	}
	for key, members := range l.sets {
		got, err := c.KV.Members(ctx, key)
		slices.Sort(got)
		if want := slices.Sorted(maps.Keys(members)); err != nil || !slices.Equal(got, want) {
			return errors.Join(fmt.Errorf("%s is %v, want %v", key, got, want), err)
		}
	}
	return nil
}

func (l *ledger) comparePolicies(ctx context.Context, c *client.Client) error {
	for name, want := range l.policies {
		got, err := c.Policies.Get(ctx, name)
		if err != nil && !errors.Is(err, client.ErrNotFound) || got.Capacity != want {
			return errors.Join(fmt.Errorf("%s has the capacity %d, want %d", name, got.Capacity, want), err)
		}
	}
	return nil
}

// compareConsumption also narrows each span to what the node shows, which must then stay.
func (l *ledger) compareConsumption(ctx context.Context, c *client.Client) error {
	for agent, want := range l.consumed {
		a, err := c.Agents.Get(ctx, agent)
		got := int64(a.Consumed) - int64(a.Refunded)
		if err != nil || got < want.least || got > want.most {
			return errors.Join(fmt.Errorf("agent %s has consumed %d, want %d to %d", agent, got, want.least, want.most), err)
		}
		*want = span{got, got, got}
	}
	got := make(map[string]int64)
	for a, err := range c.Agents.All(ctx, crowdPrefix) {
		if err != nil {
			return err
		}
		got[a.Agent] = int64(a.Consumed)
	}
	for agent, want := range l.crowd {
		if got[agent] != want {
			return fmt.Errorf("agent %s has consumed %d, want %d", agent, got[agent], want)
		}
	}
	return nil
}

func (l *ledger) compareHolds(ctx context.Context, c *client.Client) error {
	for id, want := range l.holds {
		got, err := c.Holds.Get(ctx, id)
		if err != nil || got.State != want.state || got.Tokens != want.tokens {
			return errors.Join(fmt.Errorf("hold %s is %s with %d tokens, want %+v", id, got.State, got.Tokens, want), err)
		}
	}
	return nil
}

func (l *ledger) compareBills(ctx context.Context, c *client.Client) error {
	s, err := c.Usage.OfTenant(ctx, client.StatementOptions{From: time.Now().AddDate(0, 0, -2), To: l.now(), GroupBy: "agent"})
	if err != nil {
		return err
	}
	got := make(map[string]uint64)
	for i := range s.Items {
		got[s.Items[i].Agent] = s.Items[i].InputTokens
	}
	if !maps.Equal(got, l.billed) {
		return fmt.Errorf("the bills have the input tokens %v, want %v", got, l.billed)
	}
	return nil
}
