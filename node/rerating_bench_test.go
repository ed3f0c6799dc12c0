package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// BenchmarkCorrectedPrice measures how long a node on its real disk takes to rate events again that took money from a budget.
func BenchmarkCorrectedPrice(b *testing.B) {
	n, err := Open(b.Context(), Options{Name: "a", DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Close(b.Context()) }()
	<-n.Ready()
	price := rating.Price{Model: "m", Currency: "USD", InputPerMillion: 2500 * rating.Unit}
	if _, _, _, err := n.replica.Billing.PutPrice(n.now(), "default", price); err != nil {
		b.Fatal(err)
	}
	budget := ratelimit.Policy{Name: "all", Match: "*", Limits: []ratelimit.LimitSpec{{
		Name: "spend", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(1000),
		Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}},
	}}}
	if _, _, _, err := n.replica.Config.PutPolicy(n.now(), "default", budget, nil); err != nil {
		b.Fatal(err)
	}
	for i := range b.N {
		e := rating.Event{EventID: fmt.Sprint(i), Agent: fmt.Sprint("agent-", i%100), Model: "m", Consume: true, Usage: rating.Usage{InputTokens: 1000, Requests: 1}}
		if _, _, err := n.replica.Billing.RecordUsage(n.now(), "default", &e); err != nil {
			b.Fatal(err)
		}
	}
	b.ResetTimer()
	price.InputPerMillion = rating.Unit * 5 / 2
	_, wait, err := n.replica.Billing.CorrectPrice(n.now(), "default", price, rating.PriceCorrection{Reason: "typing error"})
	if err != nil {
		b.Fatal(err)
	}
	for n.replica.Node.Durable() < wait.Flush || n.replica.Billing.Rerating() {
		task.Sleep(b.Context(), 10*time.Millisecond)
	}
}
