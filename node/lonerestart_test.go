package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/virtual"
)

// loneGateway is the only node of some agents. Its model takes the seconds in the header X-Seconds.
type loneGateway struct {
	t        *testing.T
	options  Options
	answered atomic.Int64
}

func newLoneGateway(t *testing.T, drain time.Duration) *loneGateway {
	g := &loneGateway{t: t, options: peered(t, "a")}
	model := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		seconds, _ := strconv.Atoi(r.Header.Get("X-Seconds"))
		task.Sleep(r.Context(), time.Duration(seconds)*time.Second)
		if r.Context().Err() == nil {
			g.answered.Add(1)
			answerAsModel(w, r)
		}
	}))
	t.Cleanup(model.Close)
	g.options.DrainTimeout, g.options.DefaultPolicy = DefaultDrainTimeout, coveringPolicy
	g.options.Gateways.Sidecar = SidecarGateway{Addr: reserved(t, "127.0.0.1:0"), DrainTimeout: drain, SelfService: true}
	g.options.Gateways.Sidecar.Models = []string{"openai=" + model.URL}
	return g
}

func (g *loneGateway) start() *Node {
	n := openReady(g.t, g.options)
	edgeCaller{t: g.t}.send(n.HTTPAddr(), `PUT /v1/policies/bot {"capacity":1000000000,"window":{"unit":"month"}}`)
	return n
}

// attempt makes a call once. It returns the Retry-After of a refusal.
func (g *loneGateway) attempt(seconds, promptBytes int) (retryAfter time.Duration, err error) {
	url := "http://" + g.options.Gateways.Sidecar.Addr + "/openai/v1/chat/completions"
	body := fmt.Sprintf(`{"model":"m","max_tokens":1,"messages":[{"role":"user","content":%q}]}`, strings.Repeat("x", promptBytes))
	r, err := http.NewRequestWithContext(g.t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	r.Header.Set("X-Clawd-Agent", "bot")
	r.Header.Set("X-Seconds", strconv.Itoa(seconds))
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		wait, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
		return time.Duration(wait) * time.Second, fmt.Errorf("status %d: %s", resp.StatusCode, text)
	}
	return 0, err
}

// call acts as the clients of OpenAI and Anthropic do by default, with their shortest pauses.
func (g *loneGateway) call(seconds, promptBytes int) error {
	retryAfter, err := g.attempt(seconds, promptBytes)
	for _, pause := range []time.Duration{375 * time.Millisecond, 750 * time.Millisecond} {
		if err == nil {
			break
		}
		if retryAfter > 0 && retryAfter <= time.Minute {
			pause = retryAfter
		}
		task.Sleep(g.t.Context(), pause)
		retryAfter, err = g.attempt(seconds, promptBytes)
	}
	return err
}

// callAfter makes one call in the background.
func (g *loneGateway) callAfter(calls *sync.WaitGroup, delay time.Duration, seconds, promptBytes int) {
	calls.Go(func() {
		task.Sleep(g.t.Context(), delay)
		if err := g.call(seconds, promptBytes); err != nil {
			g.t.Errorf("the call after %v fails: %v", delay, err)
		}
	})
}

func TestRunsSurviveARestartOfALoneNode(t *testing.T) {
	const s, gateway = time.Second, 10 * time.Minute
	for name, c := range map[string]struct {
		drain time.Duration
		// One call still needs early seconds at the signal. Another begins a second later, and takes late seconds.
		early, late int
		stopsAfter  time.Duration
	}{
		"only short calls":                     {gateway, 0, 0, 0},
		"a long call at the signal":            {gateway, 40, 0, 40 * s},
		"a long call after the signal":         {gateway, 10, 200, 201 * s},
		"a call beyond half of the drain time": {gateway, 420, 0, 420 * s},
		"no drain timeout of the sidecar":      {0, 4, 0, 4 * s},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				g := newLoneGateway(t, c.drain)
				n := g.start()
				const closing = 3 * s // of a large store
				n.cleanups.steps = slices.Insert(n.cleanups.steps, 0, cleanup{"slow store", func(ctx context.Context) error {
					task.Sleep(ctx, closing)
					return nil
				}})
				var calls sync.WaitGroup
				g.callAfter(&calls, 0, c.early+1, 1)
				g.callAfter(&calls, 2*s, c.late, 1)
				// These calls begin at all moments of the restart. Some have more than a connection buffers.
				for at := c.stopsAfter; at < c.stopsAfter+closing+4*s; at += 170 * time.Millisecond {
					g.callAfter(&calls, at, 1, 1)
				}
				g.callAfter(&calls, c.stopsAfter+3*s, 0, 2<<20)
				for at := time.Duration(0); at < c.stopsAfter; at += 7 * s {
					g.callAfter(&calls, at, 0, 1)
				}

				task.Sleep(t.Context(), s)
				began := time.Now()
				closeNode(t, n)
				if took := time.Since(began) - closing; took < c.stopsAfter || took > c.stopsAfter+2*s {
					t.Errorf("the stop takes %v, want %v", took, c.stopsAfter)
				}
				task.Sleep(t.Context(), s) // until the next process listens
				n = g.start()
				calls.Wait()

				var statement wire.Statement
				if err := json.Unmarshal([]byte(edgeCaller{t: t}.want(http.StatusOK, n, "GET /v1/agents/bot/usage")), &statement); err != nil {
					t.Fatal(err)
				}
				if billed := statement.Items[0].Requests; int64(billed) != g.answered.Load() {
					t.Errorf("the model has answered %d calls, and %d are billed", g.answered.Load(), billed)
				}
			})
		})
	}
}

func TestALoneNodeServesNormallyWhileACallFromBeforeTheSignalIsOpen(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newLoneGateway(t, 10*time.Minute)
		n := g.start()
		var background sync.WaitGroup
		defer background.Wait()
		g.callAfter(&background, 0, 30, 1)
		task.Sleep(t.Context(), time.Second)
		background.Go(func() { _ = n.Close(context.Background()) })
		task.Sleep(t.Context(), 20*time.Second)

		edgeCaller{t: t}.want(http.StatusOK, n, "GET /readyz")
		began := time.Now()
		if _, err := g.attempt(0, 1); err != nil || time.Since(began) > time.Second {
			t.Errorf("a call takes %v: %v", time.Since(began), err)
		}
	})
}

func TestALoneNodeCutsOffAnEndlessCallInTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newLoneGateway(t, 20*time.Second)
		n := g.start()
		var calls sync.WaitGroup
		defer calls.Wait()
		calls.Go(func() { _, _ = g.attempt(3600, 1) })
		calls.Go(func() {
			task.Sleep(t.Context(), 15*time.Second)
			if retryAfter, err := g.attempt(0, 1); retryAfter != 5*time.Second {
				t.Errorf("the held call is to be repeated after %v: %v", retryAfter, err)
			}
		})
		task.Sleep(t.Context(), time.Second)
		began := time.Now()
		closeNode(t, n)
		if took := time.Since(began); took < 25*time.Second || took > 30*time.Second {
			t.Errorf("the stop takes %v", took)
		}
	})
}
