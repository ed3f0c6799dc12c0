package node

import (
	"context"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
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

func TestTheRankingShowsDeniedAgents(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		waitReady(t, a)
		for i := range 10 {
			consume(t, a, string(rune('a'+i)), int64(100+i))
		}
		p := a.public()
		tight := wire.Policy{Name: "small", Capacity: 1, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600)}
		if _, err := p.PutPolicy(t.Context(), api.DefaultTenant, tight, api.Condition{}); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			consume(t, a, "small", 1)
		}
		var list []wire.AgentSummary
		eventually(t, "the flush ranks", func() bool {
			var err error
			if list, err = p.TopAgents(t.Context(), api.DefaultTenant, 4); err != nil {
				t.Fatal(err)
			}
			return len(list) == 4 && list[0].Agent == "j"
		})
		if list[3].Agent != "small" || list[3].Denied != 3 {
			t.Errorf("%+v", list)
		}
		if list, err := p.TopAgents(t.Context(), "nobody", 4); err != nil || len(list) != 0 {
			t.Errorf("another tenant sees %+v, %v", list, err)
		}
	})
}

func TestExplainAndListShowInlineBuckets(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.DefaultPolicy = ratelimit.Policy{Name: "default", Capacity: 1000, RefillRate: 1, IntervalSeconds: ratelimit.Whole(1_000_000)} // no token while this test runs
		n := open(t, o)
		p, ctx := n.public(), t.Context()
		c := check("x", 3)
		c.Inline = inline(5)
		for _, c := range []*ratelimit.Request{check("x", 2), check("y", 1), c} {
			if d, err := p.Consume(ctx, c, nil); err != nil || !d.Allowed {
				t.Fatalf("%+v, %v", d, err)
			}
		}
		a, err := p.Explain(ctx, check("x", 0))
		if err != nil || a.Consumed != 5 || len(a.Buckets) != 2 || a.PolicySource != "inline" || a.Level != 2 || len(a.Origins) != 1 {
			t.Errorf("%+v, %v", a, err)
		}
		list, more, err := p.ListAgents(ctx, api.Page{Tenant: api.DefaultTenant, Limit: 1})
		if err != nil || !more || len(list) != 1 || list[0].Agent != "x" || list[0].Consumed != 5 || list[0].Policy != "inline" {
			t.Errorf("%+v, %v, %v", list, more, err)
		}
		settle(t, n) // the ranking is counted at the flush
		top, err := p.TopAgents(ctx, api.DefaultTenant, 1)
		if err != nil || len(top) != 1 || top[0].Agent != "x" || top[0].Admitted != 5 {
			t.Errorf("%+v, %v", top, err)
		}
		back, err := p.Refund(ctx, check("x", 50), nil)
		if err != nil || back.Refunded != 2 {
			t.Errorf("a refund of the default bucket gave %+v, %v; want the 2 tokens consumed there", back, err)
		}
	})
}

func BenchmarkConsume(b *testing.B) {
	n, err := Open(b.Context(), Options{
		DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0",
	})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Close(context.Background()) }()
	p := n.public()
	names := make([]string, 10_000)
	for i := range names {
		names[i] = fmt.Sprintf("agent-%d", i)
	}
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		if _, err := p.Consume(b.Context(), check(names[i%len(names)], 1), nil); err != nil {
			b.Fatal(err)
		}
		i++
	}
}
