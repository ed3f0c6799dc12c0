package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommandsFindTheirDataAndSayWhich(t *testing.T) {
	state := t.TempDir()
	t.Setenv("XDG_STATE_HOME", state)
	t.Setenv("CLAWD_ADDR", "")
	if err := os.MkdirAll(filepath.Join(state, "clawd", "run"), 0o700); err != nil {
		t.Fatal(err)
	}
	const health = `{"status":"ok","checks":[{"name":"process","status":"ok"}]}`
	for _, test := range []struct {
		command, answer, says string
		usesRuns              bool
	}{
		{"agents stop", health, "add --addr run", false},
		{"budget list", `{"type":"about:blank","status":404,"request_id":"1"}`, "add --addr run", false},
		{"agents stop", "<html>", "using the data of clawd run", true},
		{"usage", `{"status":"ok"}`, "using the data of clawd run", true},
		{"healthcheck", "<html>", "", false},
		{"kv put", "<html>", "", false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, test.answer)
		}))
		var said strings.Builder
		c := newCLI(nil, io.Discard, &said)
		cmd, _, _ := c.root().Find(strings.Fields(test.command))
		cmd.SetContext(t.Context())
		c.addr = server.URL
		c.chooseSource(cmd)
		server.Close()
		if (c.addr == runAddr) != test.usesRuns || !strings.Contains(said.String(), test.says) {
			t.Errorf("%s beside %s uses %s, and says %q", test.command, test.answer, c.addr, &said)
		}
	}
}
