package node

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

// A client that disconnects leaves the queue, and a node that stops does not wait for the calls in it.
func TestWaitingEndsWithTheClientAndTheNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, err := Open(t.Context(), peered(t, "a"))
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, n)
		if got := statusFor(t, "POST", "http://"+n.HTTPAddr()+"/v1/agents/a/consume?tokens=1000", "", ""); got != http.StatusOK {
			t.Fatal(got)
		}
		wait := func() net.Conn { // 10 tokens take 36 s
			c, err := dialTCP(n.HTTPAddr())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := fmt.Fprintf(c, "POST /v1/agents/a/consume?tokens=10&wait_ms=60000 HTTP/1.1\r\nHost: %s\r\n\r\n", n.HTTPAddr()); err != nil {
				t.Fatal(err)
			}
			return c
		}
		waiting := func(want int) func() bool {
			return func() bool { now, _ := n.process.WaitingCalls(); return now == want }
		}
		gone := wait()
		eventually(t, "the call waits", waiting(1))
		_ = gone.Close()
		eventually(t, "the call has left", waiting(0))

		stays := wait()
		defer func() { _ = stays.Close() }()
		eventually(t, "the call waits", waiting(1))
		began := time.Now()
		if err := n.Close(context.Background()); err != nil {
			t.Error(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(stays), nil)
		if err != nil || resp.StatusCode != http.StatusTooManyRequests {
			t.Errorf("a call that waited when the node stopped: %v, %v", resp, err)
		}
		if took := time.Since(began); took > 35*time.Second {
			t.Errorf("the node waited for the call: %v", took)
		}
	})
}
