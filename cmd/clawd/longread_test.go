package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
)

func TestOnlyStatementsAndDryRunsWaitForAllBills(t *testing.T) {
	var isBrief atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Prefer") == wire.PreferBriefEffects {
			isBrief.Store(true)
		}
		http.NotFound(w, r)
	}))
	defer node.Close()
	type patience struct {
		timeout time.Duration
		isBrief bool
	}
	const setPrice = "price set m --input-per-million 1 --output-per-million 2"
	cases := map[string]patience{
		setPrice:                {client.DefaultTimeout, true},
		setPrice + " --dry-run": {longReadTimeout, false},
		"usage":                 {longReadTimeout, false},
		"usage --timeout 1m":    {time.Minute, false},
	}
	for line, want := range cases {
		c := newCLI(strings.NewReader(""), io.Discard, io.Discard)
		root := c.root()
		root.SetArgs(append(strings.Fields(line), "--addr", node.URL))
		_ = root.ExecuteContext(t.Context()) // the node knows no route
		if got := (patience{c.timeout, isBrief.Swap(false)}); got != want {
			t.Errorf("clawd %s has %+v, want %+v", line, got, want)
		}
	}
}

func TestEachLongReadIsACommand(t *testing.T) {
	root := newCLI(strings.NewReader(""), io.Discard, io.Discard).root()
	for _, path := range longReads {
		if cmd, _, err := root.Find(strings.Fields(path)[1:]); err != nil || cmd.CommandPath() != path {
			t.Errorf("%s is no command: %v", path, err)
		}
	}
}
