package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/holdstream"
)

// maxStreamCalls bounds the waiting calls of the hold streams of a tenant, and twice as many those of all tenants. Beyond it, a hold
// that waits blocks its stream, and settlements are rejected.
const maxStreamCalls = 16_384

// maxHoldStreams bounds the open streams. A sidecar that gets none sends requests instead.
const maxHoldStreams = 4096

var errStopping = fmt.Errorf("%w: the node is shutting down", ErrUnavailable)

// holdStreams serves the streams of package holdstream. It admits, validates, counts and logs each call like a request.
type holdStreams struct {
	Options
	holds           holds
	metrics         *metrics
	opening, ending series
	waiting, places *access.Shares
}

func newHoldStreams(o Options) (*holdStreams, error) {
	m, err := newMetrics(o.Registerer)
	if err != nil {
		return nil, err
	}
	return &holdStreams{
		Options: o, holds: holds{holdBackend: o.Public}, metrics: m,
		waiting: access.NewShares(2 * maxStreamCalls), places: access.NewShares(maxHoldStreams),
		opening: m.series(http.MethodPost, openTemplate), ending: m.series(http.MethodPost, settleTemplate),
	}, nil
}

func (h *holdStreams) routes() []route {
	return []route{{http.MethodGet, holdstream.Path, needs(access.Adjust).scoped(byHandler), fullNodesOnly, h.serve}}
}

// serve answers GET /v1/hold-stream. When the node stops, the stream answers all calls that it has started, and no others.
func (h *holdStreams) serve(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	if isHead(w) || !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") || r.Header.Get("Sec-Websocket-Protocol") != holdstream.Protocol {
		return Invalid("Upgrade", "must be websocket, with the subprotocol %s", holdstream.Protocol)
	}
	select {
	case <-h.Stopping:
		return errStopping
	default:
	}
	caller := callerOf(w)
	if !h.places.TakeAs(caller, 1) {
		return fmt.Errorf("%w: too many hold streams are open already, on this node or of this tenant", ErrUnavailable)
	}
	defer h.places.Give(caller.TenantName(), 1)
	if caller != nil {
		if !caller.Tenant.Watch() {
			return &QuotaError{Tenant: caller.Tenant.Name(), Quota: "watchers"}
		}
		defer caller.Tenant.Unwatch()
	}
	h.Upgraded.Add(1)
	defer h.Upgraded.Done()
	conn, err := holdstream.Accept(w, r, h.Heartbeat, h.PieceTimeout)
	if err != nil {
		return nil //nolint:nilerr // Accept has answered
	}
	recorderOf(w).stream = true
	s := &holdStream{
		holdStreams: h, conn: conn, request: r, tenant: tenantName(caller), ctx: context.WithoutCancel(r.Context()),
		readEnded: make(chan error, 1), unflushed: make(map[uint64][]streamCall),
	}
	s.readers.Go(s.read)
	revoked := make(chan error, 1)
	defer Watch(h.date, caller, nil, func(cause error) { revoked <- cause })()
	select {
	case cause := <-revoked:
		s.close(cause)
	case cause := <-s.readEnded:
		s.close(cause)
	case <-h.Stopping:
		s.close(errStopping)
	}
	return nil
}

// holdStream is one connection.
type holdStream struct {
	*holdStreams
	conn      *holdstream.Conn
	request   *http.Request // has the API key, which is checked again for each call
	tenant    string
	ctx       context.Context // of the calls; never ends
	readers   sync.WaitGroup
	readEnded chan error
	calls     sync.WaitGroup // The calls that have started and have no answer yet.

	mu        sync.Mutex
	closing   bool
	unflushed map[uint64][]streamCall // ended holds, by the flush that their answers wait for
}

// reader is the goroutine that runs the calls of a stream.
type reader struct {
	isReplaced bool // its call waits, and another goroutine reads on
}

// read runs the calls in their order, so that a hold sees the tokens that earlier lines have returned.
// Only a call that has to wait can be overtaken. read returns when the stream ends, or when another
// goroutine has taken over.
func (s *holdStream) read() {
	var r reader
	for {
		err := s.next(&r)
		if r.isReplaced {
			s.waiting.Give(s.tenant, 1)
			s.conn.Flush()
			return
		}
		if err != nil {
			s.readEnded <- err
			return
		}
	}
}

// promptly makes a call with NoBlock, because nearly all calls return at once, and a goroutine for each
// would cost more than the call. After an error, it repeats the call with MayBlock.
func (s *holdStream) promptly(r *reader, call *holdCall, do func(context.Context, *holdCall) error) error {
	call.blocking = NoBlock
	err := do(s.ctx, call)
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrWouldBlock) {
		r.isReplaced = s.startReader()
	}
	call.blocking = MayBlock
	return do(s.ctx, call)
}

// startReader replaces the goroutine of a call that waits, unless too many calls wait.
func (s *holdStream) startReader() bool {
	if !s.waiting.Take(s.tenant, 1) {
		return false
	}
	s.readers.Go(s.read)
	return true
}

// next runs one call. It returns an error if the stream cannot continue.
func (s *holdStream) next(r *reader) error {
	line, err := s.conn.Receive()
	if err != nil {
		if !errors.Is(err, holdstream.ErrTooLong) {
			s.conn.Abort(err) // the client is gone
		}
		return err
	}
	call, err := holdstream.ParseCall(line)
	if err != nil {
		return err
	}
	if !s.begin() {
		return errStopping
	}
	defer s.calls.Done()
	return s.run(r, &call)
}

// begin counts a call, unless the stream is closing.
func (s *holdStream) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		s.calls.Add(1)
	}
	return !s.closing
}

// close ends the stream after the answers of all calls that have started.
func (s *holdStream) close(cause error) {
	s.mu.Lock()
	s.closing = true
	for flush := range s.unflushed {
		s.holds.RequestFlush(flush)
	}
	s.mu.Unlock()
	s.calls.Wait()
	s.conn.Close(cause)
	s.readers.Wait()
}
