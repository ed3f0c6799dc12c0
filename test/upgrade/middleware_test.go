//go:build upgrade

package upgrade

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

func TestMiddlewaresCountApartBesideANodeWithoutNamesOfLimits(t *testing.T) {
	f, ctx := cluster.New(binaryOf(t, release{version: "0.9.0"}), t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	n, err := f.Add("a")
	must(t, err)
	must(t, f.StartAll(ctx))
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))

	day := ratelimit.Whole(86400)
	for _, o := range []client.MiddlewareOptions{
		{Limit: &client.InlinePolicy{Capacity: 8, RefillRate: ratelimit.Whole(8), IntervalSeconds: day}},
		{Limit: &client.InlinePolicy{Capacity: 3, IntervalSeconds: day, Algorithm: ratelimit.SlidingWindow}, Reserve: true},
	} {
		log.Reset()
		o.Timeout = time.Minute
		passed := int64(0)
		handler := client.Middleware(n.Client, o)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { passed++ }))
		for range 10 {
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		}
		want := o.Limit.Capacity
		agent, err := n.Client.Agents.Get(ctx, fmt.Sprintf("http:192.0.2.1#%d/%d/86400", want, want))
		must(t, err)
		if passed != want || int64(agent.Consumed) != want {
			t.Errorf("%d requests passed, and the agent has consumed %d; want %d", passed, agent.Consumed, want)
		}
		if strings.Count(log.String(), "release 0.9.0") != 1 {
			t.Errorf("want one warning, got %q", &log)
		}
	}
}
