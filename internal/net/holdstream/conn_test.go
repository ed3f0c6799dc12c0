package holdstream

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/coder/websocket"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("os/signal.NotifyContext.func1")) // of the fuzzer
}

// listen returns the URL of a server, and the connections that it accepts.
func listen(t *testing.T, heartbeat, patience time.Duration) (string, <-chan *Conn) {
	t.Helper()
	accepted := make(chan *Conn, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := Accept(w, r, heartbeat, patience)
		if err != nil {
			t.Error(err)
			return
		}
		t.Cleanup(func() {
			c.Abort(errClosed)
			c.Close(errClosed)
		})
		accepted <- c
	}))
	t.Cleanup(server.Close)
	return server.URL, accepted
}

func connect(t *testing.T) (*Client, *Conn) {
	t.Helper()
	url, accepted := listen(t, time.Hour, time.Hour)
	c, err := Dial(t.Context(), url, nil, nil, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, <-accepted
}

// connectSilently returns a client that reads nothing.
func connectSilently(t *testing.T, heartbeat, patience time.Duration) (*websocket.Conn, *Conn) {
	t.Helper()
	url, accepted := listen(t, heartbeat, patience)
	socket, _, err := websocket.Dial(t.Context(), url, nil) //nolint:bodyclose // the socket is the body
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.CloseNow() })
	return socket, <-accepted
}

func TestAnswersFindTheirCallsInAnyOrder(t *testing.T) {
	client, node := connect(t)
	const calls = 500
	results := make(chan bool, calls)
	for i := range calls {
		client.Send(Call{Operation: Open, Name: "a"}, func(a Answer, err error) { results <- err == nil && a.Status == i })
	}
	var numbers []uint64
	for range calls {
		line, _ := node.Receive()
		c, err := ParseCall(line)
		if err != nil {
			t.Fatal(err)
		}
		numbers = append(numbers, c.Number)
	}
	for i := calls - 1; i >= 0; i-- {
		node.Answer(&Answer{Number: numbers[i], Status: i})
	}
	node.Close(errClosed) // writes the answers first
	for range calls {
		if !<-results {
			t.Fatal("a call got the answer of another one, or none")
		}
	}
}

func TestPendingCallsAreBoundedAndEndWithTheStream(t *testing.T) {
	client, node := connect(t)
	accepted, unanswered := 0, 0
	for range maxPending + 1 {
		if client.Send(Call{}, func(_ Answer, err error) {
			if errors.Is(err, ErrNoAnswer) {
				unanswered++
			}
		}) {
			accepted++
		}
	}
	node.Abort(errClosed)
	<-client.Done()
	if accepted != maxPending || unanswered != maxPending || client.Send(Call{}, nil) {
		t.Errorf("%d calls were accepted, and %d ended", accepted, unanswered)
	}
}

func TestACallThatTimesOutEndsTheStream(t *testing.T) {
	client, node := connect(t)
	if _, err := client.Do(Call{}, time.Millisecond); !errors.Is(err, ErrNoAnswer) || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	_, _ = node.Receive() // the call, if it was in time
	if _, err := node.Receive(); err == nil {
		t.Error("the stream is open")
	}
}

func TestATruncatedLineIsNotReceived(t *testing.T) {
	socket, node := connectSilently(t, time.Hour, time.Hour)
	if err := socket.Write(t.Context(), websocket.MessageText, []byte("whole\nhalf")); err != nil {
		t.Fatal(err)
	}
	if line, err := node.Receive(); string(line) != "whole" {
		t.Fatalf("got %q, %v", line, err)
	}
	_ = socket.CloseNow()
	if line, err := node.Receive(); err == nil {
		t.Errorf("got %q", line)
	}
}

func TestAClientThatReadsNothingIsDropped(t *testing.T) {
	_, node := connectSilently(t, time.Millisecond, 100*time.Millisecond)
	for node.Answer(&Answer{Body: make([]byte, keptBuffer)}) {
		node.Flush() // blocks when the buffers of the sockets are full
	}
}
