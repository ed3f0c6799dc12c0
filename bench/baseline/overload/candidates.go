package main

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/failsafe-go/failsafe-go/adaptivelimiter"

	"github.com/openclaw/clawd/client"
)

// candidate is a way to protect the service.
type candidate struct {
	name string
	// The pool and the policy are templates of JSON; see trial.decode.
	pool, policy string
	// protect returns the handler of one instance. Its background work ends with ctx.
	protect func(ctx context.Context, t *trial, c *client.Client) http.Handler
}

const (
	fixedSlots    = "Eight fixed slots"
	fairQueue     = "Queue, six slots"
	learningQueue = "Queue, learned slots"
)

var candidates = []candidate{
	{name: "No limit", protect: func(_ context.Context, t *trial, _ *client.Client) http.Handler { return t.service }},
	{name: "Tuned rate", policy: `{"capacity": 8, "refill_rate": $capacity, "interval_seconds": 1.05}`, protect: sharedLimit(false)},
	{
		name: "Rate pool", pool: `{"capacity_per_second": $twice, "max_queue_delay_ms": 200}`,
		policy: `{"capacity": 1000, "refill_rate": $capacity, "interval_seconds": 20, "pool": "$name"}`, protect: reportToPool,
	},
	{name: "failsafe-go", protect: adaptLocally},
	{name: fixedSlots, policy: `{"limits": [{"name": "slots", "unit": "concurrency", "capacity": 8}]}`, protect: sharedLimit(true)},
	{
		name: fairQueue, pool: `{"upstream": "$name", "max_calls": 6, "max_queue_delay_ms": 500, "lend_all": true}`,
		policy: `{"capacity": 1000, "refill_rate": 1000, "interval_seconds": 1}`, protect: takeTurns,
	},
	{
		name: learningQueue, pool: `{"upstream": "$name", "learn_slots": true}`,
		policy: `{"capacity": 1000, "refill_rate": 1000, "interval_seconds": 1}`, protect: takeTurns,
	},
}

func sharedLimit(reserve bool) func(context.Context, *trial, *client.Client) http.Handler {
	return func(_ context.Context, t *trial, c *client.Client) http.Handler {
		everybody := func(*http.Request) string { return t.name + ":all" }
		return client.Middleware(c, client.MiddlewareOptions{Key: everybody, Reserve: reserve})(t.service)
	}
}

func takeTurns(_ context.Context, t *trial, c *client.Client) http.Handler {
	return client.Middleware(c, client.MiddlewareOptions{Key: t.agentOf, Upstream: t.name})(t.service)
}

func adaptLocally(_ context.Context, t *trial, _ *client.Client) http.Handler {
	limiter := adaptivelimiter.NewWithDefaults[any]()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		permit, ok := limiter.TryAcquirePermit()
		if !ok {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		defer permit.Record()
		t.service.ServeHTTP(w, r)
	})
}

func reportToPool(ctx context.Context, t *trial, c *client.Client) http.Handler {
	var mu sync.Mutex
	empty := client.FeedbackReport{Pool: t.name, RateLimited: new(int64(0))}
	sums := empty
	t.reporters.Go(func() {
		for sleep(ctx, time.Second) {
			mu.Lock()
			report := sums
			sums = empty
			mu.Unlock()
			if report.Requests == 0 {
				continue
			}
			if _, err := c.Pools.Feedback(context.WithoutCancel(ctx), report); err != nil {
				slog.WarnContext(ctx, "a report is lost", "error", err)
			}
		}
	})
	limit := client.Middleware(c, client.MiddlewareOptions{Key: t.agentOf})
	return limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := time.Now()
		t.service.ServeHTTP(w, r)
		mu.Lock()
		defer mu.Unlock()
		sums.Requests++
		sums.LatencyMSSum += float64(time.Since(began).Milliseconds())
	}))
}
