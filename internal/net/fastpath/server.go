package fastpath

import (
	"context"
	"log/slog"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/net/readloop"
)

// Handler answers the most frequent calls.
type Handler interface {
	// Answer appends a whole HTTP response to out, see AppendHead. With false it has done nothing and the request takes the
	// general path; out is then ignored.
	Answer(ctx context.Context, req *Request, out []byte) (response []byte, ok bool)
}

// Options configures a Server. Handler is required.
type Options struct {
	Handler Handler
	// Checks is for a listener that gateways ask about the requests of their clients. The Handler then gets requests with any usual
	// method, path and content type.
	Checks bool
	// BodyLimit, unless it is nil, returns the longest body that the route of a request takes. It may read the method and the path.
	// The server does not wait for a longer body, so that net/http can refuse it at once.
	BodyLimit func(*Request) int
	// HeadTimeout is how long the head of a request may take to arrive. Default 10 s.
	HeadTimeout time.Duration
	// BodyTimeout is how long its body may take after that. Default 30 s.
	BodyTimeout time.Duration
	// IdleTimeout is how long a connection may wait for its next request.
	// Default 2 min. It is kept to within a quarter.
	IdleTimeout time.Duration
	// WriteTimeout is how long a client may take to accept an answer. Default 10 s.
	WriteTimeout time.Duration
	// LargeBuffers is how many bytes the buffers of longer requests may have in all; connections that need more of them
	// go to net/http. Default 64 MiB.
	LargeBuffers int64
	Logger       *slog.Logger
	// Now is the clock of Request.Began and Request.Done, so it must be the Handler's clock. It may differ from the system's time,
	// which the deadlines of sockets need. Default time.Now.
	Now func() time.Time
}

// Server accepts connections, answers what its Handler takes, and hands the rest on: it is a net.Listener whose Accept returns
// the connections that need net/http.
type Server struct {
	opts    Options
	parser  parser
	inner   net.Listener
	general chan net.Conn
	ctx     context.Context
	cancel  context.CancelFunc

	mu       sync.Mutex
	conns    map[*conn]struct{}
	stopped  bool
	draining atomic.Bool
	closing  chan struct{} // closed with draining
	wg       sync.WaitGroup
	acceptor chan struct{} // closed when no more connections come
	failure  error
	large    atomic.Int64 // bytes of large buffers in use
}

var _ net.Listener = (*Server)(nil)

// Listen wraps l. Serve the returned listener with an http.Server that calls ConnState.
func Listen(l net.Listener, o Options) *Server {
	setDefault(&o.HeadTimeout, 10*time.Second)
	setDefault(&o.BodyTimeout, 30*time.Second)
	setDefault(&o.IdleTimeout, 2*time.Minute)
	setDefault(&o.WriteTimeout, 10*time.Second)
	if o.LargeBuffers == 0 {
		o.LargeBuffers = 64 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	s := &Server{
		opts: o, parser: parser{checks: o.Checks, limit: o.BodyLimit}, inner: l, general: make(chan net.Conn),
		conns: make(map[*conn]struct{}), closing: make(chan struct{}), acceptor: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.wg.Add(1)
	go s.accept()
	return s
}

func setDefault(d *time.Duration, value time.Duration) {
	if *d == 0 {
		*d = value
	}
}

// Accept returns the next connection for the general path.
func (s *Server) Accept() (net.Conn, error) {
	select {
	case c := <-s.general:
		return c, nil
	case <-s.acceptor:
		return nil, s.failure
	}
}

// Addr is the address of the wrapped listener.
func (s *Server) Addr() net.Addr { return s.inner.Addr() }

// Close stops accepting, and lets the connections held here end: idle ones at
// once, the others with the answer to their present request. It does not wait;
// see Wait.
func (s *Server) Close() error {
	s.mu.Lock()
	first := !s.stopped
	s.stopped = true
	s.draining.Store(true)
	if first {
		close(s.closing)
	}
	for c := range s.conns {
		c.wake()
	}
	s.mu.Unlock()
	if !first {
		return nil
	}
	return s.inner.Close()
}

// Wait returns when all connections held here have ended, or cuts them when
// ctx does.
func (s *Server) Wait(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		s.cancel()
		return nil
	case <-ctx.Done():
	}
	s.cancel()
	s.mu.Lock()
	for c := range s.conns {
		_ = c.Conn.Close()
	}
	s.mu.Unlock()
	<-done
	return ctx.Err()
}

func (s *Server) accept() {
	defer s.wg.Done()
	defer close(s.acceptor)
	s.failure = readloop.Accept(s.ctx, s.inner, s.opts.Logger, func(c net.Conn) { s.serve(c, nil) })
}

// serve starts to serve a connection of which some bytes may have been read.
func (s *Server) serve(nc net.Conn, read []byte) {
	if c := s.take(nc); c != nil {
		go c.run(read, c.lend)
	}
}

// take returns a connection that the caller must run. A stopped server closes it, and returns nil.
func (s *Server) take(nc net.Conn) *conn {
	c := &conn{Conn: nc, server: s}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		_ = nc.Close()
		return nil
	}
	s.conns[c] = struct{}{}
	s.wg.Add(1)
	return c
}

func (s *Server) end(c *conn) {
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	s.wg.Done()
}

// handOver gives a connection to net/http, with what was read of it.
func (s *Server) handOver(c net.Conn) {
	select {
	case s.general <- c:
	case <-s.acceptor:
		_ = c.Close()
	case <-s.ctx.Done():
		_ = c.Close()
	}
}

// mayGrow reports whether a connection may have a buffer larger than b.
func (s *Server) mayGrow(b *buffer) bool {
	next := b.size + 1
	return next < firstLarge || s.large.Load()+int64(sizes[next]) <= s.opts.LargeBuffers
}

func (s *Server) recovered(p any) {
	s.opts.Logger.Error("connection handler panicked", "panic", p, "stack", string(debug.Stack()))
}
