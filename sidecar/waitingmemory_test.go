package sidecar_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

// The tenant has 8 MiB for bodies, and each call has 1 MB.
func TestWaitingCallsLeaveMemoryForOtherCalls(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, maxHeld: 16 << 20})
	must(w.cl.Policies.Put(t.Context(), client.Policy{
		Name: "all", Match: "*", Capacity: 1e8, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1),
	}))
	must(w.cl.Pools.Put(t.Context(), client.Pool{Name: "p", Upstream: "openai", Models: "gpt-4o", MaxCalls: 1}))
	finish := make(chan struct{})
	w.openStream("", finish)
	w.other.Store(nil)

	large := strings.Replace(chat, "Hello", strings.Repeat("word ", 200_000), 1)
	statuses := make(chan int, 6)
	waiting := 0
	enqueue := func(agent string) {
		go func() {
			resp, err := w.http.Do(w.request(http.MethodPost, completions, agent, large))
			if err != nil {
				statuses <- 0
				return
			}
			defer resp.Body.Close()
			_, _ = io.Copy(io.Discard, resp.Body)
			statuses <- resp.StatusCode
		}()
		eventually(func() bool {
			return len(statuses) > 0 || must(w.cl.Pools.Get(t.Context(), "p", 0)).Queue.Waiting > waiting
		})
	}
	for ; waiting < 4; waiting++ {
		enqueue("batch")
	}
	enqueue("batch")
	if !eventually(func() bool { return len(statuses) > 0 }) || <-statuses != http.StatusTooManyRequests {
		t.Fatal("the fifth call of the batch got no 429")
	}
	enqueue("chat")
	w.call(http.StatusOK, "other", strings.Replace(large, "gpt-4o", "gpt-4.1", 1))
	close(finish)
	for range waiting + 1 {
		if status := <-statuses; status != http.StatusOK {
			t.Errorf("a waiting call got %d", status)
		}
	}
}
