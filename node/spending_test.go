package node

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

var spendingAgents = flag.Int("spending-agents", 100, "number of agents in BenchmarkSpending")

// BenchmarkSpending is the request of the spending page, for agents that each used a model on each of 90 days: the first request
// after a start, and later ones before which every agent has reported new usage.
func BenchmarkSpending(b *testing.B) {
	agents, today := *spendingAgents, time.Now().UTC()
	n := nodeWithHistory(b, agents, rating.DayOf(today.UnixMilli()))
	summarise := func(b *testing.B, days int) time.Duration {
		began := processTime(b)
		s, err := n.service.Statements.UsageSummary(b.Context(), api.StatementQuery{
			Tenant: "default", From: today.AddDate(0, 0, 1-days), To: today, Limit: 10,
		})
		if want := wire.Money(agents*days) * rating.Unit; err != nil || s.Total != want || s.Agents.Count != agents {
			b.Fatalf("%d agents spent %v, want %v: %v", s.Agents.Count, s.Total, want, err)
		}
		return processTime(b) - began
	}
	events, reported := make([]rating.Event, agents), 0
	for _, days := range []int{today.Day(), 90} {
		first := summarise(b, days)
		b.Run(fmt.Sprint("days=", days), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				for i := range events {
					reported++
					events[i] = rating.Event{EventID: fmt.Sprint(reported), Agent: fmt.Sprintf("agent-%06d", i), Model: "model-0"}
					events[i].Requests = 1 // costs nothing
				}
				if err := n.service.RecordUsage(b.Context(), "default", events, make([]api.UsageOutcome, agents)); err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
				summarise(b, days)
			}
			b.ReportMetric(float64(first.Milliseconds()), "first-cpu-ms")
		})
	}
}

// nodeWithHistory writes the rows of one dollar for each agent and day into the store, which is much faster than events.
func nodeWithHistory(b *testing.B, agents int, last uint32) *Node {
	b.Helper()
	n, err := Open(b.Context(), Options{
		Name: "a", DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0",
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = n.Close(context.Background()) })
	<-n.Ready()
	price := rating.Price{
		Model: "model-*", Currency: "USD", InputPerMillion: 500 * rating.Unit, OutputPerMillion: 5000 * rating.Unit, EffectiveFrom: 1,
	}
	if _, _, _, err := n.replica.Billing.PutPrice(n.now(), "default", price); err != nil {
		b.Fatal(err)
	}
	for agent := range agents {
		batch := storage.NewBatch()
		for day := last - 89; day <= last; day++ {
			key := crdt.UsageKey{
				Tenant: "default", Agent: fmt.Sprintf("agent-%06d", agent), Day: day, Model: fmt.Sprint("model-", agent%20), Price: price.Model,
				From: 1,
			}
			for _, sum := range (rating.Usage{InputTokens: 1000, OutputTokens: 100, Requests: 3}).Quantities() {
				key.Meter++
				if sum > 0 {
					batch.PutCell(crdt.KindUsage, key.Encode(), &storage.Cell{Total: crdt.Total{}.Add(crdt.Delta{Consumed: sum})})
				}
			}
		}
		if err := n.store.Commit(batch, false); err != nil {
			b.Fatal(err)
		}
	}
	return n
}
