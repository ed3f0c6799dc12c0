package node

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/test/virtual"
)

// capture is a server outside any cluster. It records what it receives.
type capture struct {
	*httptest.Server
	mu       sync.Mutex
	requests []string // method, path and body
}

func newCapture(t *testing.T, answer http.HandlerFunc) *capture {
	t.Helper()
	c := &capture{}
	c.Server = startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		c.mu.Lock()
		c.requests = append(c.requests, r.Method+" "+r.URL.Path+" "+string(body))
		c.mu.Unlock()
		answer(w, r)
	}))
	t.Cleanup(c.Close)
	return c
}

func (c *capture) addr() string { return c.Listener.Addr().String() }

func (c *capture) received() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]string(nil), c.requests...)
}

// strange are the options of a node that has the gossip key of others but not
// their peer secret.
func strange(t *testing.T, name string, join ...*Node) Options {
	t.Helper()
	o := peered(t, name, join...)
	o.GossipKey = bytes.Repeat([]byte{1}, 32)
	o.PeerSecret = bytes.Repeat([]byte{2}, 32)
	o.SyncWait = 200 * time.Millisecond
	return o
}

func secretive(t *testing.T, name string, join ...*Node) Options {
	t.Helper()
	o := strange(t, name, join...)
	o.PeerSecret = bytes.Repeat([]byte{3}, 32)
	return o
}

// A member that gossip lists gets no data before it has proved that it knows the peer secret, and its responses are not
// shown.
func TestNoDataForAnAddressThatGossipAdvertises(t *testing.T) {
	t.Parallel()
	const internal = "only the intranet sees this line"
	target := newCapture(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, internal, http.StatusForbidden) })
	for why, answer := range map[string]http.HandlerFunc{
		"ok":        func(http.ResponseWriter, *http.Request) {},
		"forbidden": func(w http.ResponseWriter, _ *http.Request) { http.Error(w, internal, http.StatusForbidden) },
		"redirects": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", target.URL+"/internal")
			w.WriteHeader(http.StatusTemporaryRedirect)
		},
		"hangs up": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		t.Run(why, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				a := open(t, secretive(t, "a"))
				waitReady(t, a)
				consume(t, a, "the launch code is 5678", 3)
				mock := newCapture(t, answer)
				o := strange(t, "b", a)
				o.AdvertisePeer = mock.addr()
				open(t, o)
				eventually(t, "the node has tried the address several times", func() bool { return len(mock.received()) >= 4 })
				consume(t, a, "the launch code is 5678", 3)
				eventually(t, "and goes on after more was consumed", func() bool { return len(mock.received()) >= 5 })
				for _, r := range mock.received() {
					if r != "GET "+peering.AddressPath+" " {
						t.Errorf("the address got %.200q", r)
					}
				}
				if got := target.received(); len(got) > 0 {
					t.Errorf("a redirect was followed: %q", got)
				}
				resp, err := http.Get("http://" + a.HTTPAddr() + "/readyz?verbose")
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = resp.Body.Close() }()
				if text, _ := io.ReadAll(resp.Body); strings.Contains(string(text), "intranet") {
					t.Errorf("callers without a key see the answers of other servers: %s", text)
				}
			})
		})
	}
}
