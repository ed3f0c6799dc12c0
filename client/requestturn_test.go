package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/process"
)

// protected is a server behind the pool api. Each request runs until it gets a value from release.
type protected struct {
	t        *testing.T
	client   *client.Client
	url      string
	started  chan string
	release  chan struct{}
	statuses chan int // 0 = no response
}

func protect(t *testing.T, c *client.Client, pool client.Pool) *protected {
	t.Helper()
	pool.Name = "api"
	pool.Upstream = "api"
	pool.LendAll = true
	if _, err := c.Pools.Put(t.Context(), pool); err != nil {
		t.Fatal(err)
	}
	p := &protected{t: t, client: c, started: make(chan string, 100), release: make(chan struct{}), statuses: make(chan int, 100)}
	limit := client.Middleware(c, client.MiddlewareOptions{Key: userOf, Upstream: "api", Reserve: true, Timeout: time.Minute})
	server := httptest.NewServer(limit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if userOf(r) == "panics" {
			panic(http.ErrAbortHandler)
		}
		p.started <- userOf(r)
		<-p.release
	})))
	p.url = server.URL
	t.Cleanup(func() {
		close(p.release)
		server.Close()
		_ = c.Close(t.Context()) // The node may have stopped.
	})
	return p
}

// send starts requests, and returns a function that disconnects them.
func (p *protected) send(user string, n int) context.CancelFunc {
	ctx, cancel := context.WithCancel(p.t.Context())
	for range n {
		go func() {
			r, _ := http.NewRequestWithContext(ctx, http.MethodPost, p.url, nil)
			r.Header.Set("User", user)
			response, err := http.DefaultClient.Do(r)
			if err != nil {
				p.statuses <- 0
				return
			}
			_ = response.Body.Close()
			p.statuses <- response.StatusCode
		}()
	}
	return cancel
}

func (p *protected) expectStatus(want int) {
	p.t.Helper()
	if got := <-p.statuses; got != want {
		p.t.Fatalf("the status is %d, want %d", got, want)
	}
}

func (p *protected) expectQueue(running, waiting int) {
	p.t.Helper()
	eventually(p.t, "the queue has the expected calls", func() bool {
		s, err := p.client.Pools.Get(p.t.Context(), "api", 0)
		return err == nil && s.Queue.Running == running && s.Queue.Waiting == waiting
	})
}

// expectPass serves a request.
func (p *protected) expectPass(user string) {
	p.t.Helper()
	p.send(user, 1)
	select {
	case p.release <- struct{}{}:
		p.expectStatus(http.StatusOK)
	case status := <-p.statuses:
		p.t.Fatalf("the request of %s did not run: status %d", user, status)
	}
}

func TestAQuietCustomerPassesAFlood(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	p := protect(t, c, client.Pool{MaxCalls: 1})
	p.send("flood", 1+32+1)
	<-p.started
	p.expectStatus(http.StatusTooManyRequests)
	p.expectQueue(1, 32)
	p.send("quiet", 1)
	p.expectQueue(1, 33)
	p.release <- struct{}{}
	if next := <-p.started; next != "quiet" {
		t.Errorf("the next request is of %s, want the quiet customer", next)
	}
}

func TestABurstGetsAllFreeSlots(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	p := protect(t, c, client.Pool{MaxCalls: 60})
	p.send("page", 60)
	p.expectQueue(60, 0)
}

func TestARequestWithoutATurnCostsNothing(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, planOfThreeLimits)
	p := protect(t, c, client.Pool{MaxCalls: 1, MaxQueueDelayMS: new(int64(1))})
	p.expectPass("c")
	p.expectQueue(0, 0)
	p.send("other", 1)
	p.expectQueue(1, 0)
	p.send("c", 1)
	p.expectStatus(http.StatusTooManyRequests)
	agent, err := c.Agents.Get(t.Context(), "c")
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"99", "999", "1"} {
		if l := agent.Limits[i]; l.Remaining.String() != want {
			t.Errorf("%s has %v left, want %s", l.Name, l.Remaining, want)
		}
	}
}

// A turn that nobody ends is renewed for ever, so its expiry cannot pass this test.
func TestEveryOutcomeEndsItsTurn(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, `{"name":"once","match":"once","capacity":1,"refill_rate":1,"interval_seconds":86400}`)
	p := protect(t, c, client.Pool{MaxCalls: 1})
	disconnect := p.send("leaves", 2)
	<-p.started
	p.expectQueue(1, 1)
	disconnect()
	p.expectStatus(0)
	p.expectStatus(0)
	p.expectQueue(1, 0) // The handler still works.
	p.release <- struct{}{}
	p.send("panics", 1)
	p.expectStatus(0)
	p.expectPass("once")
	p.send("once", 1)
	p.expectStatus(http.StatusTooManyRequests)
	p.expectQueue(0, 0)
}

func TestTurnsOutlastTheirNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	addr, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	c, stop := realNode(t, dir, addr)
	p := protect(t, c, client.Pool{MaxCalls: 1})
	p.send("long", 1)
	<-p.started
	stop()
	_, stop = realNode(t, dir, addr)
	p.expectQueue(1, 0)
	p.send("long", 1)
	p.expectQueue(1, 1)
	stop()
	for range 2 {
		p.release <- struct{}{}
		p.expectStatus(http.StatusOK)
	}
	p.expectPass("long")
}

func TestRequestsPassWithoutAPool(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	p := protect(t, c, client.Pool{})
	if err := c.Pools.Delete(t.Context(), "api"); err != nil {
		t.Fatal(err)
	}
	p.expectPass("a")
}
