package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/internal/net/holdstream"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/sidecar"
	"github.com/openclaw/clawd/test/virtual"
)

var algorithms = []string{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow}

// plannedNode starts a node on which the agent c may make 60 calls a minute, and 10,000 a month.
func plannedNode(t *testing.T, algorithm string) (n *Node, send func(request string, header ...string) (int, string)) {
	o := peered(t, "a")
	o.FlushInterval, o.PullInterval = time.Second, time.Minute
	o.tuning.idleInterval, o.tuning.tickInterval = time.Second, time.Second
	n = openReady(t, o)
	send = func(request string, header ...string) (int, string) {
		return edgeCaller{t: t}.send(n.HTTPAddr(), request, header...)
	}
	status, body := send(`PUT /v1/policies/plan {"match":"c","limits":[` +
		`{"name":"rate","unit":"requests","capacity":60,"refill_rate":60,"interval_seconds":60,"algorithm":"` + algorithm + `"},` +
		`{"name":"quota","unit":"requests","capacity":10000,"window":{"unit":"month"}}]}`)
	if status/100 != 2 {
		t.Fatal(status, body)
	}
	return n, send
}

// clientWithOutage returns a client that cannot reach its node while down is set.
func clientWithOutage(t *testing.T, n *Node, down *atomic.Bool) *client.Client {
	transport := &http.Transport{DialContext: dialContext}
	t.Cleanup(transport.CloseIdleConnections)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.HTTPAddr()})
	proxy.Transport = transport
	link := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case down.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == holdstream.Path:
			w.WriteHeader(http.StatusNotFound)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(link.Close)
	c, err := client.New(link.URL, client.Options{HTTPClient: &http.Client{Transport: transport}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := c.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return c
}

// callThroughMiddleware returns a function that makes a call of the agent c, and returns its status.
func callThroughMiddleware(t *testing.T, c *client.Client) func() int {
	limit := client.Middleware(c, client.MiddlewareOptions{Key: func(*http.Request) string { return "c" }})
	h := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	return func() int {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
		return w.Code
	}
}

// callThroughSidecar is callThroughMiddleware for a standalone sidecar.
func callThroughSidecar(t *testing.T, c *client.Client) func() int {
	provider := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"model":"m","usage":{"prompt_tokens":10,"completion_tokens":2}}`)
	}))
	t.Cleanup(provider.Close)
	alone, err := standalone.Open(t.Context(), standalone.Options{
		Settings: sidecar.Settings{Models: []string{"openai=" + provider.URL}}, Client: c, HoldTimeout: time.Second, Addr: "127.0.0.1:0",
		Network: testNetwork, Transport: &http.Transport{DialContext: dialContext},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := alone.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return func() int {
		const request = `POST /openai/v1/chat/completions {"model":"m","max_tokens":5,"messages":[{"role":"user","content":"hi"}]}`
		status, _ := edgeCaller{t: t}.send(alone.Addr(), request, "X-Clawd-Agent", "c")
		return status
	}
}

func TestACustomerWithinItsRateIsNotDeniedAfterAnOutageOfAnHour(t *testing.T) {
	ways := map[string]func(*testing.T, *client.Client) func() int{"middleware": callThroughMiddleware, "sidecar": callThroughSidecar}
	for name, through := range ways {
		for _, algorithm := range algorithms {
			t.Run(name+"/"+algorithm, func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					n, send := plannedNode(t, algorithm)
					var down atomic.Bool
					call := through(t, clientWithOutage(t, n, &down))
					const before, during, after = 2, 1440, 72
					pace := time.NewTicker(2500 * time.Millisecond)
					defer pace.Stop()
					for i := range before + during + after {
						<-pace.C
						down.Store(i >= before && i < before+during)
						if status := call(); status != http.StatusOK {
							_, state := send("GET /v1/agents/c/explain")
							t.Fatalf("call %d has the status %d: %s", i, status, state)
						}
					}
					<-pace.C
					want := fmt.Sprintf(`"remaining":%d,`, 10_000-before-during-after)
					if _, state := send("GET /v1/agents/c"); !strings.Contains(state, want) {
						t.Errorf("the quota does not have %s: %s", want, state)
					}
				})
			})
		}
	}
}

func TestOnlyUsageOfThePastSparesARate(t *testing.T) {
	const report = `POST /v1/consume {"checks":[{"agent":"c","amounts":{"requests":200}}]}`
	event := func(age time.Duration) string {
		at := time.Now().Add(-age).Format(time.RFC3339)
		return `POST /v1/usage {"event_id":"e` + age.String() + `","agent":"c","model":"m","requests":200,"consume":true,"occurred_at":"` + at + `"}`
	}
	for _, algorithm := range algorithms {
		t.Run(algorithm, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				_, send := plannedNode(t, algorithm)
				expect := func(want int, request string, header ...string) {
					t.Helper()
					if status, body := send(request, header...); status != want {
						t.Fatalf("%s with %q has the status %d, want %d: %s", request, header, status, want, body)
					}
				}
				expect(http.StatusOK, event(time.Hour))
				expect(http.StatusOK, report, "Idempotency-Key", "old", wire.HeaderUsageAge, "3600000-1800000")
				expect(http.StatusOK, `POST /v1/agents/c/consume {"amounts":{"requests":60}}`)

				// A gateway passes on the headers of its callers.
				expect(http.StatusTooManyRequests, `POST /v1/agents/c/consume {"amounts":{"requests":30}}`,
					"Idempotency-Key", "forged", wire.HeaderUsageAge, "3600000-3600000")
				expect(http.StatusBadRequest, report, wire.HeaderUsageAge, "1-0")
				for _, ages := range []string{"5", "1-2", "-1-0", "1-0,1-0", "99999999999999-0"} {
					expect(http.StatusBadRequest, report, "Idempotency-Key", "bad", wire.HeaderUsageAge, ages)
				}

				// An excess is repaid.
				<-time.After(5 * time.Minute)
				expect(http.StatusOK, report, "Idempotency-Key", "excess", wire.HeaderUsageAge, "90000-0")
				expect(http.StatusTooManyRequests, "POST /v1/agents/c/consume")
			})
		})
	}
}
