package listener

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener has connections in memory, whose deadlines follow virtual time.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, open := <-l; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l <- server
	return client, nil
}

// received returns how many bytes of a response reach a client that pauses before it reads the body.
func received(t *testing.T, isHTTP2 bool, pause time.Duration, h http.HandlerFunc) int64 {
	l := make(pipeListener)
	s := Serve(l, h, Options{
		Patience: Patience{}.WithDefaults(), MaxRequests: 1, PlainHTTP2: true, Log: slog.New(slog.DiscardHandler),
		OnFailure: func(err error) { t.Error(err) },
	})
	transport := &http.Transport{DialContext: l.dial, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!isHTTP2)
	transport.Protocols.SetUnencryptedHTTP2(isHTTP2)
	defer func() {
		transport.CloseIdleConnections()
		if err := s.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	resp, err := (&http.Client{Transport: transport}).Post("http://node/", "text/plain", strings.NewReader("question"))
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	<-time.After(pause)
	n, _ := io.Copy(io.Discard, resp.Body)
	return n
}

func TestTheDeadlineForSendingStartsWithTheFirstByte(t *testing.T) {
	const size = 8 << 20 // more than the buffers of a client
	for _, c := range []struct {
		name                       string
		computing, deadline, pause time.Duration
		arrives                    bool
	}{
		{name: "a slow handler", computing: 5 * time.Minute, arrives: true},
		{name: "a slow client", pause: time.Minute},
		{name: "a longer deadline of the handler", deadline: time.Hour, pause: time.Minute, arrives: true},
		{name: "a shorter deadline of the handler", deadline: time.Second, pause: 2 * time.Second},
	} {
		for _, isHTTP2 := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				n := received(t, isHTTP2, c.pause, func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					if c.deadline != 0 {
						_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(c.deadline))
					}
					select {
					case <-time.After(c.computing):
						_, _ = w.Write(make([]byte, size))
					case <-r.Context().Done():
					}
				})
				if arrives := n == size; arrives != c.arrives {
					t.Errorf("%s, HTTP/2 %v: %d of %d bytes arrive", c.name, isHTTP2, n, size)
				}
			})
		}
	}
}
