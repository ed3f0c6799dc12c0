package main

import (
	"context"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
)

func TestThePoolAndTheStatusWarnOfRequestsWithoutALimit(t *testing.T) {
	n, err := node.Open(t.Context(), node.Options{DataDir: t.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(context.Background())
	<-n.Ready()
	cl, err := client.New(n.HTTPAddr(), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close(context.Background())
	clawd := func(command string) string {
		t.Helper()
		var out strings.Builder
		if code := run(append(strings.Fields(command), "--addr", n.HTTPAddr()), strings.NewReader(""), &out, &out); code != 0 {
			t.Fatalf("clawd %s exits with %d: %s", command, code, &out)
		}
		return out.String()
	}
	const remedy = "pool set shop --upstream api --capacity auto"
	expectWarning := func(want bool) {
		t.Helper()
		for _, command := range []string{"pool get shop", "status"} {
			if out := clawd(command); strings.Contains(out, "limits none of them: run clawd "+remedy) != want {
				t.Errorf("want a warning: %v; clawd %s prints:\n%s", want, command, out)
			}
		}
	}

	clawd("pool set shop --upstream api")
	expectWarning(false)
	if _, err := cl.Pools.Turn(t.Context(), "customer", &wire.Turn{ID: "1", State: wire.TurnWaiting, Upstream: "api"}); err != nil {
		t.Fatal(err)
	}
	expectWarning(true)
	clawd(remedy)
	expectWarning(false)
}
