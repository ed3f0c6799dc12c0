//go:build unix

package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// The test runs itself as the caller, which the server freezes for longer than its timeout.
func TestAPauseOfTheProcessIsNoFailureOfTheNode(t *testing.T) {
	t.Parallel()
	const timeout = 4 * time.Second
	if url := os.Getenv("FREEZING_NODE"); url != "" {
		c, err := New(url, Options{Timeout: timeout})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Agents.Consume(t.Context(), "bot", 1)
		if err := errors.Join(err, c.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		return
	}
	callers := make(chan *os.Process, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		caller := <-callers
		stopped := caller.Signal(syscall.SIGSTOP)
		sleep(t.Context(), timeout)
		if err := errors.Join(stopped, caller.Signal(syscall.SIGCONT)); err != nil {
			t.Error(err)
		}
		sleep(t.Context(), timeout/40) // The overdue timer rings first.
		fmt.Fprint(w, `{"allowed":true}`)
	}))
	defer server.Close()
	caller := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
	caller.Env = append(os.Environ(), "FREEZING_NODE="+server.URL)
	caller.Stdout = t.Output()
	if err := caller.Start(); err != nil {
		t.Fatal(err)
	}
	callers <- caller.Process
	if err := caller.Wait(); err != nil {
		t.Errorf("the caller has failed: %v", err)
	}
}
