package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	"github.com/openclaw/clawd/client"
)

func TestOrdinaryCallsTakeTheFastPath(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, planOfThreeLimits)
	serve := reservingService(t, c)
	metered := func(ctx context.Context) {
		d, created := c.Holds.Create(ctx, "c", client.HoldRequest{Tokens: new(int64(20))})
		_, settled := c.Holds.SettleWith(ctx, d.ID, client.Settlement{Usage: &sevenTokens})
		if err := errors.Join(created, settled); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Agents.Consume(t.Context(), "c", 1); err != nil {
		t.Fatal(err)
	}
	expectFastRequests(t, c, 1)
	metered(t.Context())
	expectFastRequests(t, c, 3)
	serve(func(ctx context.Context) { c.Usage.Bill(ctx, "c", sevenTokens) })
	expectFastRequests(t, c, 5)
	serve(metered)
	expectFastRequests(t, c, 9)
}

func expectFastRequests(t *testing.T, c *client.Client, want int) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.BaseURL()+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := c.Options().HTTPClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	got := 0
	for _, series := range regexp.MustCompile(`(?m)^clawd_http_fast_path_requests_total.* (\d+)$`).FindAllSubmatch(metrics, -1) {
		count, _ := strconv.Atoi(string(series[1])) // It consists of digits.
		got += count
	}
	if got != want {
		t.Fatalf("the fast path has answered %d requests, want %d: %v", got, want, err)
	}
}
