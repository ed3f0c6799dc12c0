package client_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/openclaw/clawd/client"
)

func TestFromEnvFindsTheNodeAndTheKey(t *testing.T) {
	sent := make(chan string, 1)
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { sent <- r.Header.Get("Authorization") }))
	defer node.Close()
	t.Setenv("CLAWD_ADDR", `"`+node.Listener.Addr().String()+`"`)
	t.Setenv("CLAWD_API_KEY", "ock_shell\n")
	keyOf := func(c *client.Client, err error) string {
		t.Helper()
		if err == nil {
			err = c.Health.Live(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return <-sent
	}
	got := []string{
		keyOf(client.FromEnv(client.Options{})),
		keyOf(client.FromEnv(client.Options{APIKey: "ock_own"})),
		keyOf(client.New(node.URL, client.Options{})),
	}
	if want := []string{"Bearer ock_shell", "Bearer ock_own", ""}; !slices.Equal(got, want) {
		t.Errorf("sent %q, want %q", got, want)
	}
}

func TestFromEnvDefaultsToThisMachine(t *testing.T) {
	for _, addr := range []string{"", "run"} {
		t.Setenv("CLAWD_ADDR", addr)
		c, err := client.FromEnv(client.Options{})
		if err != nil || !slices.Equal(c.Addresses(), []string{"http://127.0.0.1:8080"}) {
			t.Errorf("CLAWD_ADDR=%s: %v, %v", addr, c, err)
		}
	}
}
