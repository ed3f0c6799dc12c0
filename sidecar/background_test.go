package sidecar

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
)

// pipeListener accepts connections in memory, so that a server runs in virtual time.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, open := <-l; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l); return nil }

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	l <- far
	return near, nil
}

func TestAResponseInTheBackgroundIsFollowedForADay(t *testing.T) {
	const never = 100 * time.Hour
	for name, test := range map[string]struct {
		done, deleted, want time.Duration
		output              uint64
	}{
		"done after eight hours": {done: 8 * time.Hour, deleted: never, want: 8 * time.Hour, output: 600},
		"deleted after an hour":  {done: never, deleted: time.Hour, want: 2 * time.Hour},
		"never done":             {done: never, deleted: never, want: backgroundTTL - 2*longestPause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, listener := time.Now(), make(pipeListener)
				var looks atomic.Int64
				provider := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					looks.Add(1)
					switch age := time.Since(start); {
					case age >= test.deleted:
						w.WriteHeader(http.StatusNotFound)
					case age >= test.done:
						_, _ = io.WriteString(w, `{"id":"r1","status":"completed","usage":{"input_tokens":3000,"output_tokens":600}}`)
					default:
						_, _ = io.WriteString(w, `{"id":"r1","status":"queued","usage":null}`)
					}
				})}
				go func() { _ = provider.Serve(listener) }()
				defer func() { _ = provider.Close() }()
				c := &call{
					server: &Server{closing: t.Context(), transport: &http.Transport{DialContext: listener.dial}},
					to:     &upstream{url: &url.URL{Scheme: "http", Host: "provider"}},
					header: http.Header{}, hold: Hold{Background: true}, admitted: start,
					prompt: prompt{buffer: buffer{memory: api.NewBodyMemory(0)}},
					meter:  meter{expects: expectation{background: true}, id: "r1", status: "queued"},
				}
				c.poll(c.readResponse)
				c.server.transport.CloseIdleConnections()
				if took := time.Since(start); (took-test.want).Abs() > longestPause || c.meter.Usage.OutputTokens != test.output {
					t.Errorf("ended after %v with %d tokens of output", took, c.meter.Usage.OutputTokens)
				}
				if looks.Load() > 2000 {
					t.Errorf("asked %d times", looks.Load())
				}
			})
		})
	}
}
