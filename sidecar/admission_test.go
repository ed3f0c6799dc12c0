package sidecar_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
)

// raw sends bytes to the sidecar, closes its half of the connection, and returns the status; 0 = none.
func (w *world) raw(request string) int {
	c := must(net.Dial("tcp", strings.TrimPrefix(w.url, "http://")))
	defer c.Close()
	_, _ = io.WriteString(c, request) // the sidecar may have answered already
	_ = c.(*net.TCPConn).CloseWrite()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	return resp.StatusCode
}

func TestInvalidRequestsReachNoModel(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		for rest, want := range map[string]int{
			"Content-Length: 100\r\n\r\n{":                      400,
			"Content-Length: 40000000\r\n\r\n":                  413,
			"Transfer-Encoding: chunked\r\n\r\nzz\r\n":          400,
			"Content-Encoding: gzip\r\n\r\n":                    415,
			"X-Clawd-Agent: ..\r\n\r\n":                         400,
			"X-Clawd-Agent: a\r\nX-Clawd-Agent: b\r\n\r\n":      400,
			"Connection: upgrade\r\nUpgrade: websocket\r\n\r\n": 400,
			"Origin: https://page.example\r\n\r\n":              403,
			"X-Forwarded-For: 203.0.113.9\r\n\r\n":              401,
			"A: " + strings.Repeat("a", 40_000) + "\r\n\r\n":    431,
		} {
			if got := w.raw("POST " + completions + " HTTP/1.1\r\nHost: localhost\r\n" + rest); got != want {
				t.Errorf("%.50q: got %d, want %d", rest, got, want)
			}
		}
		w.call(http.StatusForbidden, "a", chat, "Host", "page.example")
		if n := w.calls.Load(); n != 0 {
			t.Errorf("%d calls reached the model", n)
		}
		w.call(http.StatusOK, "a", chat, "Connection", "Upgrade", "Upgrade", "h2c")
	})
}

// tenantKey creates the tenant acme and returns a key of it with the name bot.
func (w *world) tenantKey(role string, q client.Quota) client.APIKey {
	must(w.cl.Tenants.Put(w.t.Context(), "acme", q))
	return must(w.cl.Keys.Create(w.t.Context(), client.NewAPIKey{Role: role, Tenant: "acme", Name: "bot"}))
}

func TestTheKeyNamesTenantAndAgent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, keys: true, tls: true})
	key, reader := w.tenantKey("consumer", client.Quota{}), w.tenantKey("read-only", client.Quota{})
	w.call(http.StatusUnauthorized, "", chat)
	w.call(http.StatusForbidden, "", chat, "X-Clawd-Key", reader.Key)
	w.call(http.StatusUnauthorized, "", chat, "X-Clawd-Key", key.Key, "X-Api-Key", reader.Key)
	if resp, _ := w.do(http.MethodGet, "/openai/v1/models", "", ""); resp.StatusCode != http.StatusUnauthorized || w.calls.Load() != 0 {
		t.Errorf("a free request without a key: got %d, and %d calls of the model", resp.StatusCode, w.calls.Load())
	}
	for _, c := range []struct{ name, value, forwarded string }{
		{"X-Clawd-Key", key.Key, ""},
		{"Authorization", "Bearer " + key.Key + ":sk-1", "Bearer sk-1"},
		{"Authorization", "Bearer " + key.Key, ""},
		{"X-Api-Key", key.Key + ":sk-1", "sk-1"},
	} {
		w.call(http.StatusOK, "", chat, c.name, c.value)
		if h := w.last.Load().Header; h.Get(c.name) != c.forwarded || strings.Contains(fmt.Sprint(h), "ock_") {
			t.Errorf("the provider got %v", h)
		}
	}
	w.call(http.StatusOK, "other", chat, "X-Clawd-Key", key.Key)
	w.check(w.cl.Keys.Revoke(t.Context(), key.ID))
	w.call(http.StatusUnauthorized, "", chat, "X-Clawd-Key", key.Key)
	w.charged("bot", 0)
	w.cl = w.client(w.cl.BaseURL(), reader.Key)
	w.charged("bot", 4*used)
	w.charged("other", used)
}

func TestAFixedAgentCannotBeChosen(t *testing.T) {
	inBoth(t, setup{fixedAgent: true}, func(_ *testing.T, w *world) {
		w.call(http.StatusForbidden, "other", chat)
		w.call(http.StatusOK, "", chat)
		w.charged("default", used)
	})
}

func TestQuotasOfTheTenantApply(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, keys: true})
	key := w.tenantKey("consumer", client.Quota{Holds: 1}).Key
	must(w.client(w.cl.BaseURL(), key).Holds.Create(t.Context(), "a", client.HoldRequest{Tokens: new(int64(1))}))
	if text := w.call(http.StatusTooManyRequests, "", chat, "X-Clawd-Key", key); !strings.Contains(text, "quota of holds") {
		t.Errorf("got %s", text)
	}
	must(w.cl.Tenants.Put(t.Context(), "acme", client.Quota{RequestsPerSecond: 5}))
	if !eventually(func() bool {
		resp, text := w.do(http.MethodGet, "/openai/v1/models", "", "", "X-Clawd-Key", key)
		return strings.Contains(text, "requests_per_second") && resp.Header.Get("Retry-After") != ""
	}) {
		t.Error("the rate of the tenant is not limited")
	}
}

func TestPromptsTakeBoundedMemoryUntilTheyAreSent(t *testing.T) {
	t.Parallel()
	const share = 8 << 20
	w := newWorld(t, setup{inNode: true, maxHeld: 2 * share})
	image := func(size int) string { return `"input":"data:` + strings.Repeat("A", size) + `",` }
	for range 2 { // together, they exceed the share
		w.openStream(image(share*5/8), nil)
	}
	head := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", completions, 2*share)
	if status := w.raw(head + image(share/2)); status != http.StatusServiceUnavailable {
		t.Errorf("a prompt beyond the share: got %d", status)
	}
	w.openStream(image(share*5/8), nil)
}

func TestANodeValidatesItsSidecar(t *testing.T) {
	for want, addr := range map[string]string{"no upstream": anyPort, "beyond loopback": ":0"} {
		o := node.Options{DataDir: t.TempDir(), Gateways: node.Gateways{Sidecar: node.SidecarGateway{Addr: addr}}}
		if err := o.WithDefaults().Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
