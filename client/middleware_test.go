package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

// visitor sends a request with a key.
type visitor func(key string) *httptest.ResponseRecorder

// fiveADay returns a visitor of a handler that has this limit.
func fiveADay(c *client.Client, mode client.Unavailable) visitor {
	handler := client.Middleware(c, client.MiddlewareOptions{
		Key:     userOf,
		Limit:   &client.InlinePolicy{Capacity: 5, RefillRate: ratelimit.Whole(5), IntervalSeconds: ratelimit.Whole(86400)},
		Headers: true, Timeout: time.Minute, OnUnavailable: mode,
	})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	return visitorOf(handler)
}

func userOf(r *http.Request) string { return r.Header.Get("User") }

func visitorOf(handler http.Handler) visitor {
	return func(key string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("User", key)
		handler.ServeHTTP(w, r)
		return w
	}
}

func (v visitor) passesOfTen(key string) (n int) {
	for range 10 {
		if v(key).Code == http.StatusOK {
			n++
		}
	}
	return n
}

func TestMiddlewareLimitsEachKey(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	visit := fiveADay(c, client.Fail)
	long := strings.Repeat("ü/", 900)
	for key, want := range map[string]int{"a": 5, long + "1": 5, long + "2": 5, "a\nb": 5, "\xff": 5, "..": 5, "": 10} {
		if got := visit.passesOfTen(key); got != want {
			t.Errorf("%.20q: %d requests passed, want %d", key, got, want)
		}
	}
	if got := visit("b").Header().Get("RateLimit"); !strings.HasPrefix(got, `"default";r=4;t=69120`) {
		t.Errorf("RateLimit is %s, want 4 remaining, and the time in which they refill", got)
	}
	if w := visit("a"); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") == "" {
		t.Errorf("got %d with %v, want 429 with Retry-After", w.Code, w.Header())
	}
}

func TestTwoMiddlewaresCountApart(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	for _, perDay := range []int64{8, 5} {
		limit := &client.InlinePolicy{Capacity: perDay, RefillRate: ratelimit.Whole(perDay), IntervalSeconds: ratelimit.Whole(86400)}
		passed := int64(0)
		count := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { passed++ })
		handler := client.Middleware(c, client.MiddlewareOptions{Limit: limit, Timeout: time.Minute})(count)
		for range 10 {
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		}
		if passed != perDay {
			t.Errorf("%d requests passed, want %d", passed, perDay)
		}
	}
	list, err := c.Agents.List(t.Context(), client.ListOptions{})
	if err != nil || len(list.Agents) != 1 || list.Agents[0].Agent != "http:192.0.2.1" {
		t.Errorf("the node has %+v, want one agent for both limits: %v", list.Agents, err)
	}
}

func TestMiddlewareAsksToForgetItsKeys(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	limit := client.Middleware(c, client.MiddlewareOptions{ForgetIdle: true, Timeout: time.Minute})
	limit(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
	list, err := c.Agents.List(t.Context(), client.ListOptions{})
	if err != nil || len(list.Agents) != 1 || list.Agents[0].Agent != "forget-idle:http:192.0.2.1" {
		t.Errorf("the node has %+v: %v", list.Agents, err)
	}
}

func TestMiddlewareWithoutANode(t *testing.T) {
	t.Parallel()
	c, stop := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, `{"name":"exact","match":"exact","capacity":100,"refill_rate":1,"interval_seconds":3600,"mode":"strict","inline":"policy"}`)
	informed := fiveADay(c, client.Allow)
	if got := informed.passesOfTen("exact"); got != 10 {
		t.Fatalf("%d requests passed under the stored policy, want 10", got)
	}
	stop()
	if got := informed.passesOfTen("exact"); got != 0 {
		t.Errorf("%d requests passed under a strict limit, want none", got)
	}
	for mode, want := range map[client.Unavailable]int{client.DecideLocally: 2, client.Deny: 0, client.Allow: 10} {
		if got := fiveADay(c, mode).passesOfTen("a"); got != want {
			t.Errorf("mode %d: %d requests passed, want %d", mode, got, want)
		}
	}
	if got := fiveADay(c, client.Fail)("a").Code; got != http.StatusServiceUnavailable {
		t.Errorf("Fail answers %d, want 503", got)
	}
}

