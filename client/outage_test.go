package client

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
)

// network answers the requests of a client without sockets, so it works in a synctest bubble.
type network func(*http.Request) (*http.Response, error)

func (n network) RoundTrip(r *http.Request) (*http.Response, error) { return n(r) }

func (n network) client(t *testing.T, addresses string) *Client {
	t.Helper()
	c, err := New(addresses, Options{HTTPClient: &http.Client{Transport: n}, Timeout: 2 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

const grantUnderMoney = `{"id":"h","allowed":true,"limit":5,"remaining":5,"limits":[
	{"policy":"p","name":"money","scope":"agent","unit":"money","limit":"5","remaining":"5","would_allow":true}]}`

// servedOnce returns the status of a request behind a middleware that has served the agent "seen"
// before its only node went down.
func servedOnce(t *testing.T, o MiddlewareOptions) (status func(agent string) int, isDown *atomic.Bool) {
	t.Helper()
	isDown = new(atomic.Bool)
	c := network(func(r *http.Request) (*http.Response, error) {
		if isDown.Load() {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return reply(http.StatusOK, grantUnderMoney)(r)
	}).client(t, "http://a")
	t.Cleanup(func() { _ = c.Close(t.Context()) }) // The context has ended, so the debts are lost.
	o.Key = func(r *http.Request) string { return r.URL.Path[1:] }
	handler := Middleware(c, o)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	status = func(agent string) int {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/"+agent, nil))
		return w.Code
	}
	status("seen")
	isDown.Store(true)
	return status, isDown
}

func TestOnlyCallsThatNeedANodeWaitInAnOutage(t *testing.T) {
	for name, test := range map[string]struct {
		options MiddlewareOptions
		agent   string
		status  int
	}{
		"a reservation under money": {MiddlewareOptions{Reserve: true}, "seen", http.StatusServiceUnavailable},
		"an unseen agent":           {MiddlewareOptions{}, "new", http.StatusServiceUnavailable},
		"a plain call under money":  {MiddlewareOptions{}, "seen", http.StatusOK},
		"stated calls":              {MiddlewareOptions{UnknownCallsPerMinute: 5}, "new", http.StatusOK},
		"the mode Allow":            {MiddlewareOptions{Reserve: true, OnUnavailable: Allow}, "seen", http.StatusOK},
		"the mode Deny":             {MiddlewareOptions{OnUnavailable: Deny}, "seen", http.StatusTooManyRequests},
	} {
		synctest.Test(t, func(t *testing.T) {
			status, _ := servedOnce(t, test.options)
			for _, isFirst := range []bool{true, false} {
				began := time.Now()
				got := status(test.agent)
				mustWait := isFirst && test.status == http.StatusServiceUnavailable
				if took := time.Since(began); got != test.status || mustWait != (took >= fallback.RestartWait) {
					t.Errorf("%s: got %d after %v", name, got, took)
				}
			}
		})
	}
}

func TestPaidCallsOutlastARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		status, isDown := servedOnce(t, MiddlewareOptions{Reserve: true})
		time.AfterFunc(4*time.Second, func() { isDown.Store(false) })
		var calls sync.WaitGroup
		for range 10 {
			calls.Go(func() {
				if got := status("seen"); got != http.StatusOK {
					t.Errorf("got %d", got)
				}
			})
		}
		calls.Wait()
	})
}
