package listener

import (
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// anonymousTime limits the life of a connection whose client has no certificate.
const anonymousTime = 5 * time.Second

// serveAnonymous answers the requests of one connection with h, and returns when the connection is closed. The connection
// has a server of its own, so that none of its bytes can reach the handlers for clients with a certificate.
func serveAnonymous(conn net.Conn, h http.Handler) {
	l := &oneConn{conn: struct{ net.Conn }{conn}, addr: conn.LocalAddr(), closed: make(chan struct{})} // hides TLS: see TLSConn
	srv := &http.Server{
		Handler: h, ReadHeaderTimeout: anonymousTime, MaxHeaderBytes: DefaultHeaderBytes, Protocols: new(http.Protocols),
		HTTP2:    &http.HTTP2Config{MaxConcurrentStreams: 4, MaxReceiveBufferPerConnection: 64 << 10},
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				_ = l.Close()
			}
		},
	}
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetUnencryptedHTTP2(true)
	srv.SetKeepAlivesEnabled(false)
	limit := time.AfterFunc(anonymousTime, func() { _ = srv.Close() })
	defer limit.Stop()
	_ = srv.Serve(l) // it always ends with the error of the closed listener
}

// oneConn is a listener with one connection.
type oneConn struct {
	conn   net.Conn // nil once it is accepted
	addr   net.Addr
	once   sync.Once
	closed chan struct{}
}

func (l *oneConn) Accept() (net.Conn, error) {
	if conn := l.conn; conn != nil {
		l.conn = nil
		return conn, nil
	}
	<-l.closed
	return nil, net.ErrClosed
}

func (l *oneConn) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *oneConn) Addr() net.Addr { return l.addr }