func TestAnOutageIsCalledAnOutage(t *testing.T) {
	t.Parallel()
	c, stop := realNode(t, t.TempDir(), "127.0.0.1:0")
	stop()
	for _, test := range []struct {
		options        client.MiddlewareOptions
		passes, status int
	}{
		{client.MiddlewareOptions{}, 0, http.StatusServiceUnavailable},
		{client.MiddlewareOptions{OnUnavailable: client.Deny, UnknownCallsPerMinute: 1}, 0, http.StatusTooManyRequests},
		{client.MiddlewareOptions{UnknownCallsPerMinute: 1}, 1, http.StatusTooManyRequests},
	} {
		test.options.Key = userOf
		visit := visitorOf(client.Middleware(c, test.options)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
		passes := visit.passesOfTen("new")
		w := visit("new")
		isTrue := strings.Contains(w.Body.String(), "limiter is unavailable") && !strings.Contains(w.Body.String(), "xceeded")
		if passes != test.passes || w.Code != test.status || !isTrue || w.Header().Get("Retry-After") == "" {
			t.Errorf("%+v: %d requests passed, and the next got %d %s", test, passes, w.Code, w.Body)
		}
	}
}

func TestARequestTakesOneSlotAndCountsOnce(t *testing.T) {
	t.Parallel()
	c, stop := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, planOfThreeLimits)
	limited := client.Middleware(c, client.MiddlewareOptions{Key: func(*http.Request) string { return "c" }, Reserve: true, Timeout: time.Minute})
	expect := func(status int, work func(context.Context)) {
		t.Helper()
		w := httptest.NewRecorder()
		handler := limited(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { work(r.Context()) }))
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if w.Code != status {
			t.Fatalf("got %d, want %d: %s", w.Code, status, w.Body)
		}
	}
	var last context.Context
	metered := func(ctx context.Context) {
		last = ctx
		d, err := c.Holds.Create(ctx, "c", client.HoldRequest{Tokens: new(int64(90))})
		if err != nil || !d.Allowed {
			t.Fatal(d, err)
		}
		if _, err := c.Holds.Settle(ctx, d.ID, 50); err != nil {
			t.Fatal(err)
		}
	}
	parallel := func(context.Context) { expect(http.StatusTooManyRequests, func(context.Context) {}) }
	expect(http.StatusOK, parallel)
	expect(http.StatusOK, metered)
	metered(last) // Its request has ended, so it counts.
	agent, err := c.Agents.Get(t.Context(), "c")
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"97", "899", "1"} {
		if l := agent.Limits[i]; l.Remaining.String() != want {
			t.Errorf("%s has %v left, want %s", l.Name, l.Remaining, want)
		}
	}
	stop()
	expect(http.StatusOK, parallel)
	expect(http.StatusOK, parallel)
}

func TestMiddlewareLimitsEachSession(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, `{"name":"team","match":"team:*","limits":[
		{"name":"user","scope":"session","unit":"requests","capacity":2,"refill_rate":1,"interval_seconds":86400}]}`)
	for agent, reserve := range map[string]bool{"team:plain": false, "team:reserving": true} {
		var seen string
		visit := visitorOf(client.Middleware(c, client.MiddlewareOptions{
			Key:     func(*http.Request) string { return agent },
			Session: userOf, Reserve: reserve, Timeout: time.Minute,
		})(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen = client.RequestSession(r.Context()) })))
		for user, want := range map[string]string{"u1": "u1", "u2": "u2", strings.Repeat("x", 65): "9537c5fd"} {
			if got := visit.passesOfTen(user); got != 2 || !strings.HasPrefix(seen, want) {
				t.Errorf("%s: %d requests passed in the session %q, want 2 in %q", agent, got, seen, want)
			}
		}
	}
}
