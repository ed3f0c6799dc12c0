//go:build upgrade

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// Two nodes of the first release bill usage. One is upgraded, and uses features that the other lacks.
func TestBillsAndBudgetsBesideTheFirstRelease(t *testing.T) {
	before, now := binaries(t, firstRelease)
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	for _, name := range []string{"a", "b"} {
		n, err := f.Add(name)
		must(t, err)
		n.SetBinary(before)
	}
	must(t, f.StartAll(ctx))
	upgraded, old := f.Nodes()[0], f.Nodes()[1]
	events := billUsage(t, upgraded)
	want := sameStatements(t, upgraded, old)
	must(t, upgraded.Kill())
	upgraded.SetBinary(now)
	must(t, upgraded.Start(ctx))
	if got := sameStatements(t, upgraded, old); got != want {
		t.Errorf("after the upgrade:\n%s\nbefore:\n%s", got, want)
	}

	events[0].EventID, events[0].Session = "new", "chat"
	for _, c := range []struct {
		n        *cluster.Node
		accepted int
	}{{upgraded, 1}, {old, 0}} {
		res, err := c.n.Client.Usage.RecordAll(ctx, events)
		if err != nil || res.Accepted != c.accepted || res.Rejected != 0 {
			t.Errorf("%s accepts %d events and rejects %d, %v", c.n.Name, res.Accepted, res.Rejected, err)
		}
		sameStatements(t, upgraded, old)
	}
	s, err := upgraded.Client.Usage.OfTenant(ctx, client.StatementOptions{From: time.Now().AddDate(0, 0, -3), GroupBy: "session"})
	if err != nil || !s.Approximate || len(s.Items) != 2 || s.Items[1].Session != "chat" {
		t.Errorf("%+v, %v", s, err)
	}
	checkFallbacks(t, upgraded, old)
}

func fromJSON[T any](t *testing.T, text string) (v T) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &v))
	return v
}

// billUsage reports a day of events: under flat prices, under tiers, and without a price.
func billUsage(t *testing.T, n *cluster.Node) []client.UsageEvent {
	t.Helper()
	for _, price := range []string{
		`"model":"tier*","tiers":{"input":[{"up_to":5000,"price":"3"},{"price":"1"}]}`,
		`"model":"flat","input_per_million":"2.123456789","cached_input_per_million":"0.3","output_per_million":"10","per_request":"0.001"`,
	} {
		_, err := n.Client.Prices.Put(t.Context(), fromJSON[client.Price](t, `{"currency":"USD","effective_from":"2020-01-01T00:00:00Z",`+price+`}`))
		must(t, err)
	}
	events := make([]client.UsageEvent, 276)
	for i := range events {
		events[i] = client.UsageEvent{
			EventID: fmt.Sprint(i), Agent: fmt.Sprint("bot-", i%3), Model: []string{"flat", "tiered", "flat-20260101", "unknown"}[i%4], Consume: i%5 == 0,
			OccurredAt: rating.UnixMS(time.Now().Add(-5 * time.Minute * time.Duration(i)).UnixMilli()),
			Usage:      rating.Usage{InputTokens: uint64(1000 + i), CachedInputTokens: uint64(i), OutputTokens: 77, ReasoningTokens: 7},
		}
	}
	_, err := n.Client.Usage.RecordAll(t.Context(), events)
	must(t, err)
	return events
}

// statementsFrom is so early that statements read the keys of detail rows, too.
var statementsFrom = time.Now().AddDate(0, 0, -390)

// comparableJSON leaves out the mark of an amount that lacks usage without a price, because the releases do not set it.
func comparableJSON(t *testing.T, values ...any) string {
	t.Helper()
	text, err := json.Marshal(values)
	must(t, err)
	return strings.ReplaceAll(string(text), `,"incomplete":true`, "")
}

// sameStatements returns all statements of two nodes, which must be equal once the nodes have the same data.
func sameStatements(t *testing.T, a, b *cluster.Node) string {
	t.Helper()
	_, err := cluster.Converged(within(t), a, b)
	must(t, err)
	var texts [2]strings.Builder
	for i, n := range []*cluster.Node{a, b} {
		for _, by := range []string{"", "model", "day"} {
			o := client.StatementOptions{From: statementsFrom, To: statementsFrom.AddDate(0, 0, 395), GroupBy: by}
			agent, err := n.Client.Usage.Statement(t.Context(), "bot-0", o)
			must(t, err)
			tenant, err := n.Client.Usage.OfTenant(t.Context(), o)
			if err != nil || tenant.Total == 0 {
				t.Fatalf("%+v, %v", tenant, err)
			}
			fmt.Fprintln(&texts[i], comparableJSON(t, agent, tenant))
		}
	}
	if texts[0].String() != texts[1].String() {
		t.Fatalf("%s:\n%s\n%s:\n%s", a.Name, &texts[0], b.Name, &texts[1])
	}
	return texts[0].String()
}

// checkFallbacks stores policies with new limits, and counts how many of five calls the old node allows.
func checkFallbacks(t *testing.T, upgraded, old *cluster.Node) {
	t.Helper()
	const month = `"window":{"unit":"month"}`
	for _, c := range []struct {
		name, policy string
		tokens       int64
		allowed      int
	}{
		{"zero", month + `,"limits":[{"name":"capacity","capacity":0}]`, 10, 1},
		{"large", month + `,"capacity":50000000000,"limits":[{"name":"l","capacity":1e11,` + month + `}]`, 4_000_000_000, 2},
		{"classes", `"limits":[{"name":"o","unit":"output_tokens","capacity":1,` + month + `},{"name":"w","capacity":30,"weights":{"output":5},` + month + `}]`, 10, 3},
	} {
		_, err := upgraded.Client.Policies.Put(t.Context(), fromJSON[client.Policy](t, `{"name":"`+c.name+`",`+c.policy+`}`))
		must(t, err)
		must(t, cluster.Until(within(t), func(ctx context.Context) error {
			_, err := old.Client.Policies.Get(ctx, c.name)
			return err
		}))
		allowed := 0
		for range 5 {
			d, err := old.Client.Agents.Consume(t.Context(), c.name, c.tokens)
			must(t, err)
			if d.Allowed {
				allowed++
			}
		}
		if allowed != c.allowed {
			t.Errorf("%s: the old node allows %d calls, want %d", c.name, allowed, c.allowed)
		}
	}
}
