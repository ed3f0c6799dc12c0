package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Patience has the timeouts and the size limit of a listener. A zero field means the default.
type Patience struct {
	// Header is the time limit for the head of a request. On a new connection it includes the TLS handshake. Default 10
	// s.
	Header time.Duration
	// Body is the time limit for the body of a request. Default 30 s.
	Body time.Duration
	// Answer is the time limit for writing a response from its first byte, or each part of a stream. Default 30 s.
	Answer time.Duration
	// Idle is how long a connection may wait for its next request. Default 2 min.
	Idle time.Duration
	// HeaderBytes bounds the head of a request. Default 32 KiB.
	HeaderBytes int
}

// The defaults of Patience.
const (
	DefaultHeader      = 10 * time.Second
	DefaultBody        = 30 * time.Second
	DefaultAnswer      = 30 * time.Second
	DefaultIdle        = 2 * time.Minute
	DefaultHeaderBytes = 32 << 10
)

// WithDefaults returns p with each zero field replaced by its default.
func (p Patience) WithDefaults() Patience {
	return Patience{
		Header: cmp.Or(p.Header, DefaultHeader), Body: cmp.Or(p.Body, DefaultBody), Answer: cmp.Or(p.Answer, DefaultAnswer),
		Idle: cmp.Or(p.Idle, DefaultIdle), HeaderBytes: cmp.Or(p.HeaderBytes, DefaultHeaderBytes),
	}
}

// Limits of one HTTP/2 connection: concurrent streams, and bytes that no handler has read.
const (
	maxStreams       = 100
	connectionWindow = 256 << 10
	streamWindow     = 128 << 10
)

// Server serves HTTP on one listener.
type Server struct {
	http  *http.Server
	fresh sync.Map      // net.Conn: connections without a request so far
	done  chan struct{} // closed when serving has ended
	err   error         // why; read it after done
}

// Options are the settings of a server.
type Options struct {
	Patience    Patience
	MaxRequests int  // in progress at a time
	Encrypted   bool // the listener speaks TLS
	PlainHTTP2  bool // it offers HTTP/2 also without TLS
	Log         *slog.Logger
	OnFailure   func(error)                                     // is called when serving ends for another reason than Stop
	ConnContext func(context.Context, net.Conn) context.Context // nil = unchanged
	ConnState   func(net.Conn, http.ConnState)                  // see http.Server; may be nil
}

// Serve answers requests on l with h until Stop.
func Serve(l net.Listener, h http.Handler, o Options) *Server {
	s := &Server{done: make(chan struct{})}
	p := o.Patience
	s.http = &http.Server{
		Handler:           p.impose(h, o.MaxRequests),
		ReadHeaderTimeout: p.Header,
		IdleTimeout:       p.Idle,
		MaxHeaderBytes:    p.HeaderBytes,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, MaxReceiveBufferPerConnection: connectionWindow, MaxReceiveBufferPerStream: streamWindow,
			SendPingTimeout: p.Idle, WriteByteTimeout: p.Answer,
		},
		ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
		ConnState: func(c net.Conn, state http.ConnState) {
			s.follow(c, state)
			if o.ConnState != nil {
				o.ConnState(c, state)
			}
		},
		ConnContext: o.ConnContext,
		// Otherwise net/http answers "OPTIONS *" with 200, which a gateway takes for an allowed call.
		DisableGeneralOptionsHandler: true,
	}
	// The listener decrypts TLS, so net/http sees HTTP/2 as unencrypted.
	s.http.Protocols = new(http.Protocols)
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetUnencryptedHTTP2(o.Encrypted || o.PlainHTTP2)
	go func() {
		defer close(s.done)
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.err = err
			o.OnFailure(fmt.Errorf("serve %s: %w", l.Addr(), err))
		}
	}()
	return s
}

// follow tracks the connections without a request. Clients open connections in advance, and
// Shutdown would wait 5 s for each.
func (s *Server) follow(c net.Conn, state http.ConnState) {
	if state == http.StateNew {
		s.fresh.Store(c, nil)
		return
	}
	s.fresh.Delete(c)
}

// Drain closes the listener, and waits for the requests in progress until ctx ends.
func (s *Server) Drain(ctx context.Context) error {
	s.http.SetKeepAlivesEnabled(false)
	s.fresh.Range(func(c, _ any) bool {
		_ = c.(net.Conn).Close()
		return true
	})
	return s.http.Shutdown(ctx)
}

// Stop drains the server, and then closes the remaining connections.
func (s *Server) Stop(ctx context.Context) error {
	err := s.Drain(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	<-s.done
	return errors.Join(err, s.err)
}

// impose limits the number of concurrent requests, of which one HTTP/2 connection may have many, and sets the deadlines
// for the body and the response. Without them, a client that sends half of a request or reads half of a response would
// keep its handler for ever. Streaming handlers renew the write deadline for each part.
func (p Patience) impose(h http.Handler, most int) http.Handler {
	var underWay atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer underWay.Add(-1)
		if underWay.Add(1) > int64(most) {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusServiceUnavailable) // without a body, because the client could block its write
			return
		}
		c := http.NewResponseController(w)
		if r.ContentLength != 0 {
			_ = c.SetReadDeadline(time.Now().Add(p.Body)) // only the writers of tests have no deadlines
		}
		if r.ProtoMajor == 1 && len(r.Header["Expect"]) > 0 {
			_ = c.SetWriteDeadline(time.Now().Add(p.Answer)) // net/http writes "100 Continue" itself
		}
		if r.ProtoMajor == 1 && len(r.TransferEncoding) > 0 {
			// Close the connection after a chunked body, against request smuggling: a proxy may have used a
			// Content-Length that net/http has silently dropped.
			w.Header().Set("Connection", "close")
		}
		timed := &timedWriter{ResponseWriter: w, limit: p.Answer}
		h.ServeHTTP(timed, r)
		timed.begin() // net/http answers for a handler that has written nothing
	})
}
