package resp

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/readloop"
	"github.com/openclaw/clawd/ratelimit"
)

// Limiter decides about CL.THROTTLE.
type Limiter interface {
	api.Peeker
	NewPipeline() api.Pipeline
	// Refund gives tokens back.
	Refund(ctx context.Context, q *ratelimit.Request, once *api.Once) (wire.RefundResponse, error)
	// UntilFull returns when the limits that callers have sent for an agent are full again, or 0. It ignores stored policies.
	UntilFull(tenant, agent string) (time.Duration, error)
	// FillSent fills those limits.
	FillSent(ctx context.Context, tenant, agent string) error
}

// Store is the store of keys.
type Store interface {
	api.Store
	api.Transactor
	api.Viewer
	api.Sessions
	// HeadKey is GetKey without a large value.
	HeadKey(ctx context.Context, tenant, key string) (api.Record, error)
	// FetchFromPeers fetches what the other members have now, as far as they answer in time.
	FetchFromPeers(ctx context.Context)
	// Clustered reports whether the cluster has another member, even one that is unreachable.
	Clustered() bool
}

// Options configures a Server.
type Options struct {
	Gateway *api.Gateway
	Limiter Limiter
	Store   Store
	Logger  *slog.Logger
	Version string // of clawd, for INFO
	// Refusals may be nil.
	Refusals *Refusals
	// WindowLengths end the windows of limiters that send INCR and EXPIRE as two commands. It may be nil.
	WindowLengths WindowLengths
	// AllowFlush lets a client without a scope empty database 0, which the HTTP API shares.
	AllowFlush bool

	// FirstTimeout is how long the first command of a connection may take to arrive, RestTimeout the rest of a command that
	// has begun, and WriteTimeout how long the client may take to accept replies. Connections may be idle for ever, as with
	// Redis: many clients report an error when the server closes one of their pool.
	FirstTimeout, RestTimeout, WriteTimeout time.Duration
	// LargeBuffers bounds the memory of all buffers that are larger than usual.
	LargeBuffers int64
	// LargeReplies bounds the memory of large replies until their clients have read them.
	LargeReplies int64
	// MaxConnections is the bound of the listener, of which each tenant gets a share.
	MaxConnections int
	// OnFailure is called when the listener fails.
	OnFailure func(error)
	// Edge is set on an edge node, whose Limiter returns api.ErrUnavailable for what it leaves to a full node.
	Edge *api.Edge
}

// Server serves a listener.
type Server struct {
	Options
	cursors cursors
	scripts scriptCache
	census  census
	started time.Time

	listener             net.Listener
	ctx                  context.Context // of the commands; ends when Stop gives up
	cancel               context.CancelFunc
	stopSweep            func()
	stopCensus           context.CancelFunc
	draining             atomic.Bool
	stopping             <-chan struct{} // takes the place of draining in the server of FromEdges
	throttled            atomic.Bool     // an edge node has decided a CL.THROTTLE
	large                atomic.Int64    // bytes of large buffers
	buffers, connections *access.Shares
	replies              *access.Shares
	ids                  atomic.Int64 // of connections

	mu    sync.Mutex
	conns map[*conn]struct{}
	wg    sync.WaitGroup
}

// Serve answers the connections of l until Stop.
func Serve(l net.Listener, o Options) *Server {
	ctx, cancel := context.WithCancel(context.Background())
	s := newServer(ctx, o)
	s.listener, s.cancel = l, cancel
	s.stopSweep = api.Watch(o.Gateway.Now, nil, s.closeEnded, nil)
	counting, stopCensus := context.WithCancel(ctx)
	s.stopCensus = stopCensus
	s.wg.Go(func() { s.runCensus(counting) })
	s.wg.Add(1)
	go s.accept()
	return s
}

func newServer(ctx context.Context, o Options) *Server {
	return &Server{
		census: census{asked: make(chan struct{}, 1)}, started: o.Gateway.Now(),
		Options: o, ctx: ctx, conns: make(map[*conn]struct{}), replies: access.NewShares(o.LargeReplies),
		buffers: access.NewShares(o.LargeBuffers), connections: access.NewShares(int64(cmp.Or(o.MaxConnections, math.MaxInt32))),
	}
}

// stops reports whether the node waits for the commands in progress.
func (s *Server) stops() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return s.draining.Load()
	}
}

// farewell is how long a connection stays open after its key has ended, so that a busy client gets the error and can send another key.
const farewell = time.Second

// closeEnded closes the connections whose keys have ended. They would otherwise keep their places for ever.
func (s *Server) closeEnded() error {
	now := s.Gateway.Date()
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		switch {
		case !errors.Is(api.Recheck(c.holder.Load(), now), api.ErrUnauthorized):
			c.endedAt = time.Time{}
		case c.endedAt.IsZero():
			c.endedAt = now
		case now.Sub(c.endedAt) >= farewell:
			_ = c.SetDeadline(time.Unix(1, 0)) // not Close, which with TLS may wait for the client
		}
	}
	return nil
}

func (s *Server) accept() {
	defer s.wg.Done()
	err := readloop.Accept(s.ctx, s.listener, s.Logger.With("listener", "redis"), s.start)
	if !s.draining.Load() {
		s.OnFailure(err)
	}
}

func (s *Server) start(nc net.Conn) {
	c := newConn(s, nc)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Load() {
		_ = nc.Close()
		return
	}
	s.conns[c] = struct{}{}
	s.wg.Add(1)
	go func() {
		defer s.end(c)
		c.serve()
	}()
}

func (s *Server) end(c *conn) {
	if p := recover(); p != nil {
		s.Logger.Error("connection handler panicked", "listener", "redis", "panic", p, "stack", string(debug.Stack()))
	}
	_ = c.Close()
	c.release()
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	s.wg.Done()
}

// Stop closes the listener and idle connections, and waits until the others have the replies to their commands. When ctx ends,
// it closes them.
func (s *Server) Stop(ctx context.Context) error {
	s.stopSweep()
	s.stopCensus()
	s.mu.Lock()
	s.draining.Store(true)
	for c := range s.conns {
		_ = c.SetReadDeadline(time.Unix(1, 0)) // wakes it up, see conn.Retry
	}
	s.mu.Unlock()
	err := s.listener.Close()
	ended := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		err = errors.Join(err, ctx.Err())
		s.cancel()
		s.mu.Lock()
		for c := range s.conns {
			_ = c.Conn.Close()
		}
		s.mu.Unlock()
		<-ended
	}
	s.cancel()
	return err
}
