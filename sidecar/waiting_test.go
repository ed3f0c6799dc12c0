package sidecar_test

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/sidecar"
)

// limitSlots lets the agent a run one call at a time. The limit is strict, so a further call waits
// for longer than a test takes.
func (w *world) limitSlots() {
	slots := ratelimit.LimitSpec{Name: "slots", Unit: ratelimit.Concurrency, Capacity: ratelimit.WholeQuantity(1)}
	slots.Mode = ratelimit.ModeStrict
	must(w.cl.Policies.Put(w.t.Context(), client.Policy{Name: "a", Limits: []ratelimit.LimitSpec{slots}}))
}

// start makes a call of the agent "a" in the background. The channel gets its status, or 0 after an error.
func (w *world) start(ctx context.Context) <-chan int {
	status := make(chan int, 1)
	go func() {
		defer close(status)
		if resp, err := w.http.Do(w.request(http.MethodPost, completions, "a", chat).WithContext(ctx)); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			status <- resp.StatusCode
		}
	}()
	return status
}

// nodeCounts is counted for the metrics of the node, with either kind of sidecar.
func (w *world) nodeCounts(lines ...string) {
	w.t.Helper()
	own := w.metrics
	w.metrics = w.cl.BaseURL() + "/metrics"
	w.counted(lines...)
	w.metrics = own
}

const noDenials = `clawd_limiter_decisions_total{result="denied"} 0`

func TestCallsWaitAtTheNodeAndLeaveWithTheirPrograms(t *testing.T) {
	inBoth(t, setup{settings: patient}, func(t *testing.T, w *world) {
		w.limitSlots()
		finish := make(chan struct{})
		running := w.openStream("", finish)
		w.other.Store(nil)
		impatient, leave := context.WithCancel(t.Context())
		left := w.start(impatient)
		w.nodeCounts("clawd_limiter_waiting_calls 1")
		stays := w.start(t.Context())
		w.nodeCounts("clawd_limiter_waiting_calls 2")
		leave()
		<-left
		w.nodeCounts("clawd_limiter_waiting_calls 1")

		close(finish)
		must(io.ReadAll(running))
		if status := <-stays; status != http.StatusOK {
			t.Errorf("the call that has waited got %d", status)
		}
		w.charged("a", chatPrompt+4+used)
		w.nodeCounts(noDenials)
		if w.alone != nil {
			w.counted("clawd_sidecar_offline_decisions_total 0")
		}
	})
}

func TestACallThatWaitsForItsLimitTakesNoSlotOfItsPool(t *testing.T) {
	inBoth(t, setup{settings: patient}, func(t *testing.T, w *world) {
		w.limitSlots()
		must(w.cl.Pools.Put(t.Context(), client.Pool{Name: "p", Upstream: "openai", MaxCalls: 2}))
		finish := make(chan struct{})
		running := w.openStream("", finish)
		w.other.Store(nil)
		waits := w.start(t.Context())
		w.nodeCounts("clawd_limiter_waiting_calls 1")
		w.call(http.StatusOK, "other", chat)

		close(finish)
		must(io.ReadAll(running))
		if status := <-waits; status != http.StatusOK {
			t.Errorf("the call that has waited got %d", status)
		}
		w.nodeCounts(noDenials)
	})
}

func TestAStoppingSidecarAnswersTheCallsThatWait(t *testing.T) {
	inBoth(t, setup{settings: patient}, func(t *testing.T, w *world) {
		w.limitSlots()
		must(w.cl.Holds.Create(t.Context(), "a", client.HoldRequest{Tokens: new(int64(1))}))
		waits := w.start(t.Context())
		w.nodeCounts("clawd_limiter_waiting_calls 1")
		w.check(w.stopSidecar(time.Minute))
		if status := <-waits; status != http.StatusTooManyRequests {
			t.Errorf("the call that has waited got %d", status)
		}
	})
}

func patient(_ *world, s *sidecar.Settings) { s.MaxDelay = 10 * time.Minute }
