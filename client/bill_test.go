package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/process"
)

const planOfThreeLimits = `{"name":"c","limits":[
	{"name":"calls","unit":"requests","capacity":100,"refill_rate":1,"interval_seconds":86400},
	{"name":"words","capacity":1000,"refill_rate":1,"interval_seconds":86400},
	{"name":"parallel","unit":"concurrency","capacity":1}]}`

var sevenTokens = client.HoldUsage{Model: "m", Usage: rating.Usage{OutputTokens: 7}}

// reservingService returns a function that serves a request of the agent c, which reserves 20 tokens.
func reservingService(t *testing.T, c *client.Client) func(work func(context.Context)) {
	limited := client.Middleware(c, client.MiddlewareOptions{
		Key: func(*http.Request) string { return "c" }, Tokens: func(*http.Request) int64 { return 20 },
		Reserve: true, Timeout: time.Minute,
	})
	return func(work func(context.Context)) {
		t.Helper()
		w := httptest.NewRecorder()
		handler := limited(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { work(r.Context()) }))
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if w.Code != http.StatusOK {
			t.Fatalf("the request has got status %d: %s", w.Code, w.Body)
		}
	}
}

func TestAHandlerBillsItsUsage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	addr, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	c, stop := realNode(t, dir, addr)
	putPolicy(t, c, planOfThreeLimits)
	serve := reservingService(t, c)
	bill := func(ctx context.Context) { c.Usage.Bill(ctx, "c", sevenTokens) }
	expect := func(what string, billed uint64, left string) {
		t.Helper()
		eventually(t, "the bill of "+what, func() bool {
			s, err := c.Usage.Statement(t.Context(), "c", client.StatementOptions{GroupBy: "model"})
			return err == nil && len(s.Items) == 1 && s.Items[0].OutputTokens == billed
		})
		agent, err := c.Agents.Get(t.Context(), "c")
		if err != nil || agent.Limits[1].Remaining.String() != left {
			t.Fatalf("after %s, want %s words left in %+v: %v", what, left, agent.Limits, err)
		}
	}
	serve(bill)
	expect("one usage", 7, "993")
	serve(func(ctx context.Context) {
		bill(ctx)
		bill(ctx)
	})
	expect("two usages", 21, "979")
	serve(func(ctx context.Context) { c.Usage.Bill(ctx, "c", client.HoldUsage{}) })
	serve(bill)
	expect("a refused usage", 28, "952")
	eventually(t, "the count of the refused usage", func() bool { return c.Unbilled() == 1 })
	stop()
	serve(bill)
	realNode(t, dir, addr)
	expect("an outage", 35, "945")
}
