//go:build upgrade

package upgrade

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

func TestTheLastReleaseCountsTheCallsThatThisClientReportsAfterAnOutage(t *testing.T) {
	before, _ := binaries(t, lastRelease(t))
	f, ctx := cluster.New(before, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	n, err := f.Add("old")
	must(t, err)
	must(t, f.StartAll(ctx))
	must(t, failure(n.Client.Policies.Put(ctx, fromJSON[client.Policy](t, `{"name":"c","capacity":100,"refill_rate":1,"interval_seconds":86400}`))))
	caller, err := client.New("http://"+n.HTTP, client.Options{})
	must(t, err)
	limit := client.Middleware(caller, client.MiddlewareOptions{Key: func(*http.Request) string { return "c" }})
	handler := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	call := func() {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		if w.Code != http.StatusOK {
			t.Fatalf("a call has the status %d", w.Code)
		}
	}

	call()
	must(t, n.Stop())
	for range 5 {
		call()
	}
	must(t, n.Start(ctx))
	must(t, caller.Close(ctx)) // No later call has told the middleware that the node is back.
	if agent, err := n.Client.Agents.Get(ctx, "c"); err != nil || agent.Level != 94 {
		t.Errorf("after 6 calls, the agent is %+v, %v", agent, err)
	}
}
