package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAKeyFileYieldsToAnotherKeyAndToANodeWithoutKeys(t *testing.T) {
	t.Setenv("ANTHROPIC_BASE_URL", "https://llm.test/anthropic")
	t.Setenv("ANTHROPIC_API_KEY", "ock_member")
	for _, k := range []struct{ identity, otherKey, want string }{
		{`{"status":401}`, "", "ock_member"},
		{`{"status":401}`, "ock_admin", "ock_admin"},
		{`{"rights":["read"]}`, "", ""},
	} {
		t.Setenv("OPENCLAW_API_KEY", k.otherKey)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, k.identity) }))
		c := &cli{addr: node.URL, stderr: io.Discard}
		c.chooseGateway(t.Context())
		node.Close()
		if key, _ := c.key(); key != k.want || (c.addr == "https://llm.test") != (key == "ock_member") {
			t.Errorf("%+v: %s gets %q", k, c.addr, key)
		}
	}
}
