package api

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// BenchmarkHandwrittenJSON reports the time that reading and writing the JSON of a call without the codec saves. Such code stays only
// while it saves more than a tenth of the whole call, which the benchmarks of package node measure.
func BenchmarkHandwrittenJSON(b *testing.B) {
	const size = 100
	one, batch := []byte(`{"tokens":100}`), []byte(`{"checks":[`+strings.Repeat(`,{"agent":"agent-42","tokens":100}`, size)[1:]+`]}`)
	checks, decisions := make([]ratelimit.Request, size), make([]Decision, size)
	answer := wire.BatchResponse{Allowed: true}
	for i := range decisions {
		d := &decisions[i]
		d.Allowed, d.Capacity, d.Remaining = true, 1000*ratelimit.Token, 900*ratelimit.Token
		answer.Results = append(answer.Results, wire.Decision{Allowed: true, Agent: "agent-42", Tokens: 100, Limit: 1000, Remaining: 900})
	}
	money, now := wire.Money(4_750_000), wire.Time(1_769_860_800_000)
	item := wire.Item{Meter: "input", Quantity: 1200, UnitPrice: &money, Amount: money}
	billed := wire.UsageResult{
		EventID: "17-4242", Total: &money, Currency: "USD", Items: []wire.Item{item, item}, DedupeUntil: now,
		PriceVersion: &wire.PriceVersion{Model: "model-*", EffectiveFrom: now},
	}
	held := HoldDecision{ID: "06h0aaaaaaaaaaaaaaaaaaaaaaaaa", Tokens: 100, ExpiresAt: now, OnExpiry: "estimate", Decision: decisions[0]}
	granted := wire.HoldGranted{ID: held.ID, ExpiresAt: now, OnExpiry: held.OnExpiry, Decision: answer.Results[0]}
	settled := wire.SettleResponse{Usage: &billed, Hold: wire.Hold{
		ID: held.ID, Agent: "agent-42", State: "settled", Tokens: 100, Used: 60, Charged: 60, Returned: 40, ExpiresAt: now, OnExpiry: held.OnExpiry,
		Money: &wire.HoldMoney{Held: money, Used: money, Charged: money},
	}}
	out := make([]byte, 0, 1<<14)
	for _, c := range []struct {
		name              string
		byHand, byLibrary func() error
	}{
		{
			"consume",
			func() error {
				_, err := scanConsume(one, &checks[0])
				out = appendDecision(out[:0], &checks[0], &decisions[0])
				return err
			},
			func() error {
				out = appendLine(out[:0], &answer.Results[0])
				return decodeJSON(one, new(wire.ConsumeRequest))
			},
		},
		{
			"batch of 100",
			func() (err error) {
				checks, _, err = scanBatch(batch, checks[:0])
				out = appendBatch(out[:0], http.StatusOK, checks, decisions, -1)
				return err
			},
			func() error {
				out = appendLine(out[:0], &answer)
				return decodeJSON(batch, new(wire.BatchRequest))
			},
		},
		{
			"answers of a metered call",
			func() error {
				out = appendSettled(appendGranted(out[:0], "agent-42", &held), &settled)
				return nil
			},
			func() error {
				out = appendLine(appendLine(out[:0], &granted), &settled)
				return nil
			},
		},
	} {
		b.Run(c.name, func(b *testing.B) {
			const calls = 100
			fastest := [2]time.Duration{time.Hour, time.Hour} // of the rounds, so that other processes do not count
			for b.Loop() {
				for i, call := range []func() error{c.byHand, c.byLibrary} {
					began := time.Now()
					for range calls {
						if err := call(); err != nil {
							b.Fatal(err)
						}
					}
					fastest[i] = min(fastest[i], time.Since(began))
				}
			}
			b.ReportMetric(float64(fastest[1]-fastest[0])/calls, "saved-ns/call")
		})
	}
}
