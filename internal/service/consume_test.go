package service

import (
	"context"
	"encoding/json"
	"errors"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
)

func check(agent string, tokens int64) *ratelimit.Request {
	return &ratelimit.Request{Tenant: api.DefaultTenant, Agent: agent, Tokens: tokens * ratelimit.Token, Calls: ratelimit.Token}
}

func checks(list ...*ratelimit.Request) (qs []ratelimit.Request) {
	for _, q := range list {
		qs = append(qs, *q)
	}
	return qs
}

func inline(capacity int64) ratelimit.Limit {
	p := ratelimit.Policy{Capacity: capacity, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600)}
	return p.Limit()
}

func second[T any](_ T, err error) error { return err }

func batch(ctx context.Context, p Public, list ...*ratelimit.Request) error {
	return second(p.ConsumeBatch(ctx, checks(list...), false, nil, make([]api.Decision, len(list))))
}

func atomicBatch(ctx context.Context, p Public, list ...*ratelimit.Request) error {
	return second(p.ConsumeBatch(ctx, checks(list...), true, nil, make([]api.Decision, len(list))))
}

func TestErrorsNameWhatIsWrong(t *testing.T) {
	p := newRestUser(t).service
	ctx := t.Context()
	for _, c := range []struct {
		name  string
		err   error
		kind  error
		field string
	}{
		{"more than the capacity", second(p.Consume(ctx, check("x", 1001), nil)), api.ErrInvalid, "tokens"},
		{"in a batch", batch(ctx, p, check("x", 1), check("y", 2000)), api.ErrInvalid, "checks[1].tokens"},
		{"in an atomic batch", atomicBatch(ctx, p, check("x", 1), check("x", 1000)), api.ErrInvalid, "checks[0].tokens"},
	} {
		var field *api.FieldError
		if !errors.Is(c.err, c.kind) || !errors.As(c.err, &field) || field.Field != c.field {
			t.Errorf("%s: %v", c.name, c.err)
		}
	}
	if a, err := p.Explain(ctx, check("x", 0)); err != nil || a.Consumed != 0 {
		t.Errorf("refused calls consumed %d, %v", a.Consumed, err)
	}
}

func TestABatchThatFailsAfterItsFirstDecisionsTakesNothing(t *testing.T) {
	p := newRestUser(t).service
	ctx := t.Context()
	var perSession ratelimit.Policy
	text := `{"name":"s","limits":[{"name":"user","scope":"session","capacity":900,"refill_rate":1,"interval_seconds":3600}]}`
	if err := json.Unmarshal([]byte(text), &perSession); err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := p.replica.Config.PutPolicy(p.Now(), api.DefaultTenant, perSession, nil); err != nil {
		t.Fatal(err)
	}
	// The next batch gets the pooled memory of this one, and must not undo these decisions.
	if err := batch(ctx, p, check("x", 10), check("y", 10), check("z", 10)); err != nil {
		t.Fatal(err)
	}
	if err := batch(ctx, p, check("x", 500), check("s", 1), check("z", 5)); !errors.Is(err, api.ErrInvalid) {
		t.Fatalf("a check without its session gets %v", err)
	}
	for _, agent := range []string{"x", "z"} {
		if a, err := p.Explain(ctx, check(agent, 0)); err != nil || a.Consumed-a.Refunded != 10 {
			t.Errorf("%s has consumed %d and got back %d, want 10 to remain: %v", agent, a.Consumed, a.Refunded, err)
		}
	}
}

// TestBatchesOfAllDurabilities mixes buckets that are answered at once, after
// the fsync, and after a mark.
func TestBatchesOfAllDurabilities(t *testing.T) {
	p := newRestUser(t).service
	ctx := t.Context()
	for _, d := range []ratelimit.Durability{ratelimit.Async, ratelimit.Reserve, ratelimit.Sync} {
		_, err := p.PutPolicy(ctx, api.DefaultTenant, ratelimit.Policy{
			Name: string(d), Match: string(d) + "-*", Capacity: 10,
			RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600), Durability: d,
		}, api.Condition{})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, atomic := range []bool{false, true} {
		qs := checks(check("async-1", 4), check("reserve-1", 4), check("sync-1", 4), check("reserve-2", 4))
		out := make([]api.Decision, len(qs))
		binding, err := p.ConsumeBatch(ctx, qs, atomic, nil, out)
		if err != nil || binding != -1 {
			t.Fatalf("atomic %v: binding %d, %v", atomic, binding, err)
		}
		for i := range out {
			if !out[i].Allowed {
				t.Errorf("atomic %v: %s is denied", atomic, qs[i].Agent)
			}
		}
	}
	// 8 of 10 are consumed on every node.
	qs := checks(check("async-1", 1), check("reserve-1", 3))
	out := make([]api.Decision, 2)
	if binding, err := p.ConsumeBatch(ctx, qs, true, nil, out); err != nil || binding != 1 || out[0].Allowed || out[1].Allowed {
		t.Errorf("an atomic batch over the limit: binding %d, %+v, %v", binding, out, err)
	}
	for agent, want := range map[string]uint64{"async-1": 8, "reserve-1": 8, "sync-1": 8, "reserve-2": 8} {
		if a, err := p.Explain(ctx, check(agent, 0)); err != nil || a.Consumed != want {
			t.Errorf("%s consumed %d, %v; want %d", agent, a.Consumed, err, want)
		}
	}
}
