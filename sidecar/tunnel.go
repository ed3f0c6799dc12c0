package sidecar

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"sync"
)

// tunnels are the connections that have switched to another protocol, such as WebSocket. net/http does not
// close them when it stops.
type tunnels struct {
	mu     sync.Mutex
	open   map[*tunnel]struct{}
	closed bool
}

// tunnel is the writer of a request that asks for another protocol.
type tunnel struct {
	http.ResponseWriter
	all    *tunnels
	cancel context.CancelFunc // closes the connection to the upstream
	conn   net.Conn
}

// serve forwards such a request.
func (ts *tunnels) serve(proxy http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	t := &tunnel{ResponseWriter: w, all: ts, cancel: cancel}
	defer func() {
		cancel()
		ts.mu.Lock()
		defer ts.mu.Unlock()
		delete(ts.open, t)
	}()
	proxy.ServeHTTP(t, r.WithContext(ctx))
}

func (ts *tunnels) close() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.closed = true
	for t := range ts.open {
		t.cancel()
		_ = t.conn.Close() // the handler may have closed it
	}
}

func (t *tunnel) Hijack() (_ net.Conn, rw *bufio.ReadWriter, err error) {
	t.all.mu.Lock()
	defer t.all.mu.Unlock()
	if t.all.closed {
		return nil, nil, errStopped
	}
	if t.conn, rw, err = http.NewResponseController(t.ResponseWriter).Hijack(); err != nil {
		return nil, nil, err
	}
	if t.all.open == nil {
		t.all.open = make(map[*tunnel]struct{})
	}
	t.all.open[t] = struct{}{}
	return t.conn, rw, nil
}

func (t *tunnel) Unwrap() http.ResponseWriter { return t.ResponseWriter }
