package api

import (
	"encoding/json"
	"net/http"
	"reflect"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// FuzzAppend: the hand-written encoder writes what encoding/json writes.
func FuzzAppend(f *testing.F) {
	f.Add("agent:42:tokens", "default", int64(5), int64(1000), int64(995), int64(0), int64(18_000_000_001), true)
	f.Add(`a"\`, "<é>", int64(1), int64(1), int64(0), int64(999_999), int64(1), false)
	f.Add("\u2028\x01", "", int64(1), int64(-1), int64(-9), int64(-1), int64(-1), false)
	f.Fuzz(func(t *testing.T, agent, policy string, tokens, capacity, remaining, retry, reset int64, allowed bool) {
		if !utf8.ValidString(agent) || !utf8.ValidString(policy) || tokens < 0 || tokens > MaxTokens {
			return // names are UTF-8, and tokens within their range
		}
		d := Decision{
			Allowed: allowed, Policy: policy, Capacity: capacity, Remaining: remaining,
			RetryAfter: time.Duration(retry), Reset: time.Duration(reset),
		}
		want := wire.Decision{
			Allowed: allowed, Agent: agent, Tokens: tokens, Limit: capacity / ratelimit.Token,
			Remaining: remaining / ratelimit.Token, RetryAfterMS: retryAfterMS(&d), ResetMS: millis(d.Reset),
		}
		var got wire.Decision
		q := ratelimit.Request{Agent: agent, Tokens: tokens * ratelimit.Token}
		same(t, appendDecision(nil, &q, &d), &got, &want)

		name := policy
		if name == "" {
			name = "inline"
		}
		denial := wire.Denial{Decision: want, Problem: wire.Problem{
			Type: wire.ProblemQuotaExceeded, Title: "Quota exceeded", Status: 403, Violated: []string{name},
		}}
		var gotDenial wire.Denial
		b := appendDenial(nil, 403, &q, &d)
		denial.Detail = detailIn(t, b)
		same(t, b, &gotDenial, &denial)

		checks := []ratelimit.Request{q, {Agent: "b", Tokens: ratelimit.Token}}
		decisions := []Decision{d, {Allowed: true, Capacity: ratelimit.Token}}
		batch := wire.BatchResponse{Allowed: true, Results: []wire.Decision{want, {Allowed: true, Agent: "b", Tokens: 1, Limit: 1}}}
		var gotBatch wire.BatchResponse
		same(t, appendBatch(nil, http.StatusOK, checks, decisions, -1), &gotBatch, &batch)

		zero := 0
		batch.Allowed, batch.Binding = false, &zero
		batchDenial := wire.BatchDenial{BatchResponse: batch, Problem: denial.Problem}
		batchDenial.Status = 429
		var gotBatchDenial wire.BatchDenial
		same(t, appendBatch(nil, http.StatusTooManyRequests, checks, decisions, 0), &gotBatchDenial, &batchDenial)
	})
}

// same decodes the appended bytes and compares them with the library's encoding.
func same(t *testing.T, b []byte, got, want any) {
	t.Helper()
	if err := decodeJSON(b, got); err != nil {
		t.Fatalf("%s: %v", b, err)
	}
	if !reflect.DeepEqual(got, want) {
		lib, _ := json.Marshal(want)
		t.Fatalf("appended\n%s, encoding/json writes\n%s", b, lib)
	}
}

func detailIn(t *testing.T, b []byte) string {
	t.Helper()
	var p struct{ Detail string }
	if err := json.Unmarshal(b, &p); err != nil || p.Detail == "" {
		t.Fatalf("%s has no detail: %v", b, err)
	}
	return p.Detail
}

// FuzzAppendUsage: answers to usage events are what encoding/json writes.
func FuzzAppendUsage(f *testing.F) {
	f.Add("event-1", "agent:1", "gpt-*", int64(4_750_000), int64(1_700_000_000_123), uint64(1500), true)
	f.Add("é \"1\"", "a\\", "", int64(-1), int64(0), uint64(0), false)
	f.Add("", "a", "m", int64(1_000_000_000), int64(1000), uint64(1), false)
	f.Fuzz(func(t *testing.T, id, agent, model string, amount, at int64, quantity uint64, flag bool) {
		if !utf8.ValidString(id) || !utf8.ValidString(agent) || !utf8.ValidString(model) || at < 0 || at > 253_402_300_799_999 {
			return
		}
		money := wire.Money(amount)
		standing := wire.Standing{Agent: agent, Policy: model, Limit: amount, Remaining: -amount, ResetMS: at}
		if flag {
			standing.Limits = []wire.LimitState{{Policy: "p", Name: "n", Scope: ratelimit.ScopeAgent, Unit: ratelimit.Money, Limit: 5}}
		}
		result := wire.UsageResult{EventID: id, Items: []wire.Item{}, DedupeUntil: wire.Time(at), Duplicate: flag, Provisional: !flag}
		priced := result
		priced.Total, priced.Currency, priced.Standing, priced.Status = &money, "USD", &standing, http.StatusOK
		priced.Items = []wire.Item{{Meter: "input", Quantity: quantity, Amount: money}, {Meter: "output", UnitPrice: &money, Amount: -money}}
		priced.PriceVersion = &wire.PriceVersion{Model: model, EffectiveFrom: wire.Time(at)}
		refused := wire.UsageResult{EventID: id, Items: []wire.Item{}, Status: http.StatusConflict, Problem: &wire.Problem{Title: agent}}
		several := wire.UsageResponse{
			Results: []wire.UsageResult{priced, refused, result}, Accepted: 1, Duplicates: 2, Rejected: 3, Standings: []wire.Standing{standing, standing},
		}
		for _, answer := range []any{&result, &priced, &refused, &several, &wire.UsageResponse{Results: []wire.UsageResult{}, Standings: []wire.Standing{}}} {
			got := reflect.New(reflect.TypeOf(answer).Elem()).Interface()
			same(t, appendUsageAnswer(nil, answer), got, answer)
		}
	})
}
