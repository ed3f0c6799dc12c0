//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// billUsage reports a day of events: under flat prices, under tiers, and without a price.
func billUsage(t *testing.T, n *cluster.Node, count int) []client.UsageEvent {
	t.Helper()
	for _, price := range []string{
		`"model":"tier*","tiers":{"input":[{"up_to":5000,"price":"3"},{"price":"1"}]}`,
		`"model":"flat","input_per_million":"2.123456789","cached_input_per_million":"0.3","output_per_million":"10","per_request":"0.001"`,
	} {
		_, err := n.Client.Prices.Put(t.Context(), fromJSON[client.Price](t, `{"currency":"USD","effective_from":"2020-01-01T00:00:00Z",`+price+`}`))
		must(t, err)
	}
	events := make([]client.UsageEvent, count)
	for i := range events {
		events[i] = client.UsageEvent{
			EventID: fmt.Sprint(i), Agent: fmt.Sprint("bot-", i%3), Model: []string{"flat", "tiered", "flat-20260101", "unknown"}[i%4], Consume: i%5 == 0,
			OccurredAt: rating.UnixMS(time.Now().Add(-23 * time.Hour * time.Duration(i) / time.Duration(count)).UnixMilli()),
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
