package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
)

// behindProxy returns a client of a node whose shared requests go to a handler, which can pass them on.
func behindProxy(t *testing.T, node *client.Client, shared func(w http.ResponseWriter, r *http.Request, node http.Handler)) *client.Client {
	t.Helper()
	target, err := url.Parse(node.BaseURL())
	if err != nil {
		t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/hold-batch" {
			shared(w, r, forward)
		} else {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	c, err := client.New(proxy.URL, client.Options{Timeout: time.Minute, MaxRetries: 100, Backoff: func(int) time.Duration { return 0 }})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// meterCalls makes some reservations and settlements for an agent, and describes all that a program can see of them.
func meterCalls(t *testing.T, c *client.Client, agent string, tokens int64) (outcomes string) {
	t.Helper()
	for round := range 5 {
		d, err := c.Holds.Create(t.Context(), agent, client.HoldRequest{Tokens: &tokens})
		outcomes += fmt.Sprintln(d.Allowed, d.Remaining, d.Violated, err == nil, errors.Is(err, client.ErrInvalid))
		if !d.Allowed {
			continue
		}
		usage := client.HoldUsage{Model: "m", Usage: rating.Usage{InputTokens: uint64(tokens), OutputTokens: uint64(round)}}
		if round == 3 {
			_, err := c.Holds.SettleWith(t.Context(), d.ID, client.Settlement{Usage: &client.HoldUsage{}})
			outcomes += fmt.Sprintln(err)
		}
		settled, err := c.Holds.SettleWith(t.Context(), d.ID, client.Settlement{Usage: &usage})
		outcomes += fmt.Sprintln(settled.State, settled.Charged, settled.Overrun, err)
	}
	open, errOpen := c.Holds.List(t.Context(), agent, client.ListOptions{})
	bill, err := c.Usage.Statement(t.Context(), agent, client.StatementOptions{GroupBy: "model"})
	for _, item := range bill.Items {
		outcomes += fmt.Sprintln(item.Requests, item.InputTokens, item.OutputTokens)
	}
	return outcomes + fmt.Sprintln(len(open.Holds), errOpen, err)
}

func TestSharedReservationsAndSettlementsHaveTheOutcomesOfSingleOnes(t *testing.T) {
	t.Parallel()
	node, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, node, `{"name":"exact","match":"exact*","capacity":1000,"refill_rate":1,"interval_seconds":86400,"mode":"strict"}`)
	play := func(t *testing.T, c *client.Client, way string, i int) string {
		t.Helper()
		names := []string{"a", "e\u0301", `a b/c?d#e%"\`, "exact", "b"}
		return meterCalls(t, c, fmt.Sprint(names[i%len(names)], way, i), []int64{1, 70, 400, 1001}[i%4])
	}
	var alone [20]string
	for i := range alone {
		alone[i] = play(t, node, "alone", i)
	}
	for name, handle := range map[string]func(http.ResponseWriter, *http.Request, http.Handler){
		"answered":         func(w http.ResponseWriter, r *http.Request, node http.Handler) { node.ServeHTTP(w, r) },
		"an older node":    func(w http.ResponseWriter, r *http.Request, _ http.Handler) { http.NotFound(w, r) },
		"a page for users": func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { _, _ = fmt.Fprint(w, "<html>") },
		"a gateway gives up": func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			node.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusGatewayTimeout)
		},
		"the response is lost": func(_ http.ResponseWriter, r *http.Request, node http.Handler) {
			node.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var batches atomic.Int64
			c := behindProxy(t, node, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
				if batches.Add(1) > 10 {
					node.ServeHTTP(w, r)
				} else {
					handle(w, r, node)
				}
			})
			// Whether calls are ready at the same moment depends on the scheduler.
			for attempt := 0; batches.Load() == 0; attempt++ {
				if attempt == 20 {
					t.Fatal("no calls have shared a request")
				}
				var shared [len(alone)]string
				var callers sync.WaitGroup
				for i := range shared {
					callers.Go(func() { shared[i] = play(t, c, fmt.Sprint(name, attempt, "-"), i) })
				}
				callers.Wait()
				if !slices.Equal(alone[:], shared[:]) || c.Unbilled() != 0 {
					t.Fatalf("%d are unbilled; alone:\n%v\nshared:\n%v", c.Unbilled(), alone, shared)
				}
			}
		})
	}
}
