package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// keyed is the answer to a POST with an idempotency key.
type keyed struct {
	status   int
	replayed bool
	rate     string
	body     string
}

func keyedPost(t *testing.T, n *Node, key, path, body string) keyed {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.HTTPAddr()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", key)
	resp, err := testClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return keyed{resp.StatusCode, resp.Header.Get("Idempotent-Replayed") == "true", resp.Header.Get("RateLimit"), string(text)}
}

// Every route with idempotency keys repeats its first response at every node, and consumes nothing more.
func TestCallsWithAKeyTakeEffectOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		a, b := nodes[0], nodes[1]
		if !consume(t, a, "once-r", 9) {
			t.Fatal("denied")
		}
		for _, c := range []struct {
			name, agent, path, body string
			net                     uint64 // consumed less refunded
		}{
			{"consume", "once-a", "/v1/agents/once-a/consume", `{"tokens":5}`, 5},
			{"batch", "once-b", "/v1/consume", `{"checks":[{"agent":"once-b","tokens":3},{"agent":"once-b","tokens":4}]}`, 7},
			{"atomic", "once-c", "/v1/consume", `{"atomic":true,"checks":[{"agent":"once-c","tokens":3},{"agent":"once-c","tokens":4}]}`, 7},
			{"refund", "once-r", "/v1/agents/once-r/refund", `{"tokens":4}`, 5},
			{"usage", "once-d", "/v1/usage", `{"event_id":"e1","agent":"once-d","model":"m","input_tokens":1}`, 0},
		} {
			first := keyedPost(t, a, `"`+c.name+`"`, c.path, c.body)
			if first.status != http.StatusOK || first.replayed {
				t.Fatalf("%s: %+v", c.name, first)
			}
			first.replayed = true
			agree(t, nodes...)
			for _, n := range []*Node{a, b} {
				if again := keyedPost(t, n, c.name, c.path, c.body); again != first {
					t.Errorf("%s again at %s: %+v\nat first: %+v", c.name, n.Name(), again, first)
				}
				if other := keyedPost(t, n, c.name, c.path, c.body+" "); other.status != http.StatusUnprocessableEntity {
					t.Errorf("%s with another body: %+v", c.name, other)
				}
			}
			agree(t, nodes...)
			for _, n := range nodes {
				_, got := call[wire.Agent](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/"+c.agent, nil)
				if got.Consumed-got.Refunded != c.net {
					t.Errorf("%s: %s says that %d tokens are taken, want %d", c.name, n.Name(), got.Consumed-got.Refunded, c.net)
				}
			}
		}
	})
}

// Many retries reach three nodes that do not know of each other's claims yet. Each gets 200 or is asked to wait, and one
// charge remains.
func TestAReplayStormLeavesOneCharge(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		var wg sync.WaitGroup
		for i := range 90 {
			wg.Go(func() {
				got := keyedPost(t, nodes[i%3], fmt.Sprint("key-", i%10), "/v1/agents/storm/consume", `{"tokens":2}`)
				if got.status != http.StatusOK && got.status != http.StatusConflict {
					t.Errorf("%+v", got)
				}
			})
		}
		wg.Wait()
		agree(t, nodes...)
		for _, n := range nodes {
			_, got := call[wire.Agent](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/storm", nil)
			if got.Consumed-got.Refunded != 20 {
				t.Errorf("%s says that %d tokens are taken, want 20", n.Name(), got.Consumed-got.Refunded)
			}
		}
	})
}

// With a policy that saves a mark first, a call with a key waits for it like any other.
func TestKeysGoWithEveryDurability(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := open(t, peered(t, "a"))
		waitReady(t, n)
		for _, d := range []ratelimit.Durability{ratelimit.Async, ratelimit.Reserve, ratelimit.Sync} {
			putPolicy(t, n, d)
			body := `{"checks":[{"agent":"x","tokens":2},{"agent":"x","tokens":3}]}`
			first := keyedPost(t, n, fmt.Sprint("key-", d), "/v1/consume", body)
			if again := keyedPost(t, n, fmt.Sprint("key-", d), "/v1/consume", body); first.status != http.StatusOK || again.body != first.body {
				t.Errorf("%v: %+v, then %+v", d, first, again)
			}
		}
	})
}

// An idempotency key must be durable, so a node that cannot write rejects the call.
func TestAFullDiskTakesNoKeys(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.tuning.disk = storage.DiskLimits{Low: 2, Critical: 2, BallastBytes: -1} // no disk is free enough
		n := open(t, o)
		waitReady(t, n)
		if !consume(t, n, "x", 1) {
			t.Error("denied")
		}
		eventually(t, "the refused flush shows", func() bool { return n.health.IsDegraded(health.ReasonFlush) })
		got := keyedPost(t, n, "k", "/v1/agents/x/consume", "")
		var p wire.Problem
		if err := json.NewDecoder(bytes.NewReader([]byte(got.body))).Decode(&p); err != nil || got.status != http.StatusServiceUnavailable {
			t.Errorf("%+v, %v", got, err)
		}
		if got := consumed(t, n, "x"); got != 1 {
			t.Errorf("%d tokens are consumed", got)
		}
		n.store.SetFull(false) // for the last flush
	})
}
