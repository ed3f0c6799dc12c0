package listener

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"testing"
	"time"
)

// net/http alone waits 5 s. A machine that is busy may take as long, but not each
// time.
func TestStoppingDoesNotWaitForConnectionsWithoutARequest(t *testing.T) {
	t.Parallel()
	took := time.Hour
	for try := 0; took >= 5*time.Second; try++ {
		took = stopWithAConnection(t)
		if try == 9 {
			t.Fatalf("stopping took %v", took)
		}
	}
}

// stopWithAConnection reports how long it takes to stop a server that has a
// connection without a request.
func stopWithAConnection(t *testing.T) time.Duration {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := Serve(l, http.NotFoundHandler(), Options{
		Patience: Patience{}.WithDefaults(), MaxRequests: 100, Log: slog.New(slog.DiscardHandler), OnFailure: func(err error) { t.Error(err) },
	})
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	within(t, "the server has the connection", func() bool {
		found := false
		s.fresh.Range(func(any, any) bool { found = true; return false })
		return found
	})
	began := time.Now()
	if err := s.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	took := time.Since(began)
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the connection was not closed: %v", err)
	}
	return took
}

func TestStoppingLetsACallFinish(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	begun, end := make(chan struct{}), make(chan struct{})
	s := Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(begun)
		<-end
		_, _ = io.WriteString(w, "done")
	}), Options{
		Patience: Patience{}.WithDefaults(), MaxRequests: 100, Log: slog.New(slog.DiscardHandler), OnFailure: func(err error) { t.Error(err) },
	})
	answer := make(chan string, 1)
	go func() {
		resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + l.Addr().String())
		if err != nil {
			answer <- err.Error()
			return
		}
		defer func() { _ = resp.Body.Close() }()
		b, _ := io.ReadAll(resp.Body)
		answer <- string(b)
	}()
	<-begun
	stopped := make(chan error, 1)
	go func() { stopped <- s.Stop(t.Context()) }()
	within(t, "no new connection is taken", func() bool {
		c, err := net.Dial("tcp", l.Addr().String())
		if err == nil {
			_ = c.Close()
		}
		return err != nil
	})
	close(end)
	if got := <-answer; got != "done" {
		t.Errorf("a call under way was answered with %q", got)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// patience limits how long a test waits.
const patience = 2 * time.Minute

// within polls until ok is true.
func within(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", patience, what)
		}
		runtime.Gosched()
	}
}
