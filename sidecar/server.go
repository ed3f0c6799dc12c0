package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/platform/report"
)

// Options configure a Server.
type Options struct {
	Settings
	// Limiter holds and settles tokens. Required.
	Limiter Limiter
	// Objects keeps the tenants that borrow a credential apart. Default: all callers are of one tenant.
	Objects Objects
	// Batches lets sidecars bill each other's batches. Default: a batch that outlives its sidecar costs its estimate.
	Batches api.MessageBatches
	// Turns lets calls wait in the queues of pools. Default: no call waits for a pool.
	Turns Turns
	// API admits and counts requests. Gate, Logger and Registerer are required; Now and MaxHeldBytes apply, too.
	API api.Options
	// Listener has the time limits and bounds of connections.
	Listener listener.Options
	// MaxCalls bounds the open calls, of which each tenant gets a share. 0 = no bound.
	MaxCalls int
	// Front returns the handler of the listener, given that of the proxy. It may also call the proxy for requests that arrive
	// elsewhere, with a Direction. Default: the handler of the proxy.
	Front func(proxy http.Handler) http.Handler
	// Advice returns a text that follows the message of each denial. Default: none.
	Advice func(r *http.Request) string
	// Transport connects to the upstreams. The Server uses a copy. Default: http.DefaultTransport.
	Transport *http.Transport
}

// Server is the proxy on one listener.
type Server struct {
	opts      Options
	upstreams map[string]*upstream
	gateway   *api.Gateway
	memory    *api.BodyMemory
	places    *access.Shares // of calls
	transport *http.Transport
	// oneCallTransport uses each connection once.
	oneCallTransport *http.Transport
	proxy            *httputil.ReverseProxy
	http             *listener.Server
	lines            report.SharedLogLimiter

	// calls is locked for reading by each call, and permanently by Stop. net/http does not wait for the handlers of
	// connections that it has closed, and they still have to settle.
	calls   sync.RWMutex
	tunnels tunnels
	prompts countedPrompts
	batches openBatches

	waitingMemory waitingMemory

	unpooled  unpooledKinds
	turns     sync.WaitGroup
	announced atomic.Bool
	lateCalls atomic.Uint64
	restart   restart

	// stopping ends when Stop begins, and with it the waits of calls.
	stopping context.Context
	endWaits context.CancelFunc

	// closing ends when Stop no longer waits for answers, and with it the calls that go on without their programs.
	closing   context.Context
	cutOff    context.CancelFunc
	following atomic.Int64 // responses in the background, and batches
}

// idleConnections is how many connections to one upstream stay open between calls.
const idleConnections = 256

// silence is how long a connection of HTTP/2 may be silent before it gets a ping, and then before it is closed. All calls to a
// provider share one connection, which a change of network ends without notice.
const silence = 15 * time.Second

// Serve answers requests on l until Stop.
func Serve(l net.Listener, o Options) (*Server, error) {
	upstreams, err := o.parse()
	if err != nil {
		return nil, err
	}
	for _, u := range upstreams {
		if key, ok := u.credential.(*secret); ok {
			if _, err := key.current(time.Now()); err != nil {
				return nil, fmt.Errorf("the credential of the upstream %s: %w", u.name, err)
			}
		}
	}
	gateway, err := api.NewGateway("sidecar", o.API)
	if err != nil {
		return nil, err
	}
	registerMetrics(o.API.Registerer, upstreams)
	o.Agent, o.DefaultOutput = cmp.Or(o.Agent, DefaultAgent), cmp.Or(o.DefaultOutput, DefaultOutput)
	o.Listener.Patience = o.Listener.Patience.WithDefaults()
	s := &Server{opts: o, upstreams: upstreams, gateway: gateway, memory: api.NewBodyMemory(o.API.MaxHeldBytes)}
	s.waitingMemory.most, s.waitingMemory.mostOfTenant = s.memory.Bounds()
	s.places = access.NewShares(int64(cmp.Or(o.MaxCalls, math.MaxInt32)))
	s.stopping, s.endWaits = context.WithCancel(context.Background())
	s.closing, s.cutOff = context.WithCancel(context.Background())
	s.transport = cmp.Or(o.Transport, http.DefaultTransport.(*http.Transport)).Clone()
	s.transport.MaxIdleConns, s.transport.MaxIdleConnsPerHost = 0, idleConnections
	s.transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: silence, PingTimeout: silence}
	s.oneCallTransport = s.transport.Clone()
	s.oneCallTransport.DisableKeepAlives = true
	// ReverseProxy flushes each part of an event stream, and of any answer without a length.
	s.proxy = &httputil.ReverseProxy{
		Rewrite: rewrite, Transport: objectKeeper{lender{s.transport}}, ModifyResponse: answered, ErrorHandler: s.unanswered,
		BufferPool: new(copyBuffers), ErrorLog: slog.NewLogLogger(o.API.Logger.Handler(), slog.LevelDebug),
	}
	s.restart.over = make(chan struct{})
	var handler http.Handler = http.HandlerFunc(s.serveOrHold)
	if o.Front != nil {
		handler = o.Front(handler)
	}
	o.Listener.PlainHTTP2 = true // the AWS SDK for JavaScript speaks nothing else to Bedrock
	s.http = listener.Serve(l, s.untilParked(handler), o.Listener)
	return s, nil
}

// AnnounceStop makes each client open a new connection after its next call, which a load balancer
// then gives to another node.
func (s *Server) AnnounceStop() { s.announced.Store(true) }

// LateCalls counts the requests since AnnounceStop.
func (s *Server) LateCalls() uint64 { return s.lateCalls.Load() }

// Drain closes the listener, and returns when the open calls or ctx have ended. It cuts off no call.
func (s *Server) Drain(ctx context.Context) { _ = s.http.Drain(ctx) } // Stop reports what remains

// Stop closes the listener, and returns when the Limiter has the settlements of all calls. Open calls may
// go on for half of the time until the deadline of ctx: the other half is for storing their usage. Then
// they are cut off, and cost what was generated. Call it once.
//
// After Pause, the calls have had their time, so Stop cuts off any that are open. If there are none,
// it leaves the listener to Close.
func (s *Server) Stop(ctx context.Context) error {
	s.endWaits()
	drain := ctx
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		drain, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var err error
	if s.restart.phase.Load() < holding {
		err = s.http.Stop(drain)
	} else if !s.park(drain) {
		err = s.closePort(ctx)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		s.opts.API.Logger.Warn("the sidecar has cut off open calls: raise drain-timeout to let them end")
		err = nil
	}
	s.cutOff()
	s.tunnels.close()
	defer s.transport.CloseIdleConnections()
	settled := make(chan struct{})
	go func() {
		s.calls.Lock()
		s.turns.Wait()
		close(settled)
	}()
	select {
	case <-settled:
		return err
	case <-ctx.Done():
		return errors.Join(err, fmt.Errorf("calls are not settled: %w", ctx.Err()))
	}
}
