package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// statusFor makes a request with the given Host, or the address itself, and
// further fields.
func statusFor(t *testing.T, method, url, host, body string, fields ...string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Host = host
	for i := 0; i+1 < len(fields); i += 2 {
		req.Header.Set(fields[i], fields[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// A page whose domain name points at this machine (DNS rebinding) has Host and
// Origin alike. As long as no key exists, it gets nothing from any listener.
func TestForeignHostsGetNothingWithoutKeys(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.AdminAddr = "127.0.0.1:0"
		o.AllowedHosts = []string{"clawd.example.com"}
		n := open(t, o)
		waitReady(t, n)
		public, peer, admin := "http://"+n.HTTPAddr(), "http://"+n.PeerAddr(), "http://"+n.AdminAddr()
		for _, c := range []struct{ method, url, body string }{
			{"POST", public + "/v1/keys", `{"role":"admin"}`},
			{"GET", public + "/v1/kv", ""},
			{"GET", public + "/v1/whoami", ""},
			{"PUT", public + "/v1/kv/a", "x"},
			{"GET", admin + "/metrics", ""},
			{"GET", admin + "/debug/pprof/cmdline", ""},
			{"GET", peer + "/v1/snapshot", ""},
			{"GET", peer + "/v1/digest", ""},
		} {
			for _, host := range []string{"page.example", "page.example:8080", "203.0.113.9:8080"} {
				if got := statusFor(t, c.method, c.url, host, c.body, "Origin", "http://"+host, "Sec-Fetch-Site", "same-origin"); got != http.StatusForbidden {
					t.Errorf("%s %s at %s: %d", c.method, c.url, host, got)
				}
				if got := statusFor(t, c.method, c.url, host, c.body); got != http.StatusForbidden {
					t.Errorf("%s %s at %s without Origin: %d", c.method, c.url, host, got)
				}
			}
		}
		if !n.guard.Keyless() {
			t.Fatal("a key was created")
		}
		for _, host := range []string{"", "localhost:8080", "clawd.example.com", "clawd-1:8080"} {
			if got := statusFor(t, "GET", public+"/v1/kv", host, ""); got != http.StatusOK {
				t.Errorf("at %q: %d", host, got)
			}
		}
		if got := statusFor(t, "GET", public+"/livez", "page.example", ""); got != http.StatusOK {
			t.Errorf("a probe of a balancer: %d", got)
		}

		// With API keys, the host name does not matter.
		key := firstKey(t, n)
		if got := statusFor(t, "GET", public+"/v1/kv", "page.example", "", "Authorization", "Bearer "+key.Key); got != http.StatusOK {
			t.Errorf("with a key: %d", got)
		}
	})
}

// A proxy on the machine of the node connects from loopback, on behalf of any client.
func TestAProxyIsNotItsClient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := open(t, peered(t, "a"))
		o := peered(t, "b")
		o.Insecure = true
		insecure := open(t, o)
		waitReady(t, n, insecure)
		for _, field := range [][2]string{
			{"X-Forwarded-For", "203.0.113.9"},
			{"X-Forwarded-For", "127.0.0.1, 203.0.113.9"},
			{"X-Real-IP", "203.0.113.9"},
			{"Forwarded", `for="[2001:db8::1]:4711";proto=http`},
			{"Forwarded", "for=unknown"},
		} {
			for _, c := range []struct {
				n            *Node
				method, path string
				want         int
			}{
				{n, "POST", "/v1/keys", http.StatusUnauthorized},
				{n, "GET", "/v1/kv", http.StatusUnauthorized},
				{insecure, "POST", "/v1/keys", http.StatusForbidden},
				{insecure, "GET", "/v1/kv", http.StatusOK},
			} {
				if got := statusFor(t, c.method, "http://"+c.n.HTTPAddr()+c.path, "", `{"role":"admin"}`, field[0], field[1]); got != c.want {
					t.Errorf("%s %s with %v: %d, want %d", c.method, c.path, field, got, c.want)
				}
			}
		}
		if got := statusFor(t, "GET", "http://"+n.HTTPAddr()+"/v1/kv", "", "", "X-Forwarded-For", "127.0.0.1, ::1", "Forwarded", `for="[::1]:80";by=x, for=127.0.0.1`); got != http.StatusOK {
			t.Errorf("for a client on this machine: %d", got)
		}
		var who wire.Identity
		if _, who = call[wire.Identity](t, "GET", n.HTTPAddr(), "/v1/whoami", nil); who.Role != "admin" {
			t.Errorf("%+v", who)
		}
	})
}
