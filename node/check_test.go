package node

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

func TestGatewaysCheckBeforeTheyForward(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.Gateways.Check = "127.0.0.1:0"
		n := open(t, o)
		waitReady(t, n)
		if status, _ := call[wire.Policy](t, "PUT", n.HTTPAddr(), "/v1/policies/user", wire.Policy{Capacity: 5, RefillRate: 1e6, IntervalSeconds: 3600e6, Match: "user*"}); status != http.StatusCreated {
			t.Fatal(status)
		}
		check := "http://" + n.Gateways().Check
		for _, c := range []struct {
			method, path string
			want         int
			fields       []string
		}{
			{"GET", "/", 200, []string{"X-Clawd-Agent", "user1"}},
			{"POST", "/any/path?q=1&q=2", 200, []string{"X-Clawd-Agent", "user1", "X-Clawd-Tokens", "3"}},
			{"HEAD", "/livez", 200, []string{"X-Clawd-Agent", "user1"}},
			{"DELETE", "/", 429, []string{"X-Clawd-Agent", "user1"}},
			{"GET", "/?deny_status=403", 403, []string{"X-Clawd-Agent", "user1"}},
			{"GET", "/?deny_status=200", 429, []string{"X-Clawd-Agent", "user1"}},
			{"GET", "/", 429, []string{"X-Clawd-Agent", "user2", "X-Clawd-Tokens", "6"}}, // more than it can ever have
			{"GET", "/", 400, nil},
			{"GET", "/?agent=user2", 400, nil},
			{"GET", "/", 400, []string{"X-Clawd-Agent", ".."}},
			{"GET", "/", 400, []string{"X-Clawd-Agent", "user2", "X-Clawd-Tokens", "0"}},
			{"GET", "/", 400, []string{"X-Clawd-Agent", "user2", "X-Clawd-Tokens", "1&deny_status=200"}},
			{"GET", "/", 401, []string{"X-Clawd-Agent", "user2", "X-Forwarded-For", "203.0.113.9"}}, // without keys, only for this machine
		} {
			if got := statusFor(t, c.method, check+c.path, "", "", c.fields...); got != c.want {
				t.Errorf("%s %s with %v: %d, want %d", c.method, c.path, c.fields, got, c.want)
			}
		}

		key := firstKey(t, n).Key
		for _, c := range []struct {
			want     int
			password string
		}{{200, key}, {401, "wrong"}, {401, ""}} {
			req, err := http.NewRequestWithContext(t.Context(), "GET", check, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header["X-Clawd-Agent"] = []string{"user3"}
			req.SetBasicAuth("", c.password)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != c.want {
				t.Errorf("with the password %.4q: %d, want %d", c.password, resp.StatusCode, c.want)
			}
			if c.want == 200 && resp.Header.Get("RateLimit") == "" {
				t.Errorf("no RateLimit field in %v", resp.Header)
			}
			req.Header["X-Clawd-Agent"] = []string{"user3", "user4"} // one of them is the client's
			if resp, err = http.DefaultClient.Do(req); err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				t.Error("two agents are accepted")
			}
		}
	})
}
