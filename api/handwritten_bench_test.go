package api

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// BenchmarkHandwrittenJSON reports the time that reading and writing the JSON of a call without encoding/json saves. Such code stays only
// while it saves more than a tenth of the whole call, which the benchmarks ByRouter of package node measure.
func BenchmarkHandwrittenJSON(b *testing.B) {
	hold, settlement := []byte(`{"tokens":100}`), []byte(`{"tokens":60}`)
	event := []byte(`{"event_id":"17-4242","agent":"agent-42","model":"model-2","input_tokens":1200,"cached_input_tokens":100,"output_tokens":300}`)
	decision := HoldDecision{ID: "06h0aaaaaaaaaaaaaaaaaaaaaaaaa", Tokens: 100, ExpiresAt: 1_769_860_800_000, OnExpiry: "estimate"}
	decision.Allowed, decision.Capacity, decision.Remaining = true, 1000*ratelimit.Token, 900*ratelimit.Token
	granted := wire.HoldGranted{
		ID: decision.ID, ExpiresAt: decision.ExpiresAt, OnExpiry: decision.OnExpiry,
		Decision: wire.Decision{Allowed: true, Agent: "agent-42", Tokens: 100, Limit: 1000, Remaining: 900},
	}
	settled := wire.SettleResponse{Hold: wire.Hold{
		ID: decision.ID, Agent: "agent-42", State: "settled", Tokens: 100, Used: 60, Charged: 60, Returned: 40,
		ExpiresAt: decision.ExpiresAt, OnExpiry: decision.OnExpiry,
	}}
	money := wire.Money(4_750_000)
	item := wire.Item{Meter: "input", Quantity: 1200, UnitPrice: &money, Amount: money}
	result := wire.UsageResult{
		EventID: "17-4242", Total: &money, Currency: "USD", Items: []wire.Item{item, item, item}, DedupeUntil: decision.ExpiresAt,
		PriceVersion: &wire.PriceVersion{Model: "model-*", EffectiveFrom: decision.ExpiresAt},
	}
	out := make([]byte, 0, 1024)
	for _, c := range []struct {
		name              string
		byHand, byLibrary func() bool
	}{
		{
			"hold and settlement",
			func() bool {
				out = appendSettled(appendGranted(out[:0], "agent-42", &decision), &settled)
				return scanHold(hold, new(wire.HoldRequest)) && scanSettlement(settlement, new(wire.SettleRequest))
			},
			func() bool {
				out = appendJSON(appendJSON(out[:0], &granted), &settled)
				return decodeJSON(hold, new(wire.HoldRequest)) == nil && decodeJSON(settlement, new(wire.SettleRequest)) == nil
			},
		},
		{
			"usage event",
			func() bool {
				out = appendUsageAnswer(out[:0], &result)
				return scanEvent(event, new(rating.Event))
			},
			func() bool {
				out = appendJSON(out[:0], &result)
				return decodeJSON(event, new(rating.Event)) == nil
			},
		},
	} {
		b.Run(c.name, func(b *testing.B) {
			const calls = 100
			fastest := [2]time.Duration{time.Hour, time.Hour} // of the rounds, so that other processes do not count
			for b.Loop() {
				for i, call := range []func() bool{c.byHand, c.byLibrary} {
					began := time.Now()
					for range calls {
						if !call() {
							b.Fatal("the body was not read")
						}
					}
					fastest[i] = min(fastest[i], time.Since(began))
				}
			}
			b.ReportMetric(float64(fastest[1]-fastest[0])/calls, "saved-ns/call")
		})
	}
}
