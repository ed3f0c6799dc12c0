package client_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
)

func TestAHandlerMeetsTheLimitsOfItsModelAndItsUser(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, `{"name":"c","limits":[
		{"name":"words","capacity":1000,"prepaid":true},
		{"name":"premium","unit":"requests","capacity":2,"prepaid":true,"models":["m"]},
		{"name":"user","unit":"requests","scope":"session","capacity":100,"refill_rate":1,"interval_seconds":86400}]}`)
	limited := client.Middleware(c, client.MiddlewareOptions{
		Key: func(*http.Request) string { return "c" }, Session: func(*http.Request) string { return "u1" },
		Reserve: true, Timeout: time.Minute,
	})
	serve := func(work func(context.Context)) {
		handler := limited(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { work(r.Context()) }))
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
	}
	for range 4 {
		serve(func(ctx context.Context) {
			d, err := c.Holds.Create(ctx, "c", client.HoldRequest{Call: &client.ModelCall{Model: "m", InputTokens: 1, MaxOutputTokens: 9}})
			if d.Allowed {
				_, err = c.Holds.SettleWith(ctx, d.ID, client.Settlement{Usage: &sevenTokens})
			}
			if err != nil {
				t.Errorf("a call of the model fails: %v", err)
			}
		})
	}
	serve(func(ctx context.Context) { c.Usage.Bill(ctx, "c", sevenTokens) })
	s, err := c.Usage.Statement(t.Context(), "c", client.StatementOptions{GroupBy: "session"})
	if err != nil || len(s.Items) != 1 || s.Items[0].Session != "u1" || s.Items[0].OutputTokens != 21 {
		t.Fatalf("want two model calls and one bill in the session u1, got %+v: %v", s.Items, err)
	}
}

func TestAPeriodExcludesItsEnd(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	start := time.Date(2026, 1, 16, 15, 0, 0, 0, time.UTC)
	o := client.StatementOptions{PeriodStart: start, PeriodEnd: start.AddDate(0, 1, 0)}
	if _, err := c.Usage.Statement(t.Context(), "c", o); !errors.Is(err, client.ErrInvalid) {
		t.Errorf("a period that begins at 15:00 gets the error %v", err)
	}
	o.Zone = "Asia/Tokyo"
	if s, err := c.Usage.Statement(t.Context(), "c", o); err != nil || s.From != "2026-01-17" || s.To != "2026-02-16" {
		t.Errorf("the statement is from %s to %s: %v", s.From, s.To, err)
	}
}
